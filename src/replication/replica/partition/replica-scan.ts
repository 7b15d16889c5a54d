import { type Container, EMPTY_CONTAINER, merge, strip } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { type DotSet, hasDot } from '../../../core/causality/dot-set.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { keepRemnants, pendingChange } from '../../../core/reduction/reconcile.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import { noActorYet } from './key-facts.ts';
import type { ReplicaKeys } from './replica-keys.ts';

/** Whether all records of a replica have been read since the start, and the replacement of unreadable ones. */
export class ReplicaScan {
  private state: 'due' | 'begun' | 'done' = 'due';

  constructor(private readonly replica: ReplicaKeys) {}

  get isDue(): boolean {
    return this.state === 'due';
  }

  get isDone(): boolean {
    return this.state === 'done';
  }

  /** Whether every record is known to be readable. */
  get hasAllData(): boolean {
    return this.isDone && this.replica.damaged.isIntact;
  }

  begin(): void {
    if (this.state === 'due') this.state = 'begun';
  }

  /** A scan that has become due again meanwhile stays due: the replica was dropped, or a record was restored. */
  end(): void {
    if (this.state === 'begun') this.state = 'done';
  }

  /** Call it when a record is gone whose siblings are not known, but are in the hash. */
  restart(): void {
    this.replica.content.invalidate();
    this.state = 'due';
  }

  /** After the last repair, the partition is scanned again, because its hash lacks the keys that could not be read. */
  markRepaired(key: ObjectKey): void {
    const { damaged } = this.replica;
    if (damaged.markRepaired(key) && damaged.size === 0) this.state = 'due';
  }

  /** Retries a damaged record, since a disk error may be transient. Restores dots that the clock has lost meanwhile. */
  canReadAgain(key: ObjectKey): boolean {
    const { replica } = this;
    const readAgain = (): true => {
      const stored = replica.container(key);
      const missing = dotsOutside(replica.causalClock, stored);
      if (missing.length > 0) replica.commit(key, stored, pendingChange(stored, missing));
      return true;
    };
    return tryStore(readAgain) ?? false;
  }

  /**
   * Replaces an unreadable record by all that the other nodes have of the key. It is interpreted by this replica's
   * clock: a write that the clock has and that no node has counts as overwritten or deleted. Errors: not-ready.
   */
  restore(key: ObjectKey, ...copies: readonly Container[]): void {
    const theirs = copies.reduce(merge, EMPTY_CONTAINER);
    const { causalClock } = this.replica;
    let change = pendingChange(strip(theirs, causalClock), dotsOutside(causalClock, theirs));
    for (const { siblings } of copies) {
      const kept = keepRemnants(change, [], siblings, this.replica.factsOf(key));
      if (kept === undefined) throw noActorYet();
      change = kept;
    }
    // The hash contains siblings of the old record, which are not known.
    this.replica.content.invalidate();
    this.replica.commit(key, EMPTY_CONTAINER, change);
  }
}

const dotsOutside = (causalClock: DotSet, { siblings }: Container): readonly Dot[] =>
  siblings.map(({ dot }) => dot).filter((dot) => !hasDot(causalClock, dot));
