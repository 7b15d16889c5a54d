import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { KeyPlacement } from '../../admin/api.ts';
import { formatList } from '../../core/lists.ts';
import { sentence } from '../api.ts';
import { count, moment, since } from '../format.ts';
import { Name } from '../name.tsx';
import { mayWrite, rights } from '../rights.ts';
import { hrefTo, route } from '../route.ts';
import { Missing, Select } from '../shared.tsx';
import { useSignal } from '../signal.ts';
import { useUnsaved } from '../unsaved.ts';
import { usePoll } from '../use-poll.ts';
import { CrdtValue, DATA_TYPES, isDataType } from './crdt-value.tsx';
import { Deletion } from './deletion.tsx';
import {
  type Draft,
  draftOf,
  type Edited,
  EMPTY,
  editedFrom,
  isHeldBy,
  storedFrom,
  withPresentExpiry,
} from './draft.ts';
import { type Address, isSameValue, lacksQuorum, type Seen, useKey } from './key-client.ts';
import { exists, KeyWriter } from './key-writer.ts';
import { Merge } from './merge.tsx';
import { StaleReadNotice, useStaleRead } from './stale-read.tsx';
import { ValueForm } from './value-form.tsx';
import type { Version } from './value-text.ts';
import { Download, ValueView } from './value-view.tsx';

export interface KeyPanelProps {
  readonly address: Address;
  readonly changed: () => void;
}

/** An edit in progress: the draft, and the state that it replaces. */
interface Work {
  readonly seen: Seen;
  readonly draft: Edited;
  /** The user's draft, if others have changed the key first. */
  readonly mine?: Draft | undefined;
}

/** Whether the user has not changed anything yet, so that nothing has to be kept. */
function isUntouched({ seen: { versions }, draft, mine }: Work): boolean {
  const [only] = versions;
  if (mine !== undefined || versions.length > 1) return false;
  return JSON.stringify(draft) === JSON.stringify(only === undefined ? EMPTY : editedFrom(draftOf(only)));
}

/** The work, with the expiry that others have given to the value since the edit began. */
function updated(work: Work, latest: Seen | undefined): Work {
  if (latest === undefined || !isSameValue(work.seen, latest)) return work;
  const [before, present] = [work.seen.versions, latest.versions];
  const mine = work.mine && withPresentExpiry(work.mine, before, present);
  return { seen: latest, draft: withPresentExpiry(work.draft, before, present), mine };
}

