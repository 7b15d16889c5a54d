import { ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { type DotSet, isSubset } from '../../../core/causality/dot-set.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { Epoch, MemberNumber, NodeId, Partition } from '../../../core/ids.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { readSyncReply, SYNC, writeSyncRequest } from '../anti-entropy/messages/sync.ts';

const REFRESH_MS = 500;
const CALL_MS = 2000;
/** Differs from the digest of any clock, so that the reply has the clock. */
const NO_DIGEST = 0n;

interface OwnerReply {
  clocks: ReadonlyMap<Partition, DotSet>;
  nextMs: number;
}

/** The durable clocks of hints' owners. Writes that they have fetched from other owners need not be sent again. */
export class OwnerClocks {
  private readonly replies = new Map<MemberNumber, OwnerReply>();

  constructor(
    private readonly calls: Calls,
    private readonly clock: Clock,
  ) {}

  refresh(view: MembershipView, { id, number }: Member): void {
    const nowMs = this.clock.monotonicMs();
    const latest = this.replies.get(number) ?? { clocks: new Map(), nextMs: nowMs };
    if (nowMs < latest.nextMs) return;
    latest.nextMs = nowMs + REFRESH_MS;
    this.replies.set(number, latest);
    durableClocks(this.calls, id, view.epoch, view.partitionsOf(id), (clocks) => {
      if (clocks !== undefined) latest.clocks = clocks;
    });
  }

  /** Whether the owner is known to have the effects of the dots durably. As long as it runs, it keeps them. */
  has(owner: MemberNumber, partition: Partition, dots: DotSet): boolean {
    const causalClock = this.replies.get(owner)?.clocks.get(partition);
    return causalClock !== undefined && isSubset(dots, causalClock);
  }

  forget(owner: MemberNumber): void {
    this.replies.delete(owner);
  }
}

/** Asks an owner for the clocks that it has on disk. It may omit some. Undefined if it does not reply. */
export function durableClocks(
  calls: Calls,
  owner: NodeId,
  epoch: Epoch,
  partitions: readonly Partition[],
  done: (clocks: ReadonlyMap<Partition, DotSet> | undefined) => void,
): void {
  const out = new ByteWriter();
  const ascending = partitions.toSorted((a, b) => a - b);
  const digests = ascending.map((partition) => ({ partition, digest: NO_DIGEST, content: undefined }));
  writeSyncRequest(out, { epoch, digests });
  calls.call(owner, SYNC, out.view(), CALL_MS, (outcome) => {
    const reply = outcome.kind === 'reply' ? tryDecode(() => readSyncReply(outcome.body)) : undefined;
    done(reply && new Map(reply.differing.map((one) => [one.partition, one.causalClock])));
  });
}
