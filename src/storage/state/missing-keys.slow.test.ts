import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { LmdbStateTable } from './lmdb-state-table.ts';

const anyWrite = fc.record({
  name: fc.nat(9).map(String),
  kind: fc.constantFrom('replace', 'replace', 'replace', 'replace', 'put', 'remove'),
});

it('a write to LMDB reports each replacement that misses its key, and none if no replacement does', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-missing-keys-'));
  const table = await LmdbStateTable.open(folder, true, 0);
  onTestFinished(() => table.close().then(() => rm(folder, { recursive: true })));
  const stored = new Set<string>();
  await fc.assert(
    fc.asyncProperty(fc.array(anyWrite, { minLength: 1, maxLength: 8 }), async (writes) => {
      const reported: number[] = [];
      const missed: number[] = [];
      const batch = writes.map(({ name, kind }, i) => {
        if (kind === 'replace' && !stored.has(name)) missed.push(i);
        if (kind === 'remove') stored.delete(name);
        else stored.add(name);
        const onMissing = kind === 'replace' ? () => void reported.push(i) : undefined;
        return { key: Buffer.from(name), value: kind === 'remove' ? undefined : Buffer.of(i), onMissing };
      });
      await table.write(batch);
      expect(reported).toEqual(missed.length === 0 ? [] : expect.arrayContaining(missed));
    }),
  );
});
