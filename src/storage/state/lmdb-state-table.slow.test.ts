import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

/** Skips the preallocation, so that LMDB's own write meets the limit on the size of files. */
const PROGRAM = `
  import { LmdbStateTable } from './dist/src/storage/state/lmdb-state-table.js';
  const table = await LmdbStateTable.open(process.argv[1], true, 100);
  table.preallocate = async () => {};
  const isLast = process.argv[2] === 'appended';
  const batch = Array.from({ length: 50 }, (_, i) => ({ key: Buffer.of(9, i), value: Buffer.alloc(100_000), isLast }));
  await table.write(batch).catch(() => console.log('rejected'));`;

it.runIf(process.platform === 'linux').each(['inserted', 'appended'])(
  'a failed commit of %s values rejects, and does not end the process',
  (kind) => {
    const folder = mkdtempSync(join(tmpdir(), 'quorate-table-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const node = [process.execPath, '--input-type=module', '-e', PROGRAM, folder, kind];
    const { status, stdout, stderr } = spawnSync('bash', ['-c', 'ulimit -f 2000; exec "$0" "$@"', ...node], {
      encoding: 'utf8',
      timeout: 60_000,
    });
    expect({ status, stdout }, stderr).toEqual({ status: 0, stdout: 'rejected\n' });
  },
);
