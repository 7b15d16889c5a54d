import { expect, it } from 'vitest';
import { nodeId } from '../../../core/ids.ts';
import { RequestLatencies } from './request-latencies.ts';

const HOUR_MS = 3_600_000;
const [a, b] = [nodeId('a'), nodeId('b')];

it('keeps the latest of each kind and node, in bounded memory', () => {
  const latencies = new RequestLatencies();
  expect(latencies.of('reads', a, 0)).toHaveLength(0);
  for (let i = 0; i < 1000; i++) latencies.record('reads', a, i, i);
  latencies.record('writes', a, 7, 0);
  const kept = [...latencies.of('reads', a, 1000)].sort((one, other) => one - other);
  expect(kept).toEqual(Array.from({ length: 512 }, (_, i) => 488 + i));
  expect([...latencies.of('writes', a, 1000)]).toEqual([7]);
  expect(latencies.of('reads', b, 1000)).toHaveLength(0);
});

it('forgets them after an hour', () => {
  const latencies = new RequestLatencies();
  latencies.record('reads', a, 1, 0);
  latencies.record('reads', a, 2, HOUR_MS / 2);
  expect([...latencies.of('reads', a, HOUR_MS)]).toEqual([2]);
});
