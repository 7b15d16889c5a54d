import { beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { sleep } from '../platform/contracts/ports.ts';
import { CheckpointPace } from './checkpoint.ts';

const ENTRY_MS = 0.01;

describe('the pace of a checkpoint', () => {
  let clock: ManualClock;
  let contents: { activeBytes: number };
  let pace: CheckpointPace;
  beforeEach(() => {
    clock = new ManualClock();
    contents = { activeBytes: 0 };
    pace = new CheckpointPace(clock, { checkpointBytes: 1000 }, contents, { entries: 1000, bytes: 1000 });
  });

  /** Encodes entries until it is time to yield to requests. Returns how long that took. */
  function slice(): number {
    const fromMs = clock.monotonicMs();
    do clock.advance(ENTRY_MS);
    while (!pace.shouldYield());
    return clock.monotonicMs() - fromMs;
  }

  async function yieldDuring(ms: number): Promise<void> {
    const left = pace.yieldDuring(sleep(clock, ms));
    clock.advance(ms);
    await left;
  }

  /** How long the checkpoint rests, after 2 ms of work. */
  async function rest(): Promise<number> {
    clock.advance(2);
    const fromMs = clock.monotonicMs();
    let isOver = false;
    const rested = pace.rest().then(() => {
      isOver = true;
    });
    for (await Promise.resolve(); !isOver; await new Promise((resolve) => setImmediate(resolve))) clock.advance(1);
    await rested;
    return Math.round(clock.monotonicMs() - fromMs);
  }

  it('gives it a slice of each turn that grows with what requests take, up to a limit', async () => {
    const slices = [slice()];
    for (const ms of [1, 12, 100]) {
      await yieldDuring(ms);
      slices.push(slice());
    }
    for (const [index, ms] of [1, 1, 3, 5].entries()) expect(Math.abs((slices[index] ?? 0) - ms)).toBeLessThan(0.4);
  });

  it('keeps its share of long turns once it is late', async () => {
    contents.activeBytes = 500;
    await yieldDuring(200);
    expect(slice()).toBeCloseTo(50, 0);
  });

  it('is late from the start with a backlog, even if throttled writers add nothing', async () => {
    pace = new CheckpointPace(clock, { checkpointBytes: 1000 }, contents, { entries: 1000, bytes: 3000 });
    expect([await rest(), pace.chunks]).toEqual([0, 16]);
  });

  it('lets it rest while it empties its memtable faster than the next one fills', async () => {
    for (let i = 0; i < 500; i++) pace.shouldYield();
    contents.activeBytes = 200;
    expect([pace.chunks, await rest()]).toEqual([1, 6]);
  });

  it('lets it do more at once, without a rest, the later it is', async () => {
    const chunks = [50, 250, 500, 5000].map((bytes) => {
      contents.activeBytes = bytes;
      return pace.chunks;
    });
    expect(chunks).toEqual([2, 8, 16, 16]);
    expect(await rest()).toBe(0);
  });
});
