/** Finds out whether any member holds data of a bucket, before the bucket becomes linearizable or is deleted. */

import { type ByteReader, ByteWriter, tryDecode } from '../../core/bytes.ts';
import { decodeContainer } from '../../core/causality/container.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import { type Epoch, epoch, type ObjectKey, objectKey, partition } from '../../core/ids.ts';
import { winnerIn } from '../../core/races/winners.ts';
import { withHead } from '../../core/versions/version.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { StoredObject } from '../../platform/contracts/ports.ts';
import type { RequestHandler } from '../../platform/rpc/incoming.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import { type CoordinatorDeps, requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { type MemberReply, queryMembers } from '../../replication/membership/query-members.ts';

export const FIRST_KEY = defineMethod('vacancy', 13, { hasEpoch: true });

export type FirstKeyReply = MemberReply<{ readonly key: string | undefined }>;

/** Asks every member for a key that it holds of the bucket. One whose view is older than this node's rejects that. */
export function firstKeys(deps: CoordinatorDeps, bucket: string, withinMs: number): Promise<readonly FirstKeyReply[]> {
  const { epoch, state } = requireView(deps);
  const members = state.members.filter((member) => member.state !== 'down');
  return queryMembers(deps, members, {
    method: FIRST_KEY,
    body: new ByteWriter().varint(epoch).string(bucket).view(),
    withinMs,
    own: async () => ({ key: await firstKeyOnDisk(deps, bucket, epoch) }),
    read: (body) => tryDecode(() => ({ key: readReply(body) })),
  });
}

/** Flushes before it reports an empty bucket: a power cut could bring back what was just removed. */
async function firstKeyOnDisk(deps: CoordinatorDeps, bucket: string, from: Epoch): Promise<ObjectKey | undefined> {
  const key = firstKey(deps, bucket, from);
  if (key === undefined) await deps.store.durable(deps.store.lastSequence, 'flush');
  return key;
}

/**
 * The first key of the bucket with a value, tombstone or hint here. If there is none, none can arrive: from that epoch
 * on, this node rejects eventual writes to the bucket. Errors: conflict, if it does not know the epoch yet.
 */
function firstKey({ store, hints, currentView }: CoordinatorDeps, bucket: string, from: Epoch): ObjectKey | undefined {
  const view = currentView();
  if (view === undefined || view.epoch < from) throw new StoreError('conflict', `epoch ${from} is not known here yet`);
  const first = objectKey(bucket, '');
  for (const index of view.state.ownership.keys()) {
    for (let after = first; ; ) {
      const [found] = store.scanOutlines(partition(index), after, { limit: 1, withTombstones: true });
      if (!found?.key.startsWith(first)) break;
      if (!isHarmless(found)) return found.key;
      after = found.key;
    }
  }
  for (const { target } of hints.totals()) {
    for (const key of hints.keysFor(target)) if (key.startsWith(first)) return key;
  }
  return undefined;
}

/**
 * A read of a deleted key may leave its context until the owners' clocks agree, and a delete its place among racing
 * puts. Neither can become a value again, and a linearizable version replaces both.
 */
const isHarmless = ({ object }: StoredObject): boolean =>
  object !== undefined && tryDecode(() => decodeContainer(object))?.siblings.every(keepsOnlyWinner) === true;

function keepsOnlyWinner(sibling: Sibling): boolean {
  const { isTombstone, touch, receipts } = withHead(sibling);
  return isTombstone && touch === undefined && receipts.length === 0 && winnerIn(sibling) !== undefined;
}

/** The key that the node has; undefined if it has none. */
function readReply(source: ByteReader): string | undefined {
  const key = source.string();
  source.end();
  return key === '' ? undefined : key;
}

export function firstKeyHandler(deps: CoordinatorDeps): RequestHandler {
  return async (body, request) => {
    const from = epoch(body.varint());
    const key = await firstKeyOnDisk(deps, body.string(), from);
    request.reply(new ByteWriter().string(key ?? '').view());
  };
}
