import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { KeyPlacement } from '../../admin/api.ts';
import { formatList } from '../../core/lists.ts';
import { count, moment, since } from '../format.ts';
import { Name } from '../name.tsx';
import { mayWrite, rights } from '../rights.ts';
import { hrefTo } from '../route.ts';
import { Missing, Outcome, Select, takeFocus } from '../shared.tsx';
import { useSignal } from '../signal.ts';
import { useUnsaved } from '../unsaved.ts';
import { useAction, usePoll } from '../use-poll.ts';
import { CrdtValue, type CrdtValueProps, DATA_TYPES, isDataType } from './crdt-value.tsx';
import { type Draft, draftOf, type Edited, EMPTY, editedFrom } from './draft.ts';
import { type Address, areSame, change, lacksQuorum, newName, type Seen, useKey } from './key-client.ts';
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

export function KeyPanel({ address, changed }: KeyPanelProps): VNode {
  const { bucket, key } = address;
  const { seen: latest, error, read, forget } = useKey(address);
  const stale = useStaleRead(address, error);
  const isStale = stale.seen !== undefined;
  const seen = stale.seen ?? latest;
  const isWritable = mayWrite(useSignal(rights), bucket, key) && !isStale;
  const [unsaved, keep] = useUnsaved<Work>(JSON.stringify(address), isUntouched);
  // An unsaved edit is kept, and continues when the quorum is back.
  const work = isStale ? undefined : unsaved;
  const isEditing = work !== undefined && seen !== undefined;
  const end = (): void => keep(undefined);
  const reread = async (): Promise<void> => {
    await read();
    changed();
  };
  /** Replaces only the state that the user saw when the edit began, and nothing newer. */
  const write = async (draft: Draft | undefined, name: string): Promise<void> => {
    const replaced = work?.seen ?? seen;
    if (replaced === undefined) return;
    const found = await change(address, replaced, draft, name);
    if (found === undefined) {
      end();
      forget();
      return reread();
    }
    if (draft === undefined) {
      await read();
      throw new Error('Somebody else has changed it. Nothing was deleted: look at it again.');
    }
    // If the value has expired meanwhile, its expiry time is dropped. Otherwise the new value would expire immediately.
    const mine = found.versions.length === 0 ? { ...draft, expires: undefined } : draft;
    keep({ seen: found, mine, draft: editedFrom(mine) });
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
    const isLate = work !== undefined && !areSame(work.seen.versions, seen.versions);
    if (work !== undefined && (versions.length > 0 || isLate))
      return (
        <>
          {isLate && <p class="trouble">Somebody else has changed it meanwhile. Save to see both values.</p>}
          <ValueForm draft={work.draft} edit={edit} verb="Save" write={write} cancel={end} />
        </>
      );
    if (only === undefined)
      return (
        <>
          <p>{isStale ? 'That node has no value for this key.' : 'This key does not exist.'}</p>
          {isWritable && (
            <Creation address={address} seen={seen} changed={reread}>
              <ValueForm draft={work?.draft ?? EMPTY} edit={edit} verb="Create it" write={write} cancel={cancel} />
            </Creation>
          )}
        </>
      );
    if (only.type !== undefined) {
      const { type, operation: made = {} } = only;
      return (
        <fieldset disabled={!isWritable}>
          <CrdtValue address={address} type={type} made={made} seen={seen} changed={read} />
        </fieldset>
      );
    }
    return <ValueView name={key} version={only} />;
  };
  const only = seen?.versions.length === 1 ? seen.versions[0] : undefined;
  return (
    <section class="key" aria-label="Key">
      <a class="back" href={hrefTo('keys', { bucket })}>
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
          {isWritable && seen !== undefined && seen.versions.length > 0 && (
            <Deletion remove={() => write(undefined, newName())} />
          )}
        </div>
      )}
      <Missing error={error} />
      {(isStale || (lacksQuorum(error) && !isEditing)) && <StaleReadNotice bucket={bucket} stale={stale} />}
      {body()}
    </section>
  );
}

interface CreationProps extends Pick<CrdtValueProps, 'address' | 'seen' | 'changed'> {
  readonly children: ComponentChildren;
}

function Creation({ children, ...place }: CreationProps): VNode {
  const [kind, setKind] = useState('value');
  return (
    <>
      <div class="row">
        <Select label="Create a" value={kind} options={['value', ...DATA_TYPES]} onChoose={setKind} />
      </div>
      {isDataType(kind) ? <CrdtValue key={kind} {...place} type={kind} made={{}} /> : children}
    </>
  );
}

/** Deletes on the second click, and only the state at the first one: the displayed value may change meanwhile. */
function Deletion({ remove }: { readonly remove: () => Promise<void> }): VNode {
  const [asked, setAsked] = useState<{ readonly remove: () => Promise<void> } | undefined>(undefined);
  const { isBusy, error, run } = useAction();
  if (asked === undefined)
    return (
      <button type="button" onClick={() => setAsked({ remove })}>
        Delete
      </button>
    );
  return (
    <>
      <button type="button" class="danger" disabled={isBusy} onClick={() => run(asked.remove)}>
        Delete what you see
      </button>
      <button type="button" ref={takeFocus} onClick={() => setAsked(undefined)}>
        Keep it
      </button>
      <Outcome error={error} />
    </>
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
