import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, isSubset, union, withoutFloors } from '../../../core/causality/dot-set.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { Clock, Store } from '../../../platform/contracts/ports.ts';
import { clockValue, readClock } from '../../../storage/state/state-format.ts';
import type { PeerReplica } from './peer-replica.ts';
import type { ReplicaKeys } from './replica-keys.ts';

export interface UnnamedDeletesDeps {
  readonly store: Store;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/**
 * A full comparison removes values without naming the writes that have deleted them. Their dots come with the source's
 * clock, in the end. If the source is lost before that, no clock shows the other owners that they lack anything, and a
 * repair of the contents would restore their values here (rule no-resurrection).
 *
 * So a record keeps the source's clock until this one has caught up with it. If no owner has the rest, this one adds a
 * dot without a key. The others then compare all keys with it.
 */
export class UnnamedDeletes {
  /** The deletes are among these dots. */
  private awaited: DotSet;
  private sinceMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly replica: ReplicaKeys,
    private readonly deps: UnnamedDeletesDeps,
  ) {
    const record = tryStore(() => deps.store.meta(this.recordKey));
    this.awaited = record === undefined ? EMPTY_DOTS : readClock(record);
    replica.content.noteClock(this.awaited);
  }

  get exist(): boolean {
    return this.awaited.length > 0;
  }

  /** Call it before a value is removed because an owner with this clock lacks it. */
  add(theirClock: DotSet): void {
    const lacking = withoutFloors(theirClock).filter((entry) => !isSubset([entry], this.replica.causalClock));
    if (isSubset(lacking, this.awaited)) return;
    this.sinceMs = this.deps.clock.monotonicMs();
    this.store(union(this.awaited, lacking));
  }

  /** A floor proves nothing here: it also covers writes that were lost. */
  forgetIfNamed(): void {
    if (this.exist && isSubset(this.awaited, withoutFloors(this.replica.causalClock))) this.store(EMPTY_DOTS);
  }

  /** Adds `dot` to the clock if the awaited dots are still missing after a later sync with each of `others`. */
  nameIfLost(others: readonly PeerReplica[], dot: Dot): void {
    this.forgetIfNamed();
    const hasSynced = ({ completedSync }: PeerReplica): boolean =>
      completedSync !== undefined && completedSync.startedMs > this.sinceMs;
    if (!this.exist || !others.every(hasSynced)) return;
    this.deps.store.applyClock(this.replica.partition, dotSetOf([dot]));
    this.store(EMPTY_DOTS);
  }

  private store(awaited: DotSet): void {
    this.deps.store.applyMeta([{ key: this.recordKey, value: awaited.length === 0 ? undefined : clockValue(awaited) }]);
    this.awaited = awaited;
  }

  private get recordKey(): string {
    return `unnamed-deletes/${this.replica.partition}`;
  }
}
