import { beforeEach, expect, it } from 'vitest';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { nodeId } from '../../../core/ids.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { NodeDistances } from './node-distances.ts';
import { RequestLatencies } from './request-latencies.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'].map(nodeId) as [
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
];
const view = new MembershipView(new History(createCommand()).present);
const POLL_MS = 2000;

let clock: ManualClock;
let latencies: RequestLatencies;
let distances: NodeDistances;
let changes: number;
let asked: string[];

beforeEach(() => {
  clock = new ManualClock();
  latencies = new RequestLatencies();
  changes = 0;
  asked = [];
  distances = new NodeDistances({
    ...{ self: n1, clock, latencies, currentView: () => view, detector: { isUp: () => true } },
    calls: { call: (to) => void asked.push(to) },
    onChange: () => void changes++,
  });
  distances.start();
});

/** Records reads with these latencies, and waits for the next poll. */
function reads(node: typeof n1, ...tookMs: number[]): void {
  for (const ms of tookMs) latencies.record('reads', node, ms, clock.monotonicMs());
  clock.advance(POLL_MS);
}

it('goes by the fastest answers: a busy node in the same place is near, a fast one in another place is not', () => {
  reads(n2, 30, 1, 25);
  reads(n3, 41, 90);
  expect([distances.of(n2), distances.of(n3), changes]).toEqual([0, 2, 1]);
  for (let poll = 0; poll < 30; poll++) reads(n2, 30, 40);
  expect(distances.of(n2)).toBe(0);
  for (let poll = 0; poll < 40; poll++) reads(n2, 30, 40);
  expect(distances.of(n2)).toBeGreaterThan(0);
  reads(n2, 1);
  expect(distances.of(n2)).toBe(0);
});

it('keeps the distance of a node that is about as far as a bound', () => {
  reads(n2, 16);
  const [before, { length }] = [changes, asked];
  for (const ms of [14, 16, 13, 17, 15]) reads(n2, ms);
  expect([changes, length]).toEqual([before, 0]);
});

it('asks nobody while all are near, and otherwise those of whom it has not heard for long', () => {
  reads(n2, 1);
  clock.advance(100_000);
  expect(asked).toEqual([]);
  reads(n2, 50);
  reads(n3, 50);
  clock.advance(20_000);
  expect(asked).toEqual([]);
  clock.advance(12_000);
  expect(new Set(asked)).toEqual(new Set([n2, n3]));
});
