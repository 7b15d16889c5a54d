import { expect, it } from 'vitest';
import type { NodeMetadata } from '../../features/backups/changes/metadata-history.ts';
import { partitionsWithGaps } from './gaps.ts';

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'];

/** From one second to another, each partition has these owners. */
function stretch(fromS: number, toS: number, ...ownership: readonly (readonly number[])[]) {
  const members = NODES.map((id, index) => ({ id, number: index + 1 }));
  const metadata = { state: { members, ownership: ownership.map((owners) => ({ owners })) } };
  return { fromMs: 1000 * fromS, toMs: 1000 * toS, metadata: metadata as unknown as NodeMetadata };
}

function incomplete(
  gaps: Readonly<Record<string, readonly [fromS: number, toS: number]>>,
  stretches = [stretch(0, 100, [1, 2, 3], [3, 4, 5])],
) {
  const spansOf = (id: string) => (gaps[id] ? [{ fromMs: 1000 * gaps[id][0], toMs: 1000 * gaps[id][1] }] : []);
  return [...partitionsWithGaps(new Map(NODES.map((id) => [id, spansOf(id)])), stretches, 10_000)];
}

it('finds only the partitions of which a majority had a gap at one time', () => {
  expect(incomplete({ n1: [20, 30], n2: [25, 40] })).toEqual([0]);
  expect(incomplete({ n1: [20, 30], n4: [25, 40] })).toEqual([]);
  expect(incomplete({ n1: [20, 30], n2: [31, 40], n3: [41, Infinity] })).toEqual([]);
});

it('allows for a write that reaches its owners at different times', () => {
  expect(incomplete({ n1: [20, 30], n2: [30.1, 40] })).toEqual([0]);
});

it('ignores what was before the moment', () => {
  expect(incomplete({ n1: [1, 9], n2: [5, 40] })).toEqual([]);
  expect(incomplete({ n1: [1, 11], n2: [5, 40] })).toEqual([0]);
});

it('judges by the owners of that time, also while no node is covered', () => {
  const moved = [stretch(0, 50, [1, 2, 3]), stretch(50, 100, [3, 4, 5])];
  expect(incomplete({ n4: [20, 30], n5: [20, 30] }, moved)).toEqual([]);
  expect(incomplete({ n4: [20, 60], n5: [20, 60] }, moved)).toEqual([0]);
  expect(incomplete({ n1: [21, 30], n2: [22, 30] }, [stretch(0, 20, [1, 2, 3]), stretch(31, 99, [1, 2, 3])])).toEqual([
    0,
  ]);
});
