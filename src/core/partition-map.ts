import type { Partition } from './ids.ts';

/**
 * A map by partition, for tables that every write consults. Consecutive writes go to different partitions, so a `Map`
 * would cost each of them several cache misses, where an array costs one. Iterates in the order of insertion.
 */
export class PartitionMap<Value extends object | number> {
  private readonly slots: (Value | undefined)[] = [];
  private readonly used: Partition[] = [];

  get(partition: Partition): Value | undefined {
    return this.slots[partition];
  }

  set(partition: Partition, value: Value): void {
    if (this.slots[partition] === undefined) this.used.push(partition);
    this.slots[partition] = value;
  }

  keys(): readonly Partition[] {
    return this.used;
  }

  *values(): Generator<Value, void> {
    for (const partition of this.used) {
      const value = this.slots[partition];
      if (value !== undefined) yield value;
    }
  }
}
