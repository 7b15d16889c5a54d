import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { GET } from '../load/operations.ts';
import { Runner, type Side } from './runner.ts';
import { aTestTarget } from './test-target.ts';

let runner: Runner;
let seen: string[];
beforeEach(() => {
  const pace = { seconds: 1, requests: 500, repetitions: 2, warmupRequests: 0 };
  runner = new Runner({ keys: 3, value: 1, connections: 2, ...pace }, () => {});
  seen = [];
});

const target = aTestTarget('test', async ({ key }) => void seen.push(key));
const side = (workload: string): Side => ({
  target,
  mix: GET,
  workload,
  operate: async () => void seen.push(workload),
});
const roundsKept = () => runner.series.map(({ workload, repetitions }) => `${workload}: ${repetitions.length}`);

it('lets the sides take several turns in each round, in changing order', async () => {
  expect(await runner.run(['a', 'b'].map(side))).toEqual(runner.series);
  expect(seen.join('').replace(/(.)\1{249}/g, '$1')).toBe('abbaabba');
  expect(roundsKept()).toEqual(['a: 2', 'b: 2']);
});

it('divides the warm-up among the sides of a target, and neither counts nor repeats it', async () => {
  for (const _ of [1, 2]) await runner.run(['a', 'b'].map(side), { warmupRequests: 6, requests: 1, repetitions: 1 });
  expect(seen.join('')).toBe('aaabbbabab');
  const [{ operationsPerS = 0, seconds = 0 } = {}] = runner.series[0]?.repetitions ?? [];
  expect(operationsPerS * seconds).toBeCloseTo(1);
});

it('keeps what it has measured, and stops its targets, if a side fails', async () => {
  const work = runner.scope(async () => {
    await runner.open(Promise.resolve({ ...target, stop: async () => void seen.push('stopped') }));
    await runner.run([side('a'), { ...side('b'), addresses: [] }], { warmup: 0 });
  });
  await expect(work).rejects.toThrow('cannot connect');
  expect([roundsKept(), seen.at(-1)]).toEqual([['a: 1'], 'stopped']);
});

it('fills every key, and then waits until the store has settled', async () => {
  await runner.fill({ ...target, settled: async () => seen.push('settled') });
  expect(seen).toEqual(['key-0', 'key-1', 'key-2', 'settled']);
});

/** Returns the rounds of two sides whose responses take `latencyMs` of virtual time. */
async function roundsWith(latencyMs: () => number) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const call = () => new Promise<undefined>((resolve) => setTimeout(() => resolve(undefined), latencyMs()));
  const timed = new Runner({ keys: 1, value: 1, connections: 16, seconds: 20, repetitions: 1, warmup: 0 }, () => {});
  const running = timed.run([1, 2].map(() => ({ target, mix: GET, call })));
  await vi.advanceTimersByTimeAsync(10_000_000);
  return (await running).map(({ median }) => median);
}

it('does not understate the rate of a store with a few slow responses', async () => {
  let calls = 0;
  const rounds = await roundsWith(() => (++calls % 20 === 0 ? 550 : 50));
  for (const { operationsPerS } of rounds) expect(operationsPerS).toBeGreaterThan((0.9 * 16) / 0.075);
});

it('does not wait for a store that hangs in each of many turns', async () => {
  for (const { seconds } of await roundsWith(() => 10_000)) expect(seconds).toBe(30);
});

it('compares the first store with the same load on other stores', async () => {
  const other = { ...side('b'), target: aTestTarget('other', async () => undefined) };
  const series = await runner.run([side('a'), other, { ...other, connections: 1 }]);
  expect(series.map(({ ratios }) => ratios?.map(({ to }) => to))).toEqual([['other, b'], [], []]);
});

it('keeps only the finished rounds when it is interrupted', async () => {
  let turns = 0;
  let kept: readonly string[] = [];
  const around = async (turn: () => Promise<void>): Promise<void> => {
    await turn();
    // The first turn of the second round.
    if (++turns !== 3) return;
    runner.keepFinishedRounds();
    kept = roundsKept();
  };
  await runner.run([{ ...side('a'), around }, side('b')]);
  expect(kept).toEqual(['a: 1', 'b: 1']);
});
