import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { KeyPlacement } from '../../admin/api.ts';
import { formatList } from '../../core/lists.ts';
import { sentence } from '../api.ts';
import { count, moment, since } from '../format.ts';
import { Name } from '../name.tsx';
import { mayWrite, rights } from '../rights.ts';
import { hrefTo, route } from '../route.ts';
import { Missing, Select } from '../shared.tsx';
import { useSignal } from '../signal.ts';
import { usePoll } from '../use-poll.ts';
import type { AttemptRecord } from './attempts.ts';
import { CrdtValue, DATA_TYPES, isDataType } from './crdt-value.tsx';
import { Deletion } from './deletion.tsx';
import { type Draft, draftOf, type Edited, EMPTY, editedFrom, notesOf } from './draft.ts';
import { type Address, exists, isSameValue, lacksQuorum, type Seen, useKey } from './key-client.ts';
import { deleteKey } from './key-writer.ts';
import { Leftovers } from './leftovers.tsx';
import { Merge } from './merge.tsx';
import { StaleReadNotice, useStaleRead } from './stale-read.tsx';
import { isStored, useEdit } from './use-edit.ts';
import { strandedInputs, useInputs } from './use-inputs.ts';
import { type Operations, useOperations } from './use-operations.ts';
import { ValueForm } from './value-form.tsx';
import type { Version } from './value-text.ts';
import { Download, ValueView } from './value-view.tsx';

export interface KeyPanelProps {
  readonly address: Address;
  readonly changed: () => void;
}

export function KeyPanel({ address, changed }: KeyPanelProps): VNode {
  const { bucket, key } = address;
  const prefix = useSignal(route).given.get('prefix') ?? undefined;
  const { seen: latest, error, read, forget } = useKey(address);
  const stale = useStaleRead(address, error);
  const isStale = stale.seen !== undefined;
  const seen = stale.seen ?? latest;
  const isWritable = mayWrite(useSignal(rights), bucket, key) && !isStale;
  const { work: kept, base, keep, save } = useEdit(address, latest);
  // An unsaved edit is kept, and continues when the quorum is back.
  const work = isStale ? undefined : kept;
  const isEditing = work !== undefined && seen !== undefined;
  const end = (): void => keep(undefined);
  const reread = async (): Promise<void> => {
    await read();
    changed();
  };
  const only = seen?.versions.length === 1 ? seen.versions[0] : undefined;
  const made = only?.operation ?? {};
  const inputs = useInputs(address, made);
  const operations = useOperations(address, seen, only === undefined ? reread : read);
  const [kind, setKind] = useState('value');
  // A set or map is gone with its last member. Its editor stays, for the next one.
  useEffect(() => {
    if (only !== undefined) setKind(only.type ?? 'value');
  }, [only]);
  const isOffered = seen !== undefined && !exists(seen) && isWritable;
  const type = isOffered && isDataType(kind) ? kind : work === undefined ? only?.type : undefined;
  const remove = async (asked: Seen | undefined, record: AttemptRecord): Promise<Seen | undefined> => {
    const found = await deleteKey(address, asked, record);
    if (found === undefined) {
      forget();
      setKind('value');
    }
    await reread();
    return found;
  };
  /** A value that was typed for a new key is kept until the user creates a data type in its place. */
  const submit: Operations['submit'] = (...step) => {
    end();
    operations.submit(...step);
  };
  const body = (): ComponentChildren => {
    if (seen === undefined) return null;
    const edit = (draft: Edited, left = work?.left): void => keep({ ...(work ?? { seen }), draft, left });
    const write = async (draft: Draft): Promise<void> => {
      if (await save(work ?? { seen, draft }, draft)) forget();
      await reread();
    };
    const cancel = work === undefined ? undefined : end;
    const { versions } = work?.seen ?? seen;
    if (work?.conflict !== undefined || versions.length > 1)
      return (
        <Merge
          name={key}
          versions={versions}
          work={work}
          base={base}
          isWritable={isWritable}
          edit={edit}
          write={write}
          cancel={cancel}
        />
      );
    const isLate = work !== undefined && !isSameValue(work.seen, seen);
    if (work !== undefined && (versions.length > 0 || isLate))
      return (
        <>
          {isLate && !isStored(work, seen) && (
            <p class="trouble">Somebody else has changed it meanwhile. Save to see both values.</p>
          )}
          <ValueForm draft={work.draft} edit={edit} verb="Save" write={write} cancel={end} />
        </>
      );
    if (seen.tooLarge !== undefined) return <p>{sentence(seen.tooLarge)}</p>;
    if (only === undefined || only.type !== undefined) {
      // One editor before and after the first operation, so that it keeps the focus.
      return (
        <>
          {only === undefined && <p>{isStale ? 'That node has no value for this key.' : 'This key does not exist.'}</p>}
          {seen.keptExpires !== undefined && (
            <p class="notice" role="status">
              An emptied set or map has left its expiry: what is added to it expires in {since(seen.keptExpires)},{' '}
              {moment(seen.keptExpires)}.
            </p>
          )}
          {isOffered && (
            <div class="row">
              <Select label="Create a" value={type ?? 'value'} options={['value', ...DATA_TYPES]} onChoose={setKind} />
            </div>
          )}
          {isOffered && type === undefined && (
            <ValueForm draft={work?.draft ?? EMPTY} edit={edit} verb="Create it" write={write} cancel={cancel} />
          )}
          {type !== undefined && (
            <fieldset key={type} disabled={!isWritable}>
              <CrdtValue type={type} made={made} operations={{ ...operations, submit }} inputs={inputs} />
            </fieldset>
          )}
        </>
      );
    }
    return <ValueView name={key} version={only} />;
  };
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
      <Facts address={address} version={only} isTraced={seen?.context !== undefined} />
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
          {isWritable && seen !== undefined && exists(seen) && <Deletion seen={seen} remove={remove} />}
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
      {seen !== undefined && (
        <Leftovers
          operations={operations}
          inputs={inputs}
          stranded={strandedInputs(type, made, inputs)}
          isWritable={isWritable}
        />
      )}
    </section>
  );
}

interface FactsProps {
  readonly address: Address;
  readonly version: Version | undefined;
  /** Linearizable keys, which have no context, have no trace either. */
  readonly isTraced: boolean;
}

function Facts({ address: { bucket, key }, version, isTraced }: FactsProps): VNode {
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
      {isTraced && ' · '}
      {isTraced && <a href={hrefTo('quorums', { bucket, key })}>Trace a request</a>}
    </p>
  );
}

function factsOf(version: Version): readonly string[] {
  const { type, contentType, lastModified, expires } = version;
  const notes = notesOf(version);
  return [
    type ?? contentType,
    `written ${since(lastModified)} ago`,
    ...(expires === undefined ? [] : [`expires in ${since(expires)}, ${moment(expires)}`]),
    ...(notes.length === 0 ? [] : [`${count(notes.length, 'note')}: ${notes.join(', ')}`]),
  ];
}
