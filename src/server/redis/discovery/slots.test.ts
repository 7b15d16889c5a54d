import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ClientNode } from '../../../admin/api.ts';
import { nodeId } from '../../../core/ids.ts';
import { SLOTS, slotRanges } from './slots.ts';

const nodesOf = (ready: readonly boolean[]): readonly ClientNode[] =>
  ready.map((isReady, index) => ({
    id: nodeId(`n${index}`),
    number: index,
    host: 'a',
    http: 1,
    rpc: 2,
    incarnation: 1,
    isReady,
  }));

/** Returns the node of each slot. */
function ownersOf(nodes: readonly ClientNode[]): readonly string[] {
  const owners: string[] = [];
  for (const { from, to, node } of slotRanges(nodes)) {
    // Ranges have neither gaps nor overlaps.
    expect(from).toBe(owners.length);
    for (let slot = from; slot <= to; slot++) owners.push(node.id);
  }
  return owners;
}

const members = fc.array(fc.boolean(), { minLength: 1, maxLength: 20 }).filter((ready) => ready.includes(true));

it('gives each slot to one node that is ready, and all of them as many', () => {
  fc.assert(
    fc.property(members, (ready) => {
      const nodes = nodesOf(ready);
      const owners = ownersOf(nodes);
      expect(owners.length).toBe(SLOTS);
      const count = ready.filter(Boolean).length;
      for (const { id, isReady } of nodes) {
        const own = owners.filter((owner) => owner === id).length;
        if (isReady) expect(Math.abs(own - SLOTS / count)).toBeLessThanOrEqual(ready.length);
        else expect(own).toBe(0);
      }
    }),
    { numRuns: 50 },
  );
});

it('moves only the slots of the node that is lost', () => {
  const before = ownersOf(nodesOf([true, true, true, true]));
  const after = ownersOf(nodesOf([true, false, true, true]));
  expect(after.filter((owner, slot) => owner !== before[slot] && before[slot] !== 'n1')).toEqual([]);
});
