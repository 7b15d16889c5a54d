import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { LogSegment } from '../devices.ts';
import { FileLogDevice } from './file-log-device.ts';

const PAGE = 4096;
/** No multiple of a page, like the segment of a very large change. */
const SEGMENT_BYTES = 40 * PAGE + 100;
const STALE = 0xff;

let folder: string;
let device: FileLogDevice;
let segment: LogSegment;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-log-'));
  device = await FileLogDevice.open(folder, SEGMENT_BYTES);
  segment = await device.create(1, SEGMENT_BYTES);
});
afterEach(async () => {
  await device.close();
  await rm(folder, { recursive: true });
});

const LOG = Buffer.from(Array.from({ length: SEGMENT_BYTES }, (_, i) => 1 + (i % 251)));
const append = (from: number, to: number): Promise<void> => segment.write(from, LOG.subarray(from, to));

/** Any byte that a write then takes from the file, or leaves to the system to read, shows as stale. */
const makeStale = (): Promise<void> => writeFile(segment.name, Buffer.alloc(SEGMENT_BYTES, STALE), { flag: 'r+' });

/** Expects that the pages of a write from `from` to `to` hold the log up to `logEnd`, then zeros. No others change. */
async function expectPages(from: number, to: number, logEnd = to): Promise<void> {
  const [start, end] = [from - (from % PAGE), Math.min(SEGMENT_BYTES, Math.ceil(to / PAGE) * PAGE)];
  const expected = Buffer.alloc(SEGMENT_BYTES, STALE).fill(0, start, end);
  LOG.copy(expected, start, start, logEnd);
  expect((await readFile(segment.name)).equals(expected), `the write from ${from} to ${to}`).toBe(true);
}

it.each([
  ['within a page', [10, 50, 51]],
  ['up to the ends of pages', [PAGE - 1, PAGE, 2 * PAGE, 2 * PAGE + 1]],
  ['across pages', [100, PAGE + 10, 4 * PAGE + 5, 4 * PAGE + 9]],
  ['that another thread writes', [100, 30 * PAGE + 7, 30 * PAGE + 20]],
  ['up to the end of the segment', [100, SEGMENT_BYTES - 50, SEGMENT_BYTES - 20, SEGMENT_BYTES]],
])('groups %s, and probes behind them, write whole pages from memory', async (_, ends) => {
  let from = 0;
  for (const to of ends) {
    await makeStale();
    await segment.write(from, new Uint8Array(1));
    await expectPages(from, from + 1, from);
    await makeStale();
    await append(from, to);
    await expectPages(from, to);
    from = to;
  }
});

it('a recycled segment repeats nothing of its earlier use', async () => {
  await segment.write(0, Buffer.alloc(500, STALE));
  await segment.renumber(2);
  await append(0, 10);
  await makeStale();
  await append(10, 20);
  await expectPages(10, 20);
});

it('a log that resumes within a page keeps what precedes it', async () => {
  await append(0, PAGE + 100);
  segment = await device.open(1);
  await append(PAGE + 100, PAGE + 200);
  expect(await segment.read(0, PAGE + 200)).toEqual(LOG.subarray(0, PAGE + 200));
});

it('a write after a renewal keeps the renewed content', async () => {
  await segment.write(0, Buffer.alloc(100, STALE));
  await segment.renew(LOG);
  await append(100, 200);
  expect(await segment.read(0, 200)).toEqual(LOG.subarray(0, 200));
});
