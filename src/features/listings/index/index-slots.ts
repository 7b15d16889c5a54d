import type { Actor, Dot } from '../../../core/causality/dot.ts';
import type { Partition } from '../../../core/ids.ts';
import { PARTITIONS_MAX } from '../../../core/ring/partitioner.ts';

/** What an index keeps of a key, as one safe integer: `partition + PARTITIONS_MAX * (actor + ACTORS_MAX * counter)`. */
export type Slot = number;

const ACTORS_MAX = 2 ** 9;
const COUNTER_MAX = 2 ** 53 / PARTITIONS_MAX / ACTORS_MAX - 1;

export const partitionIn = (slot: Slot): Partition => (slot & (PARTITIONS_MAX - 1)) as Partition;

/** Packs dots into slots, since an object for each key would nearly double the memory of an index. */
export class IndexSlots {
  /** A slot has the position of its actor here. */
  private readonly actors: Actor[] = [];

  /** Leaves out a dot that does not fit. A witness then reads the key's record. */
  slotOf(partition: Partition, dot: Dot | undefined): Slot {
    if (dot === undefined || dot.counter > COUNTER_MAX) return partition;
    const { actors } = this;
    let actor = actors.indexOf(dot.actor);
    if (actor < 0 && actors.length < ACTORS_MAX) actor = actors.push(dot.actor) - 1;
    return actor < 0 ? partition : partition + PARTITIONS_MAX * (actor + ACTORS_MAX * dot.counter);
  }

  dotIn(slot: Slot): Dot | undefined {
    const packed = Math.floor(slot / PARTITIONS_MAX);
    const counter = Math.floor(packed / ACTORS_MAX);
    const actor = this.actors[packed - counter * ACTORS_MAX];
    // Dots count from 1.
    return counter === 0 || actor === undefined ? undefined : { actor, counter };
  }
}
