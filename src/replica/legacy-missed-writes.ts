/**
 * Legacy: names the older writes that a blind write has yet to replace, in the reply to a coordinator that writes as
 * release 0.5.0 does. This file can go once no member can run that release.
 */
import { type Container, dotsOf, fill, hasSibling, versionOf } from '../core/causality/container.ts';
import {
  type DotSet,
  dotCount,
  dotSetOf,
  EMPTY_DOTS,
  hasDot,
  isSubset,
  subtract,
  withoutFloors,
} from '../core/causality/dot-set.ts';
import { NO_TIMESTAMP } from '../core/causality/timestamp.ts';
import type { ObjectKey } from '../core/ids.ts';
import {
  ackWithMissed,
  type BlindWrite,
  findMissedWrites,
  MAYBE_MISSED,
  type MissedWrites,
} from '../core/kinds/legacy-missed-writes.ts';
import { headOf } from '../core/kinds/version.ts';
import type { Permissions } from '../membership/permissions.ts';
import { ACK, type ForwardedWrite, type ReplicateRequest } from '../protocol.ts';
import type { Admit } from './admission.ts';
import type { HintStore } from './hint-store.ts';
import type { HybridClock } from './hybrid-clock.ts';
import type { PartitionReplica } from './partition-replica.ts';
import { DOTS_LOOKED_UP_MAX, type LocalWrite, type Replicas } from './replicas.ts';

export interface LegacyMissedWritesDeps {
  readonly replicas: Pick<Replicas, 'of'>;
  readonly hints: Pick<HintStore, 'mergedHint'>;
  readonly admit: Admit;
  readonly permissions: Pick<Permissions, 'isCatchingUp'>;
  readonly hlc: Pick<HybridClock, 'last'>;
}

/**
 * Lets other nodes report what a blind write has yet to replace, or whether a write with an `Idempotency-Key` is a
 * duplicate. Undefined if its context or LWW alone decides, or if it is a retry of a write that was replaced since.
 */
export function blindWriteOf(write: ForwardedWrite, written: LocalWrite, isLww: boolean): BlindWrite | undefined {
  const { context, change, idempotencyKey } = write;
  if (change.kind === 'operate') return undefined;
  const first = written.timestamp === undefined ? versionOf(written.filled, written.dot) : undefined;
  const timestamp = first === undefined ? written.timestamp : headOf(first).timestamp;
  if (timestamp === undefined) return undefined;
  if (context !== undefined && idempotencyKey !== undefined && !isLww)
    return { timestamp: NO_TIMESTAMP, keepsLater: true };
  // A delete also removes CRDTs, to which LWW does not apply.
  if (context !== undefined || (isLww && change.kind !== 'delete')) return undefined;
  return { timestamp, keepsLater: first !== undefined || isLww };
}

/** Both methods return the reply, and must be called before the write is merged. Errors: those of the write. */
export class LegacyMissedWrites {
  constructor(private readonly deps: LegacyMissedWritesDeps) {}

  atOwner(write: ReplicateRequest, blind: BlindWrite): Uint8Array {
    const { admit, permissions } = this.deps;
    admit('replicate', write);
    const missed = this.inReplica(write, blind);
    if (blind.timestamp !== NO_TIMESTAMP && permissions.isCatchingUp(write.partition))
      return ackWithMissed({ ...(missed ?? MAYBE_MISSED), isComplete: false });
    return missed === undefined ? ACK : ackWithMissed(missed);
  }

  atFallback({ key, dots: [dot], container }: ReplicateRequest, blind: BlindWrite): Uint8Array {
    const hint = this.deps.hints.mergedHint(key);
    if (dot === undefined || hint === undefined) return ACK;
    const replaced = subtract(subtract(hint.dots, container.context), dotsOf(hint.container));
    const missed = findMissedWrites({ dot, blind, container }, hint.container, replaced, this.deps.hlc.last);
    return missed === undefined ? ACK : ackWithMissed(missed);
  }

  private inReplica(write: ReplicateRequest, blind: BlindWrite): MissedWrites | undefined {
    const { partition, key, dots, container } = write;
    const [dot] = dots;
    if (dot === undefined) return undefined;
    const replica = this.deps.replicas.of(partition);
    const stored = replica.container(key);
    const { context } = container;
    const isCurrent = blind.timestamp === NO_TIMESTAMP || isSubset(replica.causalClock, context);
    const replaced = isCurrent ? EMPTY_DOTS : replacedWrites(key, stored, context, replica);
    // Fast path for most writes: the clocks differ only by writes in flight to other keys.
    if (replaced.length === 0 && stored.siblings.every((sibling) => hasDot(context, sibling.dot))) return undefined;
    return findMissedWrites({ dot, blind, container }, fill(stored, replica.causalClock), replaced, this.deps.hlc.last);
  }
}

/**
 * Returns the writes that may be to this key, have no value here any more, and are not in the coordinator's `context`:
 * another node may still have the value. If the coordinator lacks too many writes to look up their keys, these are all
 * writes without a value here. Covering more is harmless, and they take a few runs. Floors are omitted: they stand for
 * writes that all owners have.
 */
function replacedWrites(
  key: ObjectKey,
  stored: Container,
  context: DotSet,
  { causalClock, dotLog }: PartitionReplica,
): DotSet {
  const unseen = withoutFloors(subtract(causalClock, context));
  if (dotCount(unseen) > DOTS_LOOKED_UP_MAX) return withoutFloors(subtract(causalClock, dotsOf(stored)));
  const replaced = dotLog.dotsOf(key, unseen).filter((dot) => !hasSibling(stored, dot));
  return replaced.length === 0 ? EMPTY_DOTS : dotSetOf(replaced);
}
