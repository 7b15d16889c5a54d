import type { Dot } from '../core/causality/dot.ts';
import { addDots, type DotSet, EMPTY_DOTS, runCount, union } from '../core/causality/dot-set.ts';
import type { Partition } from '../core/ids.ts';
import { memoized } from '../core/memoized.ts';
import { PartitionMap } from '../core/partition-map.ts';

/** A clock with up to this many runs gets each dot at once. */
const COPIED_RUNS_MAX = 64;
/** The most dots that are sorted in one step. */
const UNSORTED_MAX = 4096;

interface NewDots {
  sorted: DotSet;
  readonly unsorted: Dot[];
}

/**
 * The causal clocks of all partitions. A clock is immutable, so each new dot would copy it. Halfway through a full
 * comparison it has a gap for every fourth key. The new dots of such a clock are collected until it is read.
 */
export class CausalClocks {
  private readonly clocks = new PartitionMap<DotSet>();
  private readonly collected = new Map<Partition, NewDots>();

  get(partition: Partition): DotSet {
    const causalClock = this.clocks.get(partition) ?? EMPTY_DOTS;
    const dots = this.collected.size === 0 ? undefined : this.collected.get(partition);
    if (dots === undefined) return causalClock;
    const { sorted, unsorted } = dots;
    const whole = sorted.length === 0 ? addDots(causalClock, unsorted) : union(causalClock, addDots(sorted, unsorted));
    this.set(partition, whole);
    return whole;
  }

  set(partition: Partition, causalClock: DotSet): void {
    this.collected.delete(partition);
    this.clocks.set(partition, causalClock);
  }

  add(partition: Partition, added: readonly Dot[]): void {
    const causalClock = this.clocks.get(partition) ?? EMPTY_DOTS;
    if (runCount(causalClock) <= COPIED_RUNS_MAX) return this.clocks.set(partition, addDots(causalClock, added));
    const dots = memoized(this.collected, partition, (): NewDots => ({ sorted: EMPTY_DOTS, unsorted: [] }));
    for (const dot of added) dots.unsorted.push(dot);
    if (dots.unsorted.length >= UNSORTED_MAX) dots.sorted = addDots(dots.sorted, dots.unsorted.splice(0));
  }
}
