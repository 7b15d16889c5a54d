/** A read from one node, which the user may ask for while a key has no quorum. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { EffectiveProperties } from '../../admin/api.ts';
import { Missing, Outcome } from '../shared.tsx';
import { useAction, usePoll } from '../use-poll.ts';
import { type Address, readKey, type Seen } from './key-client.ts';

export interface StaleRead {
  /** What one node had. No change may be based on it: the user would decide without seeing the latest value. */
  readonly seen: Seen | undefined;
  readonly read: () => Promise<void>;
}

/** `error`: that of the latest read with the usual quorum. Once such a read succeeds, the stale one is discarded. */
export function useStaleRead({ bucket, key }: Address, error: unknown): StaleRead {
  const [seen, setSeen] = useState<Seen | undefined>(undefined);
  const hasQuorum = error === undefined;
  useEffect(() => {
    if (hasQuorum) setSeen(undefined);
  }, [hasQuorum, seen]);
  return { seen: hasQuorum ? undefined : seen, read: async () => setSeen(await readKey(bucket, key, '?r=1')) };
}

export interface StaleReadProps {
  readonly bucket: string;
  readonly stale: StaleRead;
}

/** Offers the read, and marks its result. Offers nothing until the bucket is known not to be linearizable. */
export function StaleReadNotice({ bucket, stale }: StaleReadProps): VNode {
  const { data, error } = usePoll<EffectiveProperties>(
    `/v1/buckets/${encodeURIComponent(bucket)}`,
    Number.POSITIVE_INFINITY,
  );
  const action = useAction();
  if (data === undefined) return <Missing error={error} />;
  if (data.conflict === 'refuse')
    return (
      <p>A linearizable key is not read from one node, whose value may be from a write that never takes effect.</p>
    );
  return (
    <div class="notice stale-read" role="status">
      {stale.seen === undefined ? (
        <p>Too few nodes respond to show the latest value. One node may still have a value, possibly a stale one.</p>
      ) : (
        <p>
          <b>Possibly stale:</b> read from one node, which may have missed writes or a delete. You can change the key
          again when enough nodes respond.
        </p>
      )}
      <button type="button" disabled={action.isBusy} onClick={() => action.run(stale.read)}>
        {stale.seen === undefined ? 'Read from one node' : 'Read from one node again'}
      </button>
      <Outcome error={action.error} />
    </div>
  );
}
