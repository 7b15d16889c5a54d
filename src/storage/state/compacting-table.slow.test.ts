import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type FileStep, MemoryStateFiles } from '../../../test/support/memory-state-files.ts';
import { bytes, HeldOperations, text, turn } from '../../../test/support/storage.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { StateTable, StateWrite } from '../devices.ts';
import { CompactingTable, type CompactionPace } from './compacting-table.ts';
import { EVERYTHING } from './state-format.ts';

const LIMITS = { batchEntries: 1, batchBytes: 1000 };
const KEYS = [...'abcdefghijkl'];
const UNPACED: CompactionPace = { shouldYield: () => true, rest: async () => {}, check: async () => {} };

const put = (key: string, value?: string): StateWrite => ({ key: bytes(key), value: value ? bytes(value) : undefined });
const contentOf = (table: StateTable): Record<string, string> =>
  Object.fromEntries(Array.from(table.range(...EVERYTHING), ({ key, value }) => [text(key), text(value)]));
const FIRST = Object.fromEntries(KEYS.map((key) => [key, 'first']));

/** `settle` applies once the table is filled. */
async function filled(settle?: (step: FileStep) => Promise<void>) {
  let current: typeof settle;
  const files = new MemoryStateFiles(async (step) => current?.(step));
  const table = new CompactingTable(files.named, files.createCopy, LIMITS);
  await table.write(KEYS.map((key) => put(key, 'first')));
  current = settle;
  return { files, table };
}

const failingAt = (failing: FileStep, error = new Error('input/output error')) => {
  let hasFailed = false;
  return async (step: FileStep): Promise<void> => {
    if (step !== failing || hasFailed) return;
    hasFailed = true;
    throw error;
  };
};

describe('a crash at any step of a compaction', () => {
  const change = fc.tuple(fc.constantFrom('0', ...KEYS, 'cc', 'z'), fc.boolean());
  /** A write, or the index of the waiting operation that takes effect. */
  const step = fc.oneof(fc.array(change, { minLength: 1, maxLength: 5 }), fc.nat(2), fc.nat(2));

  it('leaves every write that has ended, whichever file has the name', async () => {
    const property = fc.asyncProperty(fc.array(step, { maxLength: 90, size: 'max' }), async (steps) => {
      const held = new HeldOperations();
      const { files, table } = await filled(() => held.settle('commit'));
      const compacted = table.compact({ ...UNPACED, rest: () => held.settle('write') });
      await turn();
      let written = FIRST;
      let writing: typeof written | undefined;
      const check = (): void => {
        for (const one of [table, files.named, files.durable])
          expect([written, writing]).toContainEqual(contentOf(one));
      };
      for (const [i, next] of steps.entries()) {
        if (typeof next === 'number') await held.release(next);
        else if (writing === undefined) {
          const changes = next.map(([key, isPut]) => [key, isPut ? `${i}` : ''] as const);
          const all = Object.entries({ ...written, ...Object.fromEntries(changes) });
          const after = Object.fromEntries(all.filter(([, value]) => value !== ''));
          const batch = changes.map(([key, value]) => put(key, value));
          writing = after;
          void table.write(batch).then(() => {
            [written, writing] = [after, undefined];
            for (const { key, value } of batch) for (const buffer of [key, value]) buffer?.fill(0);
          });
          await turn();
        }
        check();
      }
      const original = files.copy && files.named;
      while (held.waiting.length > 0) {
        await held.release();
        check();
      }
      await compacted;
      expect([writing, files.copy, original?.isClosed ?? true]).toEqual([undefined, undefined, true]);
    });
    await fc.assert(property, { numRuns: Number(process.env.QUORATE_RUNS ?? 100) });
  });
});

describe('a compaction', () => {
  it.each(['create', 'commit-copy', 'rename'] as const)('that fails at "%s" leaves a working table', async (step) => {
    const { files, table } = await filled(failingAt(step));
    const original = files.named;
    await expect(table.compact(UNPACED)).rejects.toThrow('input/output error');
    expect([files.named === original, files.copy]).toEqual([true, undefined]);
    await table.write([put('a', 'second')]);
    await table.compact(UNPACED);
    expect(files.durable).not.toBe(original);
    expect(contentOf(files.durable)).toEqual({ ...FIRST, a: 'second' });
  });

  it('whose rename may not be durable lets no further write succeed', async () => {
    const { files, table } = await filled(failingAt('sync-name'));
    await expect(table.compact(UNPACED)).rejects.toBeInstanceOf(FatalError);
    await expect(table.write([put('a', 'second')])).rejects.toBeInstanceOf(FatalError);
    for (const one of [table, files.named, files.durable]) expect(contentOf(one)).toEqual(FIRST);
  });

  it('gives way to a write that finds the disk full', async () => {
    const noSpace = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
    const { files, table } = await filled(failingAt('commit', noSpace));
    const rest = () => expect(table.write([put('a', 'second')])).rejects.toBe(noSpace);
    await expect(table.compact({ ...UNPACED, rest })).rejects.toBe(noSpace);
    expect([contentOf(table), files.copy]).toEqual([FIRST, undefined]);
  });

  it('does not fail a write that only the copy cannot take', async () => {
    const { table } = await filled(failingAt('commit-copy'));
    const rest = () => table.write([put('a', 'x'.repeat(LIMITS.batchBytes))]);
    await expect(table.compact({ ...UNPACED, rest })).rejects.toThrow('input/output error');
    expect(table.get(bytes('a'))).toHaveLength(LIMITS.batchBytes);
  });

  it('keeps a file in which a scan misses entries', async () => {
    const { files, table } = await filled();
    const original = files.named;
    Object.defineProperty(original, 'entries', { value: KEYS.length + 1 });
    await expect(table.compact(UNPACED)).rejects.toThrow('found 12 of its 13 entries');
    expect(files.named).toBe(original);
  });

  it('ends at a damaged key that would lead it in a circle', async () => {
    const { files, table } = await filled();
    files.named.range = function* () {
      yield { key: bytes('a'), value: bytes('again') };
    };
    await expect(table.compact(UNPACED)).rejects.toThrow('out of order');
  });

  it('counts the replaced file as free pages until it is gone', async () => {
    const reusable: number[] = [];
    const { table } = await filled(async (step) => void (step === 'free' && reusable.push(table.space().reusable)));
    const before = table.space();
    await table.compact(UNPACED);
    expect([reusable, table.space()]).toEqual([[before.bytes], before]);
  });
});
