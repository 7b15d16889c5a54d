import { expect, it } from 'vitest';
import type { BadSpell } from '../planning/bad-node-plan.ts';
import { idOf } from '../planning/cluster-shape.ts';
import type { Fault } from '../planning/plan.ts';
import type { TimedRequest } from '../stopwatch.ts';
import { Tally } from '../totals.ts';
import { holdsBackReply, LATE_OR_FAILED, lateMax, latencyOverAllSeeds, losesReply } from './latency.ts';

const stutter: Fault = { kind: 'stutter', node: 4, atMs: 1000, stoppedMs: 200, runningMs: 200, forMs: 700 };
const voters = [idOf(0), idOf(4)];
const update: TimedRequest = { kind: 'linearizable Redis update', name: '', atMs: 1399, tookMs: 202, voters };

it('lets a Redis update wait for a proposer that stops just after it has begun', () => {
  expect(holdsBackReply(stutter, update)).toBe(true);
  expect(holdsBackReply({ kind: 'pause', node: 4, atMs: 1400, forMs: 200 }, update)).toBe(true);
});

it.each<[string, Partial<TimedRequest>]>([
  ['is of another kind', { kind: 'linearizable PUT' }],
  ['has failed', { failure: 'timeout' }],
  ['lacks the vote of the stopped node', { voters: [idOf(0), idOf(1)] }],
  ['began during the stop', { atMs: 1401 }],
  ['began long before the stop', { atMs: 1300, tookMs: 301 }],
  ['began after the last stop', { atMs: 1799 }],
  ['ended long after the stop', { tookMs: 300 }],
])('does not excuse a request that %s', (_, difference) => {
  expect(holdsBackReply(stutter, { ...update, ...difference })).toBe(false);
});

it('excuses a lost reply only around the start of a fault that silences its proposer', () => {
  const kill: BadSpell = { node: 4, ailment: 'kill', atMs: 1000, endMs: 3000 };
  const lost = { ...update, failure: 'the command was applied, but its reply was lost with a node' };
  expect([900, 995, 1900, 2000].map((atMs) => losesReply(kill, { ...lost, atMs }))).toEqual([false, true, true, false]);
  expect(losesReply({ ...kill, ailment: 'starved CPU' }, { ...lost, atMs: 1000 })).toBe(false);
  expect(losesReply(kill, { ...lost, atMs: 1000, failure: 'timeout' })).toBe(false);
});

it('allows a share of late requests that nears 1 % as the sample grows', () => {
  expect([0, 10, 100, 1000, 10_000].map(lateMax)).toEqual([0, 3, 6, 24, 139]);
});

it.each([
  [1000, 20],
  [200_000, 200],
])('lets all seeds together, with %d requests, have %d that are late or fail', (judged, allowed) => {
  const tally = new Tally();
  tally.judged('latency', judged);
  tally.note(LATE_OR_FAILED, allowed);
  expect(latencyOverAllSeeds(tally)).toEqual([]);
  tally.note(LATE_OR_FAILED);
  expect(latencyOverAllSeeds(tally)).toHaveLength(1);
});