export function KeyPanel({ address, changed }: KeyPanelProps): VNode {
  const { bucket, key } = address;
  const prefix = useSignal(route).given.get('prefix') ?? undefined;
  const { seen: latest, error, read, forget } = useKey(address);
  const [writer] = useState(() => new KeyWriter(address));
  const stale = useStaleRead(address, error);
  const isStale = stale.seen !== undefined;
  const seen = stale.seen ?? latest;
  const isWritable = mayWrite(useSignal(rights), bucket, key) && !isStale;
  const [unsaved, keep] = useUnsaved<Work>(JSON.stringify(address), isUntouched);
  // An unsaved edit is kept, and continues when the quorum is back.
  const work = isStale ? undefined : unsaved && updated(unsaved, latest);
  const isEditing = work !== undefined && seen !== undefined;
  const end = (): void => keep(undefined);
  const reread = async (): Promise<void> => {
    await read();
    changed();
  };
  const change = async (replaced: Seen, draft: Draft | undefined): Promise<Seen | undefined> => {
    const found = await writer.change(replaced, draft);
    if (found === undefined) {
      end();
      forget();
    }
    await reread();
    return found;
  };
  /** Replaces only the state that the user saw when the edit began, and nothing newer. */
  const write = async (draft: Draft): Promise<void> => {
    const replaced = work?.seen ?? seen;
    if (replaced === undefined) return;
    const found = await change(replaced, draft);
    if (found === undefined) return;
    if (found.tooLarge !== undefined)
      throw new Error('Somebody else has changed it, and it is too large to show now. Nothing was written.');
    const mine = withPresentExpiry(draft, replaced.versions, found.versions);
    keep({ seen: found, mine, draft: editedFrom(mine) });
  };
  const [kind, setKind] = useState('value');
  /** The value that was typed before a data type was chosen. It is no edit of that data type. */
  const setAside = useRef<Work | undefined>(undefined);
  const choose = (next: string): void => {
    if (kind === 'value') setAside.current = work;
    keep(next === 'value' ? setAside.current : undefined);
    setKind(next);
  };
  const body = (): ComponentChildren => {
    if (seen === undefined) return null;
    const edit = (draft: Edited): void => keep({ ...(work ?? { seen }), draft });
    const cancel = work === undefined ? undefined : end;
    const [only] = seen.versions;
    const { versions } = work?.seen ?? seen;
    if (work?.mine !== undefined || versions.length > 1)
      return (
        <Merge
          name={key}
          versions={versions}
          isWritable={isWritable}
          edit={edit}
          write={write}
          draft={work?.draft}
          mine={work?.mine}
          cancel={cancel}
        />
      );
    const isLate = work !== undefined && !isSameValue(work.seen, seen);
    if (work !== undefined && (versions.length > 0 || isLate))
      return (
        <>
          {isLate && !isHeldBy(seen.versions, storedFrom(work.draft)) && (
            <p class="trouble">Somebody else has changed it meanwhile. Save to see both values.</p>
          )}
          <ValueForm draft={work.draft} edit={edit} verb="Save" write={write} cancel={end} />
        </>
      );
    if (seen.tooLarge !== undefined) return <p>{sentence(seen.tooLarge)}</p>;
    if (only === undefined || only.type !== undefined) {
      const isOffered = only === undefined && isWritable;
      const type = only?.type ?? (isOffered && isDataType(kind) ? kind : undefined);
      // One editor before and after the first operation, so that it keeps the focus and the operations that wait.
      return (
        <>
          {only === undefined && <p>{isStale ? 'That node has no value for this key.' : 'This key does not exist.'}</p>}
          {isOffered && (
            <div class="row">
              <Select label="Create a" value={kind} options={['value', ...DATA_TYPES]} onChoose={choose} />
            </div>
          )}
          {isOffered && type === undefined && (
            <ValueForm draft={work?.draft ?? EMPTY} edit={edit} verb="Create it" write={write} cancel={cancel} />
          )}
          {type !== undefined && (
            <fieldset key={type} disabled={!isWritable}>
              <CrdtValue
                address={address}
                writer={writer}
                type={type}
                made={only?.operation ?? {}}
                seen={seen}
                changed={only === undefined ? reread : read}
              />
            </fieldset>
          )}
        </>
      );
    }
    return <ValueView name={key} version={only} />;
  };
  const only = seen?.versions.length === 1 ? seen.versions[0] : undefined;
  return (
    <section class="key" aria-label="Key">
      <a class="back" href={hrefTo('keys', { bucket, prefix })}>
        {bucket}
      </a>
      <h2 class="mono">
        <span>
          <Name text={key} />
        </span>
      </h2>
      <Facts address={address} version={only} />
      {work === undefined && (
        <div class="row">
          {isWritable && only !== undefined && only.type === undefined && seen !== undefined && (
            <button type="button" onClick={() => keep({ seen, draft: editedFrom(draftOf(only)) })}>
              Edit
            </button>
          )}
          <button type="button" onClick={() => void read()}>
            Read again
          </button>
          {only?.type !== undefined && <Download name={key} version={only} />}
          {isWritable && seen !== undefined && exists(seen) && (
            <Deletion seen={seen} remove={(asked) => change(asked, undefined)} />
          )}
        </div>
      )}
      <Missing error={error} />
      {error !== undefined && latest !== undefined && !isStale && (
        <p class="notice" role="status">
          <b>Possibly stale:</b> the key cannot be read at present. This is from the last read that succeeded.
        </p>
      )}
      {(isStale || (lacksQuorum(error) && !isEditing)) && <StaleReadNotice bucket={bucket} stale={stale} />}
      {body()}
    </section>
  );
}

interface FactsProps {
  readonly address: Address;
  readonly version: Version | undefined;
}

function Facts({ address: { bucket, key }, version }: FactsProps): VNode {
  const place = `bucket=${encodeURIComponent(bucket)}&key=${encodeURIComponent(key)}`;
  const { data } = usePoll<KeyPlacement>(`/v1/cluster/ring?${place}`, Number.POSITIVE_INFINITY);
  const [, tick] = useState<unknown>(undefined);
  useEffect(() => {
    const timer = setInterval(() => tick({}), 1000);
    return () => clearInterval(timer);
  }, []);
  const facts = version === undefined ? [] : factsOf(version);
  return (
    <p class="soft">
      {[...facts, data && `on ${formatList(data.owners)}`].filter((fact) => fact).join(' · ')}
      {' · '}
      <a href={hrefTo('ring', { bucket, key })}>On the ring</a>
      {' · '}
      <a href={hrefTo('quorums', { bucket, key })}>Trace a request</a>
    </p>
  );
}

function factsOf({ type, contentType, lastModified, expires, meta }: Version): readonly string[] {
  const notes = Object.entries(meta).map(([name, text]) => `${name}: ${text}`);
  return [
    type ?? contentType,
    `written ${since(lastModified)} ago`,
    ...(expires === undefined ? [] : [`expires in ${since(expires)}, ${moment(expires)}`]),
    ...(notes.length === 0 ? [] : [`${count(notes.length, 'note')}: ${notes.join(', ')}`]),
  ];
}
