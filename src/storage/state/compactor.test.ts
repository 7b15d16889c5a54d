import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { MemoryStateFiles } from '../../../test/support/memory-state-files.ts';
import { TestLogger, turn } from '../../../test/support/storage.ts';
import { Pacer } from '../../platform/scheduling/pacer.ts';
import { CompactingTable } from './compacting-table.ts';
import { Compactor } from './compactor.ts';

const ENTRY_BYTES = 100;
const MINUTE_MS = 60_000;

/** A file that had 100 entries, of which `kept` are left. */
async function shrunkTo(kept: number, gainBytesMin = ENTRY_BYTES) {
  const files = new MemoryStateFiles();
  const table = new CompactingTable(files.named, files.createCopy, { batchEntries: 1, batchBytes: 1000 });
  const [clock, logger, disk] = [new ManualClock(), new TestLogger(), { free: 1e6 }];
  const compactor = new Compactor({
    table,
    clock,
    pacer: new Pacer(clock),
    logger,
    gainBytesMin,
    diskFreeBytes: async () => disk.free,
  });
  const keep = (count: number): Promise<void> =>
    table.write(
      Array.from({ length: 100 }, (_, i) => ({
        key: Buffer.of(i),
        value: i < count ? Buffer.alloc(ENTRY_BYTES - 1) : undefined,
      })),
    );
  const finish = async (running = compactor.run()): Promise<void> => {
    for (; compactor.isRunning; await turn()) clock.advance(0);
    await running;
  };
  await keep(100);
  await keep(kept);
  const warnings = () => logger.lines.filter(({ level }) => level === 'warn');
  return { files, table, clock, logger, disk, compactor, keep, finish, warnings };
}

describe('a compaction is due', () => {
  it('when more than half of the file is free, and that is enough', async () => {
    expect(await (await shrunkTo(50)).compactor.isDue()).toBe(false);
    expect(await (await shrunkTo(49)).compactor.isDue()).toBe(true);
    expect(await (await shrunkTo(10, 91 * ENTRY_BYTES)).compactor.isDue()).toBe(false);
  });

  it('only when the data has stopped shrinking', async () => {
    const { compactor, keep } = await shrunkTo(60);
    for (const kept of [60, 40, 20]) {
      await keep(kept);
      expect(await compactor.isDue()).toBe(false);
    }
    expect(await compactor.isDue()).toBe(true);
  });

  it('only if the copy leaves disk space, which is reported once', async () => {
    const { compactor, disk, warnings } = await shrunkTo(10);
    disk.free = 19 * ENTRY_BYTES;
    expect([await compactor.isDue(), await compactor.isDue()]).toEqual([false, false]);
    expect(warnings()).toMatchObject([{ fields: { neededBytes: 20 * ENTRY_BYTES } }]);
    disk.free = 20 * ENTRY_BYTES;
    expect(await compactor.isDue()).toBe(true);
  });

  it('again after a pause if the file has grown, but immediately if the deletes have continued', async () => {
    const { compactor, clock, keep, finish } = await shrunkTo(40);
    await finish();
    await keep(10);
    expect([await compactor.isDue(), await compactor.isDue()]).toContain(true);
    await finish();
    await keep(100);
    await keep(10);
    expect(await compactor.isDue()).toBe(false);
    clock.advance(MINUTE_MS);
    expect(await compactor.isDue()).toBe(true);
  });
});

describe('a compaction', () => {
  it('is logged and counted', async () => {
    const { compactor, logger, finish } = await shrunkTo(10);
    await finish();
    expect([compactor.completed, compactor.failures]).toEqual([1, 0]);
    const fields = { bytesBefore: 100 * ENTRY_BYTES, bytes: 10 * ENTRY_BYTES };
    expect(logger.lines.at(-1)).toMatchObject({ message: 'compacted the state file', fields });
  });

  it('is abandoned when the disk fills up, and retried ever later', async () => {
    const { compactor, files, clock, disk, finish, warnings } = await shrunkTo(40);
    for (const minutes of [2, 4]) {
      const running = compactor.run();
      await turn();
      expect(files.copy).toBeDefined();
      disk.free = 0;
      await finish(running);
      expect(files.copy).toBeUndefined();
      disk.free = 1e6;
      clock.advance(minutes * MINUTE_MS - 1);
      expect(await compactor.isDue()).toBe(false);
      clock.advance(1);
      expect(await compactor.isDue()).toBe(true);
    }
    expect([compactor.completed, compactor.failures, warnings().length]).toEqual([0, 2, 2]);
  });

  it('stops without waiting for its rest, and that is not a failure', async () => {
    const { compactor, files, clock } = await shrunkTo(40);
    const running = compactor.run();
    await turn();
    expect(files.copy).toBeDefined();
    await compactor.stop();
    await running;
    expect([files.copy, compactor.failures, clock.waiting]).toEqual([undefined, 0, 0]);
    expect(await compactor.isDue()).toBe(false);
  });
});
