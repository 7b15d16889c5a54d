import { spawnSync } from 'node:child_process';
import { mkdtemp, rm, stat, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { checkpointed, dot, key, NO_COMMIT_TIMEOUT, p1, TestLogger } from '../../test/support/storage.ts';
import { loadHashes } from '../system/hash.ts';
import { openStoreFolder } from './store-folder.ts';

it('a data folder with a state file that lacks its last pages says so', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-store-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const { checksum32 } = await loadHashes();
  const clock = new ManualClock();
  const failed = (error: Error) => expect.unreachable(error.message);
  const options = { clock, checksum32, failed, logger: new TestLogger(), segmentBytes: 1 << 20 };
  const store = await openStoreFolder({ folder, limits: NO_COMMIT_TIMEOUT, ...options });
  for (let i = 0; i < 1000; i++) store.apply(p1, key(`k${i}`), Buffer.alloc(300), [dot(i + 1)]);
  await checkpointed(store, clock);
  await store.close();
  const path = join(folder, 'state', 'state.mdb');
  await truncate(path, (await stat(path)).size - 8 * 4096);
  // Another process opens it, because LMDB prints its own complaint to stderr.
  const { status, stderr } = spawnSync(process.execPath, ['dist/src/main.js', 'recover', '--data', folder, '--yes']);
  expect([status, stderr.toString()]).toEqual([1, expect.stringMatching(/data folder .*: Stored data cannot be read/)]);
});
