import { expect, it } from 'vitest';
import { nodeId, partition } from '../../core/ids.ts';
import { arcsByNode, lengthOf, pathOf, pointAt } from './arcs.ts';

const ids = (letters: string) => [...letters].map(nodeId);

it('joins the neighbouring partitions of a node, and tells first owners and incoming replicas apart', () => {
  const owners = [['ab'], ['ab'], ['bc', 'ba'], ['ca']];
  const arcs = arcsByNode(
    owners.map(([now = '', next], i) => ({ partition: partition(i), owners: ids(now), next: next ? ids(next) : null })),
  );
  expect(JSON.stringify(arcs.get('a'))).toBe('{"owned":[[0,2],[3,4]],"first":[[0,2]],"incoming":[[2,3]]}');
  expect([...arcs.values()].map(({ owned }) => lengthOf(owned))).toEqual([3, 3, 2]);
});

it('runs clockwise, and takes the long way for a node that owns everything', () => {
  expect(pointAt(0.5, 100)).toEqual({ x: 0, y: 100 });
  expect(pathOf([[0, 1]], 1, 100)).toBe('M45.4 -89.1A100 100 0 1 1 -45.4 -89.1');
  expect(pathOf([[0, 1]], 2, 100)).toBe('M45.4 -89.1A100 100 0 0 1 0 100');
});
