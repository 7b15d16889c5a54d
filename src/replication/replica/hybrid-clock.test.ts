import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { openTestStore, type TestStore } from '../../../test/support/storage.ts';
import { vectorsFolder } from '../../../test/support/vectors.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt, timestampMs } from '../../core/causality/timestamp.ts';
import { nodeId } from '../../core/ids.ts';
import { HybridClock } from './hybrid-clock.ts';

let disk: TestStore;
let wallMs: number;
const open = () => new HybridClock(disk.store, () => wallMs);

beforeEach(async () => {
  disk = await openTestStore();
  wallMs = 1_000_000;
});

describe('a hybrid clock', () => {
  it('gives ever later stamps, close to the wall clock, also when that stands still or goes back', () => {
    const hlc = open();
    const given = [0, 0, -5000, 0].map((by) => {
      wallMs += by;
      return hlc.next(NO_TIMESTAMP);
    });
    expect(given).toEqual(given.toSorted((a, b) => a - b));
    expect(new Set(given).size).toBe(4);
    expect(timestampMs(given[3] ?? NO_TIMESTAMP)).toBe(1_000_000);
  });

  it('exceeds what it has heard and what a write covers (causal-timestamps)', () => {
    const hlc = open();
    hlc.observe(timestampAt(1_000_400));
    expect(hlc.next(NO_TIMESTAMP)).toBe(timestampAt(1_000_400) + 1);
    expect(hlc.next(timestampAt(1_000_700))).toBe(timestampAt(1_000_700) + 1);
  });

  it('is not carried away by a broken clock', () => {
    const hlc = open();
    hlc.observe(timestampAt(2_000_000));
    expect(hlc.next(NO_TIMESTAMP)).toBe(timestampAt(1_000_000));
  });

  it('is not carried away by a version that such a clock has left behind', () => {
    const hlc = open();
    expect(hlc.next(timestampAt(2_000_000))).toBe(timestampAt(2_000_000) + 1);
    expect(hlc.next(NO_TIMESTAMP)).toBe(timestampAt(1_000_000) + 1);
  });

  it('goes on with the others if all of them were ahead and are corrected', () => {
    const hlc = open();
    hlc.next(NO_TIMESTAMP);
    wallMs -= 60_000;
    hlc.observe(timestampAt(1_000_500));
    expect(hlc.next(NO_TIMESTAMP)).toBe(timestampAt(1_000_500) + 1);
  });

  it('gives no stamp again after a restart, though the wall clock has gone back (monotonic-timestamps)', () => {
    const hlc = open();
    const last = hlc.next(NO_TIMESTAMP);
    hlc.reserve(0);
    wallMs -= 60_000;
    expect(open().next(NO_TIMESTAMP)).toBeGreaterThan(last);
  });

  it('has a record written now and then only', () => {
    const hlc = open();
    const before = disk.store.lastSequence;
    for (let i = 0; i < 1000; i++) {
      if (i % 2 === 0) wallMs++;
      hlc.next(NO_TIMESTAMP);
      hlc.reserve(0);
    }
    expect(disk.store.lastSequence - before).toBeLessThanOrEqual(3);
  });
});

const folder = vectorsFolder();

interface ClockTable {
  readonly rows: readonly [
    physical: number,
    event: string,
    heard: readonly [number, number] | null,
    expected: number[],
  ][];
}

describe.skipIf(folder === undefined)("a hybrid clock against CockroachDB's table", { tags: 'vectors' }, () => {
  it('gives the same times', () => {
    const { clock_table: table } = JSON.parse(readFileSync(join(folder ?? '', 'hlc/hlc.json'), 'utf8')) as {
      clock_table: ClockTable;
    };
    const hlc = open();
    for (const [physical, event, heard, expected] of table.rows) {
      wallMs = physical;
      let timestamp = hlc.next(NO_TIMESTAMP);
      // In CockroachDB, a receive is an event both before and after the time of the message is adopted.
      if (event === 'RECV' && heard !== null) {
        hlc.observe((timestampAt(heard[0]) + heard[1]) as Timestamp);
        timestamp = hlc.next(NO_TIMESTAMP);
      }
      expect([timestampMs(timestamp), timestamp - timestampAt(timestampMs(timestamp))]).toEqual(expected);
    }
    expect(table.rows.length).toBeGreaterThan(5);
  });
});

it('follows timestamps that are far ahead once most members have reached them, not counting those that join', () => {
  const [self, a, b, newcomer] = [nodeId('self'), nodeId('a'), nodeId('b'), nodeId('newcomer')];
  const active = [self, a, b].map((id) => ({ id, state: 'active' as const }));
  const hlc = new HybridClock(
    disk.store,
    () => wallMs,
    () => [...active, { id: newcomer, state: 'joining' }],
  );
  const [ahead, further] = [timestampAt(wallMs + 60_000), timestampAt(wallMs + 120_000)];
  for (const peer of [a, newcomer]) hlc.observePeer(peer, further);
  expect(hlc.isAhead).toBe(false);
  hlc.observePeer(b, ahead);
  expect(hlc.last).toBe(ahead);
});
