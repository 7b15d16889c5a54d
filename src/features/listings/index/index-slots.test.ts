import fc from 'fast-check';
import { expect, it } from 'vitest';
import { dotOf } from '../../../core/causality/dot.ts';
import { partition } from '../../../core/ids.ts';
import { PARTITIONS_MAX } from '../../../core/ring/partitioner.ts';
import { IndexSlots, partitionIn } from './index-slots.ts';

it('a slot has its partition, and its dot unless the counter is too large', () => {
  const slots = new IndexSlots();
  const counters = fc.oneof(fc.integer({ min: 1, max: 2 ** 29 }), fc.constantFrom(2 ** 28 - 1, 2 ** 28, 2 ** 52));
  const dots = fc.option(fc.tuple(fc.integer({ min: 1, max: 500 }), counters), { nil: undefined });
  const property = fc.property(fc.nat(PARTITIONS_MAX - 1), dots, (number, parts) => {
    const dot = parts && dotOf(parts[0], 7, parts[1]);
    const slot = slots.slotOf(partition(number), dot);
    expect([partitionIn(slot), slots.dotIn(slot)]).toEqual([number, dot && dot.counter < 2 ** 28 ? dot : undefined]);
  });
  fc.assert(property, { seed: 1, numRuns: 2000 });
});

it('the dots of actors beyond the limit are left out', () => {
  const slots = new IndexSlots();
  const dots = Array.from({ length: 600 }, (_, at) => dotOf(1, at + 1, 2 ** 28 - 1));
  const kept = dots.map((dot) => slots.dotIn(slots.slotOf(partition(PARTITIONS_MAX - 1), dot)));
  expect(kept).toEqual(dots.map((dot, at) => (at < 512 ? dot : undefined)));
});
