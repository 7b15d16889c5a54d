import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { seededRandom } from '../../../test/support/rpc-ports.ts';
import { Hedging, WARM_CALLS } from './hedging.ts';

const URLS = ['a', 'b', 'c'];
/** 400 reads a second. */
const EVERY_MS = 2.5;

/** How long a node takes for a read that it gets at this time. */
type Latency = (url: string, nowMs: number) => number;

/** A client in virtual time, which follows the policy. */
class Reader {
  readonly clock = new ManualClock();
  readonly hedging = new Hedging(this.clock);

  /** Reads in an open loop. Returns the latencies, the number of hedges, and how many reads went to `a` first. */
  run(seconds: number, latency: Latency) {
    const counts = { reads: (seconds * 1000) / EVERY_MS, hedges: 0, toFirst: 0, tookMs: [] as number[] };
    for (let i = 0; i < counts.reads; i++) {
      const [first = '', second = ''] = this.hedging.fastestFirst(URLS);
      const beganMs = this.clock.monotonicMs();
      let isDone = false;
      const done = (): void => {
        if (isDone) return;
        isDone = true;
        counts.tookMs.push(this.clock.monotonicMs() - beganMs);
        this.hedging.record('read', this.clock.monotonicMs() - beganMs);
      };
      if (first === 'a') counts.toFirst++;
      this.ask(first, latency, done);
      this.clock.after(this.hedging.delayMs('read') ?? Number.POSITIVE_INFINITY, () => {
        if (isDone || !this.hedging.spend()) return;
        counts.hedges++;
        this.ask(second, latency, done);
      });
      this.clock.advance(EVERY_MS);
    }
    return counts;
  }

  /** Gives up after a second, as the client does with a response that it no longer needs. */
  private ask(url: string, latency: Latency, done: () => void): void {
    const end = this.hedging.time('read', url);
    const ms = latency(url, this.clock.monotonicMs());
    this.clock.after(Math.min(ms, 1000), () => {
      end(ms <= 1000);
      if (ms <= 1000) done();
    });
  }
}

const calm: Latency = () => 2;

function warmReader(): Reader {
  const reader = new Reader();
  reader.run(2, calm);
  return reader;
}

describe('when the first node goes bad', () => {
  it.each<readonly [string, (nowMs: number) => number]>([
    ['frozen', () => Number.POSITIVE_INFINITY],
    ['stuttering', (nowMs) => 2 + Math.max(0, 200 - (nowMs % 400))],
    ['behind a slow link', () => 200],
    ['starved', (nowMs) => 20 + (nowMs % 60)],
  ])('%s: reads hardly notice, and few are hedged', (_name, bad) => {
    const { reads, hedges, tookMs } = warmReader().run(8, (url, nowMs) => (url === 'a' ? bad(nowMs) : 2));
    expect(tookMs.length).toBeGreaterThan(reads - 10);
    expect(Math.max(...tookMs)).toBeLessThan(25);
    expect(hedges).toBeLessThan(0.03 * reads);
  });

  it('it gets its reads back gradually once it is well', () => {
    const reader = warmReader();
    reader.run(4, (url) => (url === 'a' ? 200 : 2));
    const shares = Array.from({ length: 8 }, () => reader.run(1, calm).toFirst / 400);
    expect(shares).toEqual(shares.toSorted());
    expect(shares[0]).toBeLessThan(0.5);
    expect(shares.filter((share) => share > 0.1 && share < 0.9).length).toBeGreaterThan(0);
    expect(shares.at(-1)).toBe(1);
  });
});

describe('hedges', () => {
  it.each([1, 8, 80])('are rare if reads take about %d ms, with a long tail', (ms) => {
    const random = seededRandom(1);
    const latency = (): number => ms * (0.5 - Math.log(1 - random.next()));
    const reader = new Reader();
    reader.run(2, latency);
    const { reads, hedges } = reader.run(20, latency);
    expect(hedges).toBeLessThan(0.03 * reads);
  });

  it('end soon when all nodes become slow, and none of these is avoided for long', () => {
    const reader = warmReader();
    reader.run(5, () => 100);
    expect(reader.run(2, () => 100)).toMatchObject({ toFirst: 800 });
    expect(reader.hedging.delayMs('read')).toBe(100);
  });

  it('stay within their budget when every read is late', () => {
    const hedging = new Hedging();
    const spent = (calls: number): number =>
      Array.from({ length: calls }, () => {
        hedging.record('read', 1);
        return hedging.spend();
      }).filter(Boolean).length;
    spent(1000);
    expect(spent(1000)).toBeCloseTo(25, -1);
  });

  it('wait for the usual latency of their own kind', () => {
    const { hedging } = warmReader();
    for (let i = 0; i < WARM_CALLS; i++) {
      expect(hedging.delayMs('listing')).toBeUndefined();
      hedging.record('listing', 300);
    }
    expect([hedging.delayMs('read'), hedging.delayMs('listing')]).toEqual([10, 300]);
  });
});
