import { formatList } from '../../core/lists.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import './buckets.css';
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { BucketsView, EffectiveProperties } from '../../admin/api.ts';
import type { BucketProperties, PropertyChanges } from '../../core/cluster/bucket-properties.ts';
import { LEVEL_NAMES, parseLevel } from '../../core/quorum/quorum-spec.ts';
import { formatBytes, parseBytes, SIZE_FORMS } from '../../platform/config/units.ts';
import type { BucketUsage } from '../../replication/coordinator/api.ts';
import { request, sendJson } from '../api.ts';
import { count } from '../format.ts';
import { Form, Missing, Outcome, Select, Text, takeFocus } from '../shared.tsx';
import { useAction, usePoll } from '../use-poll.ts';

export interface BucketPanelProps {
  readonly bucket: string;
  readonly usage: BucketUsage | undefined;
  /** The bucket's own. */
  readonly properties: BucketProperties | undefined;
  /** The request for the page of buckets that would list it. */
  readonly listPath: string;
  readonly changed: () => void;
}

/** Long, because the node asks all others for their counts. */
export const LIST_EVERY_MS = 4000;

const pathOf = (bucket: string): string => `/v1/buckets/${encodeURIComponent(bucket)}`;
/** Shorter than the browser's own timeout, whatever the node's default is. */
const CHANGE_QUERY = '?timeout=5s';

const changeProperties = (bucket: string, changes: PropertyChanges): Promise<Response> =>
  sendJson('PATCH', `${pathOf(bucket)}${CHANGE_QUERY}`, changes);

/** Sets the quota or the quorums of a bucket, or deletes it. */
export function BucketPanel({ bucket, usage, properties = {}, listPath, changed }: BucketPanelProps): VNode {
  const [hasDeletionBegun, setDeletionBegun] = useState(false);
  const { data, error, refresh } = usePoll<EffectiveProperties>(hasDeletionBegun ? undefined : pathOf(bucket));
  // Somebody else may have begun it, or this page before it was reloaded.
  if (data?.deleting === true) setDeletionBegun(true);
  const saved = (): void => {
    refresh();
    changed();
  };
  return (
    <section class="bucket-panel" aria-label={`Bucket ${bucket}`}>
      <h2 tabIndex={-1} ref={reveal}>
        {bucket}
      </h2>
      <Missing error={error} />
      {hasDeletionBegun && (
        <Deletion bucket={bucket} listPath={listPath} changed={changed} recreated={() => setDeletionBegun(false)} />
      )}
      {data !== undefined && (
        <div class="columns">
          <QuotaForm bucket={bucket} quotaBytes={data.quotaBytes} saved={saved} />
          <QuorumsForm bucket={bucket} properties={properties} saved={saved} />
          <DeleteForm bucket={bucket} usage={usage} begun={() => setDeletionBegun(true)} />
        </div>
      )}
    </section>
  );
}

/** The link that opens the panel may be far below it. */
function reveal(heading: HTMLElement | null): void {
  takeFocus(heading);
  heading?.scrollIntoView({ block: 'center' });
}

interface QuotaFormProps {
  readonly bucket: string;
  readonly quotaBytes: number | undefined;
  readonly saved: () => void;
}

function QuotaForm({ bucket, quotaBytes, saved }: QuotaFormProps): VNode {
  const [typed, setTyped] = useState<string | undefined>(undefined);
  const text = typed ?? (quotaBytes === undefined ? '' : formatBytes(quotaBytes));
  const { isBusy, error, run } = useAction();
  const save = async (): Promise<void> => {
    const size = text.trim();
    const wanted = parseBytes(size);
    if (size !== '' && !wanted)
      throw new Error(`quota: expected a size above 0, such as 10MB or 1.5GiB, or nothing. Write ${SIZE_FORMS}`);
    await changeProperties(bucket, { quotaBytes: wanted ?? null });
    saved();
  };
  return (
    <Form onSubmit={() => run(save)}>
      <p role="status">
        {quotaBytes === undefined ? 'It has no quota.' : `Its quota is ${readableSize(quotaBytes)}.`} Above a quota,
        writes that add data are rejected.
      </p>
      <div class="row">
        <Text label="Quota, or empty for none" value={text} placeholder="500MiB" onInput={setTyped} />
        <button type="submit" disabled={isBusy || typed === undefined}>
          Set the quota
        </button>
      </div>
      <Outcome error={error} />
    </Form>
  );
}

