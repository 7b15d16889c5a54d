import { beforeEach, describe, expect, it } from 'vitest';
import { seededRandom } from '../../../test/support/rpc-ports.ts';
import { type LatencyModel, QuorumSimulation, type Run } from './quorum-simulation.ts';

/** Each function draws the latency of one message in ms. */
interface WarsLatencies {
  /** A write, to a replica. */
  readonly write: () => number;
  /** Its acknowledgement. */
  readonly ack: () => number;
  /** A read, to a replica. */
  readonly read: () => number;
  /** Its response. */
  readonly answer: () => number;
}

/**
 * The WARS model of the paper that {@link QuorumSimulation} cites, section 4.1: a read asks all owners and takes the
 * first answers, and every message has a latency of its own. Its published tables check the simulation. This store asks
 * fewer owners: see `store-model.ts`.
 */
class WarsModel implements LatencyModel {
  constructor(
    readonly n: number,
    private readonly latencies: WarsLatencies,
  ) {}

  /** Sorts the owners by response time: to ask all and use the first r responses is the same as to ask these r. */
  draw(run: Run): void {
    const { write, ack, read, answer } = this.latencies;
    run.hedgeMs = Number.POSITIVE_INFINITY;
    for (let i = 0; i < this.n; i++) {
      const visibleMs = write();
      const reachedMs = read();
      const repliedMs = reachedMs + answer();
      run.ackedMs[i] = visibleMs + ack();
      let place = i;
      for (; place > 0 && (run.repliedMs[place - 1] ?? 0) > repliedMs; place--) {
        for (const times of [run.visibleMs, run.reachedMs, run.repliedMs]) times.copyWithin(place, place - 1, place);
      }
      run.visibleMs[place] = visibleMs;
      run.reachedMs[place] = reachedMs;
      run.repliedMs[place] = repliedMs;
    }
  }
}

let chance = seededRandom(0);
beforeEach(() => {
  chance = seededRandom(2012);
});
const random = () => chance.next();

const exponential = (rate: number) => () => -Math.log(1 - random()) / rate;
const mixed = (share: number, least: number, shape: number, rate: number) => {
  const tail = exponential(rate);
  return () => (random() < share ? least * (1 - random()) ** (-1 / shape) : tail());
};
const latencies = (write: () => number, others: () => number): WarsLatencies => ({
  write,
  ack: others,
  read: others,
  answer: others,
});

function simulated(model: LatencyModel, runs: number): QuorumSimulation {
  const simulation = new QuorumSimulation(model, runs);
  while (simulation.proceed(runs));
  return simulation;
}

/**
 * The published figures of Bailis et al., "Probabilistically Bounded Staleness for Practical Partial Quorums" (VLDB
 * 2012), from the paper's own source: github.com/pbailis/pbs-vldb-historical-paper-material, writeup/ernst.tex.
 * Latencies in ms.
 */
