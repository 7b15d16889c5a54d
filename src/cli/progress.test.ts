import { describe, expect, it } from 'vitest';
import type { Transfer } from '../admin/api.ts';
import { nodeId, partition } from '../core/ids.ts';
import { readableSize } from '../core/text/readable-size.ts';
import { progressBar, progressLines, progressText, readableCount } from './progress.ts';

const MIB = 1024 ** 2;
const replica = (more: Partial<Transfer>): Transfer => ({
  ...{ partition: partition(0), from: null, to: nodeId('n4'), bytes: 100 * MIB, doneBytes: 0, bytesPerSecond: 0 },
  ...{ waitsFor: null, ...more },
});

it('progress is a part, an amount, a rate and the time that is left', () => {
  const text = (done: number, total: number, perSecond: number, withBar = false) =>
    progressText({ done, total, perSecond }, withBar, readableCount);
  expect(text(1500, 6000, 500.4)).toBe('25%, 1,500 of 6,000, 500/s, 9 s left');
  expect(text(1500, 6000, 0, true)).toBe('[######..................] 25%, 1,500 of 6,000');
  expect(text(0, 0, 0)).toBe('0%, 0 of 0');
});

describe('the progress of transfers', () => {
  it('is one line for each member that fetches copies', () => {
    const replicas = [
      replica({ doneBytes: 100 * MIB }),
      replica({ doneBytes: 50 * MIB, bytesPerSecond: 5 * MIB }),
      replica({ to: nodeId('n5'), doneBytes: 25 * MIB }),
    ];
    expect(progressLines(replicas, false)).toEqual([
      'n4 fetches 2 partitions: 75%, 150MiB of 200MiB, 5.0MiB/s, 10 s left',
      'n5 fetches 1 partition: 25%, 25MiB of 100MiB',
    ]);
    expect(progressLines(replicas, true)[0]).toContain(': [##################......] 75%, ');
  });

  it('says what they wait for, and who gives up a copy', () => {
    const replicas = [
      replica({ waitsFor: 'other transfers to finish' }),
      replica({ waitsFor: 'other transfers to finish' }),
      replica({ bytes: null, waitsFor: 'n1, which is down' }),
      replica({ from: nodeId('n1'), to: null, bytes: 0 }),
    ];
    expect(progressLines(replicas, false)).toEqual([
      'n4 fetches 3 partitions: 0%, 0B of 200MiB',
      '  2 wait for other transfers to finish',
      '  1 waits for n1, which is down',
      'n1 gives up 1 partition',
    ]);
  });

  it('has no figures for partitions without content', () => {
    expect(progressLines([replica({ bytes: 0 })], true)).toEqual(['n4 fetches 1 partition']);
  });

  it('is nothing where nothing moves', () => {
    expect(progressLines([], true)).toEqual([]);
  });
});

it('figures are rounded for people', () => {
  expect([0, 900, 1024, 35.4 * MIB, 1.25 * 1024 ** 3].map(readableSize)).toEqual([
    '0B',
    '900B',
    '1.0KiB',
    '35MiB',
    '1.3GiB',
  ]);
  expect([0, 0.5, 1].map((part) => progressBar(part).replaceAll('.', ''))).toEqual([
    '[]',
    `[${'#'.repeat(12)}]`,
    `[${'#'.repeat(24)}]`,
  ]);
});
