/** Checks that a node holds nothing of a bucket, before the bucket becomes linearizable. */

import { StoreError } from '../../contracts/errors.ts';
import type { Store, StoredObject } from '../../contracts/ports.ts';
import { type ByteReader, ByteWriter, tryDecode } from '../../core/bytes.ts';
import { decodeContainer } from '../../core/causality/container.ts';
import { type Epoch, epoch, type ObjectKey, objectKey, partition } from '../../core/ids.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { HintStore } from '../../replica/hints/hint-store.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import { defineMethod } from '../../rpc/method.ts';

/** Asks whether a node has any data of a bucket. */
export const FIRST_KEY = defineMethod('vacancy', 13, { hasEpoch: true });

export interface EmptyBucketDeps {
  readonly store: Pick<Store, 'scanOutlines' | 'durable' | 'lastSequence'>;
  readonly hints: Pick<HintStore, 'totals' | 'keysFor'>;
  readonly currentView: () => MembershipView | undefined;
}

/** Flushes before it reports an empty bucket: a power cut could bring back what was just removed. */
export async function firstKeyOnDisk(
  deps: EmptyBucketDeps,
  bucket: string,
  from: Epoch,
): Promise<ObjectKey | undefined> {
  const key = firstKey(deps, bucket, from);
  if (key === undefined) await deps.store.durable(deps.store.lastSequence, 'flush');
  return key;
}

/**
 * The first key of the bucket with a value, tombstone or hint here. If there is none, none can arrive: from that epoch
 * on, this node rejects eventual writes to the bucket. Errors: conflict, if it does not know the epoch yet.
 */
function firstKey({ store, hints, currentView }: EmptyBucketDeps, bucket: string, from: Epoch): ObjectKey | undefined {
  const view = currentView();
  if (view === undefined || view.epoch < from) throw new StoreError('conflict', `epoch ${from} is not known here yet`);
  const first = objectKey(bucket, '');
  for (const index of view.state.ownership.keys()) {
    for (let after = first; ; ) {
      const [found] = store.scanOutlines(partition(index), after, { limit: 1, withTombstones: true });
      if (!found?.key.startsWith(first)) break;
      if (!isOnlyContext(found)) return found.key;
      after = found.key;
    }
  }
  for (const { target } of hints.totals()) {
    for (const key of hints.keysFor(target)) if (key.startsWith(first)) return key;
  }
  return undefined;
}

/** A read of a deleted key may leave its context until the owners' clocks agree. That mixes with no later write. */
const isOnlyContext = ({ object }: StoredObject): boolean =>
  object !== undefined && tryDecode(() => decodeContainer(object))?.siblings.length === 0;

export function writeEmptyBucketRequest(out: ByteWriter, bucket: string, from: Epoch): void {
  out.varint(from).string(bucket);
}

/** The key that the node has; undefined if it has none. */
export function readEmptyBucketReply(source: ByteReader): string | undefined {
  const key = source.string();
  source.end();
  return key === '' ? undefined : key;
}

export function emptyBucketHandler(deps: EmptyBucketDeps): RequestHandler {
  const out = new ByteWriter();
  return async (body, request) => {
    const from = epoch(body.varint());
    const key = await firstKeyOnDisk(deps, body.string(), from);
    request.reply(
      out
        .reset()
        .string(key ?? '')
        .view(),
    );
  };
}
