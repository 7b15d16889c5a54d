import type { Container } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import type { OwnerFacts, PendingChange } from '../../../core/reduction/reconcile.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import type { ContentHash } from './content-hash.ts';
import type { DamagedKeys } from './damaged-records.ts';

/** A change of one key that is stored. It may be acknowledged once `sequence` is durable. */
export interface Committed {
  readonly stored: Container;
  readonly sequence: Sequence;
}

/** The interface that a `PartitionReplica` exposes to its components. That class describes the members. */
export interface ReplicaKeys {
  readonly partition: Partition;
  readonly causalClock: DotSet;
  readonly content: ContentHash;
  readonly damaged: DamagedKeys;
  container(key: ObjectKey): Container;
  factsOf(key: ObjectKey): OwnerFacts;
  reduced(key: ObjectKey, container: Container): PendingChange;
  deferOwedWrite(key: ObjectKey, change: PendingChange): void;
  commit(key: ObjectKey, before: Container, change: PendingChange): Committed;
  merge(key: ObjectKey, mine: Container, remote: Container, dots: readonly Dot[]): Sequence;
  checkOwnDot(dot: Dot): void;
}
