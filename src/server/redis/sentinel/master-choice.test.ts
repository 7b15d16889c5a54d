import { expect, it } from 'vitest';
import { nodeId } from '../../../core/ids.ts';
import { MasterChoice, SETTLE_MS } from './sentinel.ts';

/** Nodes 1, 2, ... with these incarnations. A negative one is of a node that is not ready. */
const nodes = (...incarnations: readonly number[]) =>
  incarnations.map((signed, index) => {
    const [number, incarnation] = [index + 1, Math.abs(signed)];
    return { id: nodeId(`n${number}`), number, host: 'a', http: number, rpc: 0, incarnation, isReady: signed > 0 };
  });

it('chooses the ready node that has run longest, and stays with its successor after it restarts', () => {
  const choice = new MasterChoice();
  expect(choice.update(nodes(7, 5, 6), 0)?.number).toBe(2);
  expect(choice.update(nodes(7, -5, 6), 1)?.number).toBe(3);
  expect(choice.update(nodes(7, 9, 6), 2)?.number).toBe(3);
  expect(choice.update(nodes(7, 9, 6), 9 * SETTLE_MS)?.number).toBe(3);
  expect(choice.update(nodes(-7, -9, -6), 9 * SETTLE_MS)).toBeUndefined();
});

it('returns to a node that comes and goes only once it stays', () => {
  const choice = new MasterChoice();
  for (let turn = 0; turn < 10; turn++)
    expect(choice.update(nodes(turn % 2 === 0 ? -1 : 1, 2), (turn * SETTLE_MS) / 2)?.number).toBe(2);
  expect(choice.update(nodes(1, 2), 6 * SETTLE_MS)?.number).toBe(1);
});
