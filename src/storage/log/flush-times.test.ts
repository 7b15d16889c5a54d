import { beforeEach, describe, expect, it } from 'vitest';
import { NodeLife } from '../../../test/simulator/world/world.ts';
import { clockOf } from '../../../test/support/faulty-ports.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { MemoryLogDevice, MemoryStateTable } from '../../../test/support/memory-devices.ts';
import { bytes, key, openTestStore, p1, text, turn } from '../../../test/support/storage.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import { FlushTimes } from './flush-times.ts';

let clock: ManualClock;
let life: NodeLife;
let times: FlushTimes;

beforeEach(() => {
  clock = new ManualClock();
  life = new NodeLife();
  times = new FlushTimes(clockOf(clock, life));
});

function flush(ms: number): void {
  times.begin();
  clock.advance(ms);
  times.end(true);
}

it('is slow after three slow flushes in a row, until a fast one or a while without any', () => {
  const slowAfter = (ms: number): number => {
    flush(ms);
    return times.slowMs;
  };
  expect([300, 300, 2, 300, 300, 300, 2, 300, 300, 300].map(slowAfter)).toEqual([0, 0, 0, 0, 0, 300, 0, 0, 0, 300]);
  clock.advance(3000);
  expect([times.slowMs, times.recentMs, clock.waiting]).toEqual([0, 0, 0]);
});

it('shows the longest flush of the last second', () => {
  for (const ms of [2, 400, 3]) flush(ms);
  expect(times.recentMs).toBe(400);
  clock.advance(1000);
  flush(5);
  expect(times.recentMs).toBe(5);
});

it('does not count pauses of the process, even before a timer has noticed them', () => {
  for (let i = 0; i < 5; i++) {
    times.begin();
    life.pause();
    clock.advance(5000);
    expect(times.isStalled).toBe(false);
    times.end(true);
    life.resume();
    clock.advance(1);
  }
  expect(times.slowMs).toBe(0);
  expect(times.recentMs).toBeLessThanOrEqual(20);
});

describe('an idle store that probes its disk', () => {
  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 50) {
      clock.advance(50);
      await turn();
    }
  }

  it('notices that it is slow, and that it is fast again, and leaves the log intact', async () => {
    let flushMs = 0;
    const log = new MemoryLogDevice(1024, async (operation) => {
      if (operation === 'sync' && flushMs > 0) await sleep(clock, flushMs);
    });
    const state = new MemoryStateTable();
    const world = await openTestStore({ log, state, limits: { checkpointDelayMs: 600_000 }, probesDisk: true });
    const { store, failures } = world;
    clock = world.clock;
    const write = (name: string) => store.durable(store.apply(p1, key(name), bytes(name), []), 'flush');
    await write('before');
    flushMs = 300;
    await pass(10_000);
    expect([store.slowWritesMs, store.stats().flushMs]).toEqual([300, 300]);
    flushMs = 0;
    await pass(2000);
    expect([store.slowWritesMs, store.stats().flushMs]).toEqual([0, 0]);
    await write('after');
    await pass(6000);
    const next = await openTestStore({ log: log.afterPowerCut(() => 0), state: state.afterPowerCut() });
    expect(['before', 'after'].map((name) => text(next.store.read(p1, key(name))))).toEqual(['before', 'after']);
    expect(failures).toEqual([]);
  });
});
