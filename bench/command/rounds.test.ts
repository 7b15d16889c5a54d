import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Recorder } from '../load/recorder.ts';
import { aSample } from '../report/report-builders.ts';
import { deviationsOf, medianSample, orderOf, summaryOf } from './rounds.ts';

const counts = fc.integer({ min: 1, max: 12 });

/** The rounds after which the square is complete. */
const roundsOf = (count: number): readonly (readonly number[])[] =>
  Array.from({ length: count % 2 === 0 ? count : 2 * count }, (_, round) => orderOf(count, round));

function timesEach<T>(items: readonly T[]): readonly number[] {
  const times = new Map<T, number>();
  for (const item of items) times.set(item, (times.get(item) ?? 0) + 1);
  return [...times.values()];
}

describe('the order of measurements', () => {
  it('has each of them once in every round', () => {
    fc.assert(
      fc.property(counts, fc.nat(50), (count, round) => {
        expect([...orderOf(count, round)].sort((a, b) => a - b)).toEqual(Array.from({ length: count }, (_, i) => i));
      }),
    );
  });

  it('has each of them at each place equally often', () => {
    fc.assert(
      fc.property(counts, (count) => {
        const rounds = roundsOf(count);
        for (let place = 0; place < count; place++) {
          const times = timesEach(rounds.map((order) => order[place]));
          expect(times).toEqual(Array.from({ length: count }, () => rounds.length / count));
        }
      }),
    );
  });

  it('has each of them right after each other one equally often', () => {
    fc.assert(
      fc.property(counts, (count) => {
        const rounds = roundsOf(count);
        const pairs = rounds.flatMap((order) => order.slice(1).map((one, i) => `${order[i]} ${one}`));
        expect(timesEach(pairs)).toEqual(Array.from({ length: count * (count - 1) }, () => rounds.length / count));
      }),
    );
  });
});

/** A round of one second, with a read for each of the latencies. */
async function roundOf(latenciesMs: readonly number[]): Promise<Recorder> {
  const times = [0, 1000];
  const recorder = new Recorder(1, () => times.shift() ?? 0);
  await recorder.turn(async () => {
    for (const ms of latenciesMs) recorder.succeeded(ms, 'read');
  });
  return recorder;
}

describe('several rounds', () => {
  it('have medians, and the spread of the rate', async () => {
    const latencies = [[0.9], [0.1, 0.1, 0.1, 2], [0.5, 0.5, 0.5]];
    expect(summaryOf(await Promise.all(latencies.map(roundOf)))).toMatchObject({
      median: { operationsPerS: 3, p50Ms: 0.5, reads: { p50Ms: 0.5 }, maxMs: 2, serverCpuUs: undefined },
      spread: { minPerS: 1, maxPerS: 4 },
    });
  });

  it('add their errors up, and have the median processor time', () => {
    const samples = [10, 90, 20].map((serverCpuUs) => aSample({ serverCpuUs, errors: { '503': 2 } }));
    expect(medianSample(samples)).toMatchObject({ errors: { '503': 6 }, serverCpuUs: 20 });
  });

  it('disagree where one side changes, but not where the machine slows all of them', () => {
    const slowed = [1, 2, 4].map((rate) => [rate, rate / 2, rate]);
    expect(deviationsOf([...slowed, [8, 4, 2]])).toEqual([0, 0, 0, 0.75]);
    expect(deviationsOf([[4, 2, 4]])).toEqual([0.5]);
    expect(deviationsOf([[4], [2]])).toEqual([undefined, undefined]);
  });
});