describe('the simulation, beside the tables of the paper', () => {
  const lnkdSsd = mixed(0.9122, 0.235, 10, 1.66);
  const lnkdDisk = mixed(0.38, 1.05, 1.51, 0.183);
  /** Table "Distribution fits for production latency distributions". */
  const fits = {
    'LNKD-SSD': latencies(lnkdSsd, lnkdSsd),
    'LNKD-DISK': latencies(lnkdDisk, lnkdSsd),
    YMMR: latencies(mixed(0.939, 3, 3.35, 0.0028), mixed(0.982, 1.5, 3.8, 0.0217)),
  };
  /**
   * Table "t-visibility for p = .001, and 99.9 % read and write latency", n = 3. Each row: r, w, latency of reads, of
   * writes, and how long after a write 99.9 % of reads show it.
   */
  const published = {
    'LNKD-SSD': [
      [1, 1, 0.66, 0.66, 1.85],
      [1, 2, 0.66, 1.63, 1.79],
      [2, 1, 1.63, 0.65, 0],
      [2, 2, 1.62, 1.64, 0],
      [3, 1, 4.14, 0.65, 0],
      [1, 3, 0.65, 4.09, 0],
    ],
    'LNKD-DISK': [
      [1, 1, 0.66, 10.99, 45.5],
      [1, 2, 0.65, 20.97, 43.3],
      [2, 1, 1.63, 10.9, 13.6],
      [2, 2, 1.64, 20.96, 0],
      [3, 1, 4.12, 10.89, 0],
      [1, 3, 0.65, 112.65, 0],
    ],
    YMMR: [
      [1, 1, 5.58, 10.83, 1364],
      [1, 2, 5.61, 427.12, 1352],
      [2, 1, 32.6, 10.73, 202],
      [2, 2, 33.18, 428.11, 0],
      [3, 1, 219.27, 10.79, 0],
      [1, 3, 5.63, 1870.86, 0],
    ],
  } as const;

  const visibleAfter = (simulation: QuorumSimulation, ms: number) => 1 - simulation.readsAfter(1, 1, ms).stale;
  const expectShare = (share: number, publishedShare: number) =>
    expect(Math.abs(share - publishedShare)).toBeLessThan(0.02);

  for (const name of ['LNKD-SSD', 'LNKD-DISK', 'YMMR'] as const)
    it(`has the latencies and the staleness of ${name}`, () => {
      const simulation = simulated(new WarsModel(3, fits[name]), 40_000);
      for (const [r, w, readMs, writeMs, visibleMs] of published[name]) {
        const [reads = 0] = simulation.readMs(r, 0.999);
        const [writes = 0] = simulation.writeMs(w, 0.999);
        expect(Math.abs(reads / readMs - 1)).toBeLessThan(0.2);
        expect(Math.abs(writes / writeMs - 1)).toBeLessThan(0.2);
        expect(simulation.readsAfter(r, w, visibleMs).stale).toBeLessThan(0.002);
        if (visibleMs > 0) expect(simulation.readsAfter(r, w, visibleMs * 0.7).stale).toBeGreaterThan(0.001);
      }
    });

  /** Section "Observed t-visibility": how many reads show the write immediately, and 10 ms after it, with r = w = 1. */
  it.each([
    ['LNKD-SSD', 0.975, 1],
    ['LNKD-DISK', 0.439, 0.925],
    ['YMMR', 0.893, 0.939],
  ] as const)('shows as many writes at once as %s', (name, atOnce, after10Ms) => {
    const simulation = simulated(new WarsModel(3, fits[name]), 20_000);
    expectShare(visibleAfter(simulation, 0), atOnce);
    expectShare(visibleAfter(simulation, 10), after10Ms);
  });

  /** Section "Latency tail effects": mean latency of writes, with 1 ms for all others. */
  it.each([
    [0.25, 0.94, 1],
    [10, 0.41, 65],
  ])('has the staleness of exponential latencies with writes of %f ms', (meanMs, atOnce, visibleMs) => {
    const model = new WarsModel(3, latencies(exponential(1 / meanMs), exponential(1)));
    const simulation = simulated(model, 20_000);
    expectShare(visibleAfter(simulation, 0), atOnce);
    expectShare(visibleAfter(simulation, visibleMs), 0.999);
  });
});

describe('the simulation', () => {
  it('never has a stale read with r + w > n', () => {
    for (const n of [1, 3, 5]) {
      const simulation = simulated(new WarsModel(n, latencies(exponential(0.1), exponential(1))), 2000);
      for (let r = 1; r <= n; r++) expect(simulation.readsAfter(r, n + 1 - r, 0).stale).toBe(0);
    }
  });

  const fixed = (times: { readonly visible: number[]; readonly replied: number[]; readonly hedgeMs: number }) =>
    simulated(
      {
        n: times.visible.length,
        draw: (run) => {
          run.visibleMs.set(times.visible);
          run.ackedMs.set(times.visible);
          run.reachedMs.set(times.replied.map((ms) => ms / 2));
          run.repliedMs.set(times.replied);
          run.hedgeMs = times.hedgeMs;
        },
      },
      1,
    );

  it('asks one owner more after the hedging delay, and takes the first answers', () => {
    const slowFirst = { visible: [0, 20, 20], replied: [10, 2, 4] };
    const patient = fixed({ ...slowFirst, hedgeMs: 50 });
    const hasty = fixed({ ...slowFirst, hedgeMs: 3 });
    expect([1, 2, 3].map((r) => patient.readMs(r, 0.5)[0])).toEqual([10, 10, 10]);
    expect([1, 2, 3].map((r) => hasty.readMs(r, 0.5)[0])).toEqual([5, 7, 10]);
    // The hedge reaches the second owner 4 ms after the read began, and the write does so after 20 ms.
    expect([patient, hasty].map((one) => one.readsAfter(1, 1, 15).stale)).toEqual([0, 1]);
    expect(hasty.readsAfter(1, 1, 16).stale).toBe(0);
  });

  it('tells which reads find the write at too few owners', () => {
    const simulation = fixed({ visible: [0, 20, 40], replied: [0, 0, 0], hedgeMs: 50 });
    expect([0, 19, 20].map((ms) => simulation.readsAfter(2, 1, ms).writtenBack)).toEqual([1, 1, 0]);
    expect(simulation.readsAfter(1, 1, 0)).toEqual({ stale: 0, writtenBack: 0 });
  });
});