interface QuorumsFormProps {
  readonly bucket: string;
  readonly properties: BucketProperties;
  readonly saved: () => void;
}

const SLOPPY_OPTIONS = [
  ['', 'as the cluster'],
  ['true', 'yes (sloppy)'],
  ['false', 'no (strict)'],
] as const;

function QuorumsForm({ bucket, properties, saved }: QuorumsFormProps): VNode {
  const [typed, setTyped] = useState<{ readonly sloppy?: string; readonly writeR?: string }>({});
  const { sloppy = String(properties.sloppy ?? ''), writeR = String(properties.writeR ?? '') } = typed;
  const { isBusy, error, run } = useAction();
  const save = async (): Promise<void> => {
    const level = parseLevel(writeR, 1);
    if (writeR !== '' && level === undefined) throw new Error(`r of writes: expected a number, ${LEVEL_NAMES}`);
    await changeProperties(bucket, {
      ...('sloppy' in typed && { sloppy: sloppy === '' ? null : sloppy === 'true' }),
      ...('writeR' in typed && { writeR: level ?? null }),
    });
    saved();
  };
  return (
    <Form onSubmit={() => run(save)}>
      <p>Defaults for the bucket’s requests. A write without a context first reads r owners, by default a majority.</p>
      <div class="row">
        <Select
          label="Use fallbacks"
          value={sloppy}
          options={SLOPPY_OPTIONS}
          onChoose={(sloppy) => setTyped({ ...typed, sloppy })}
        />
        <Text label="r of writes" value={writeR} onInput={(writeR) => setTyped({ ...typed, writeR })} />
        <button type="submit" disabled={isBusy || Object.keys(typed).length === 0}>
          Set the quorums
        </button>
      </div>
      <Outcome error={error} />
    </Form>
  );
}

function DeleteForm({
  bucket,
  usage,
  begun,
}: Pick<BucketPanelProps, 'bucket' | 'usage'> & { readonly begun: () => void }) {
  const [typed, setTyped] = useState('');
  const { isBusy, error, run } = useAction();
  const remove = async (): Promise<void> => {
    // Each attempt needs the name again: a second DELETE could hit a new bucket of that name.
    setTyped('');
    await request(`${pathOf(bucket)}${CHANGE_QUERY}`, { method: 'DELETE' });
    begun();
  };
  const keys = usage?.accuracy === 'exact' ? `its ${count(usage.keys, 'key')}` : 'all its keys';
  return (
    <Form
      onSubmit={() => {
        if (typed === bucket) run(remove);
      }}
    >
      <p>Deleting the bucket removes {keys} and its properties from all nodes. That cannot be undone.</p>
      <div class="row">
        <Text label="Type the bucket’s name" value={typed} onInput={setTyped} />
        <button type="submit" class="trouble" disabled={isBusy || typed !== bucket}>
          {isBusy ? 'Deleting …' : 'Delete the bucket'}
        </button>
      </div>
      <Outcome error={error} />
    </Form>
  );
}

interface DeletionProps extends Pick<BucketPanelProps, 'bucket' | 'listPath' | 'changed'> {
  /** Called once a new bucket has the name. */
  readonly recreated: () => void;
}

/**
 * Follows a deletion that has begun. It polls for itself, so that no earlier response counts as the end of the deletion,
 * or as a new bucket.
 */
function Deletion({ bucket, listPath, changed, recreated }: DeletionProps): VNode {
  const { data, error } = usePoll<EffectiveProperties>(pathOf(bucket));
  const isDone = data !== undefined && data.deleting !== true;
  const { data: list } = usePoll<BucketsView>(isDone ? listPath : undefined, LIST_EVERY_MS);
  const exists = list?.others.includes(bucket) || list?.buckets.some((one) => one.bucket === bucket);
  useEffect(changed, [isDone, exists]);
  useEffect(() => {
    if (exists) recreated();
  }, [exists]);
  const waits = data?.waitsFor === undefined ? '' : ` It waits for ${formatList(data.waitsFor)}.`;
  return (
    <>
      <p role="status">
        {isDone ? 'The bucket was deleted.' : `The bucket is being deleted, even if you close this page.${waits}`}
      </p>
      <Missing error={error} />
    </>
  );
}
