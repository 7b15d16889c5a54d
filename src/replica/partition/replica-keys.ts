import type { Sequence } from '../../contracts/ports.ts';
import type { Container } from '../../core/causality/container.ts';
import type { Dot } from '../../core/causality/dot.ts';
import type { DotSet } from '../../core/causality/dot-set.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import type { OwnerContext } from '../../core/reduction/reconcile.ts';
import type { ContentHash } from './content-hash.ts';
import type { DamagedKeys } from './damaged-records.ts';

/** What the parts of a `PartitionReplica` may use of it. That class describes the members. */
export interface ReplicaKeys {
  readonly partition: Partition;
  readonly causalClock: DotSet;
  readonly content: ContentHash;
  readonly damaged: DamagedKeys;
  container(key: ObjectKey): Container;
  contextOf(key: ObjectKey): OwnerContext;
  reduceAndMark(key: ObjectKey, container: Container): Container;
  apply(key: ObjectKey, before: Container, after: Container, added: readonly Dot[]): Sequence;
  merge(key: ObjectKey, mine: Container, remote: Container, dots: readonly Dot[]): Sequence;
  checkOwnDot(dot: Dot): void;
}
