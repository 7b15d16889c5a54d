import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { vectorsFolder } from '../../test/vectors.ts';
import { NO_STAMP, type Stamp, stampAt, stampMs } from '../core/causality/stamp.ts';
import { openTestStore, type TestStore } from '../storage/storage-builders.ts';
import { Stamps } from './stamps.ts';

let disk: TestStore;
let wallMs: number;
const open = () => new Stamps(disk.store, () => wallMs);

beforeEach(async () => {
  disk = await openTestStore();
  wallMs = 1_000_000;
});

describe('a hybrid clock', () => {
  it('gives ever later stamps, close to the wall clock, also when that stands still or goes back', () => {
    const stamps = open();
    const given = [0, 0, -5000, 0].map((by) => {
      wallMs += by;
      return stamps.next(NO_STAMP);
    });
    expect(given).toEqual(given.toSorted((a, b) => a - b));
    expect(new Set(given).size).toBe(4);
    expect(stampMs(given[3] ?? NO_STAMP)).toBe(1_000_000);
  });

  it('exceeds what it has heard and what a write covers (C11)', () => {
    const stamps = open();
    stamps.heard(stampAt(1_000_400));
    expect(stamps.next(NO_STAMP)).toBe(stampAt(1_000_400) + 1);
    expect(stamps.next(stampAt(1_000_700))).toBe(stampAt(1_000_700) + 1);
  });

  it('is not carried away by a broken clock', () => {
    const stamps = open();
    stamps.heard(stampAt(2_000_000));
    expect(stamps.next(NO_STAMP)).toBe(stampAt(1_000_000));
  });

  it('is not carried away by a version that such a clock has left behind', () => {
    const stamps = open();
    expect(stamps.next(stampAt(2_000_000))).toBe(stampAt(2_000_000) + 1);
    expect(stamps.next(NO_STAMP)).toBe(stampAt(1_000_000) + 1);
  });

  it('goes on with the others if all of them were ahead and are corrected', () => {
    const stamps = open();
    stamps.next(NO_STAMP);
    wallMs -= 60_000;
    stamps.heard(stampAt(1_000_500));
    expect(stamps.next(NO_STAMP)).toBe(stampAt(1_000_500) + 1);
  });

  it('gives no stamp again after a restart, though the wall clock has gone back (H6)', () => {
    const stamps = open();
    const last = stamps.next(NO_STAMP);
    stamps.reserve(0);
    wallMs -= 60_000;
    expect(open().next(NO_STAMP)).toBeGreaterThan(last);
  });

  it('has a record written now and then only', () => {
    const stamps = open();
    const before = disk.store.lastSequence;
    for (let i = 0; i < 1000; i++) {
      if (i % 2 === 0) wallMs++;
      stamps.next(NO_STAMP);
      stamps.reserve(0);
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
    const stamps = open();
    for (const [physical, event, heard, expected] of table.rows) {
      wallMs = physical;
      let stamp = stamps.next(NO_STAMP);
      // In CockroachDB, a receive is an event both before and after the time of the message is adopted.
      if (event === 'RECV' && heard !== null) {
        stamps.heard((stampAt(heard[0]) + heard[1]) as Stamp);
        stamp = stamps.next(NO_STAMP);
      }
      expect([stampMs(stamp), stamp - stampAt(stampMs(stamp))]).toEqual(expected);
    }
    expect(table.rows.length).toBeGreaterThan(5);
  });
});
