import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { StateWrite } from '../devices.ts';
import { addedPagesMax } from './lmdb-file.ts';
import { LmdbStateTable } from './lmdb-state-table.ts';

const entry = fc.record({
  key: fc.integer({ min: 0, max: 3000 }),
  /** Around the sizes at which a value gets another page, and any others. */
  bytes: fc.oneof(fc.integer({ min: 0, max: 6000 }), fc.constantFrom(2020, 2021, 4060, 4061, 8160, 100_000)),
  isRemoved: fc.boolean(),
});

it('a transaction adds no more to the file than there was room for ahead of it', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-growth-'));
  const table = await LmdbStateTable.open(folder, true, 64);
  try {
    await fc.assert(
      fc.asyncProperty(fc.array(entry, { minLength: 1, maxLength: 300 }), async (entries) => {
        const batch: StateWrite[] = entries.map(({ key, bytes, isRemoved }) => ({
          key: Buffer.from(`key ${key}`),
          value: isRemoved ? undefined : Buffer.alloc(bytes),
        }));
        const before = table.space().bytes;
        const pages = table.pages();
        const most = addedPagesMax(pages, batch) * pages.pageBytes;
        await table.write(batch);
        expect(table.space().bytes - before).toBeLessThanOrEqual(most);
      }),
      { numRuns: 60 },
    );
  } finally {
    await table.close();
    await rm(folder, { recursive: true });
  }
});
