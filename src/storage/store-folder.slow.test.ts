import { spawnSync } from 'node:child_process';
import { cp, mkdtemp, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { bytes, checkpointed, dot, key, NO_COMMIT_TIMEOUT, p1, TestLogger } from '../../test/support/storage.ts';
import { loadHashes } from '../platform/system/hash.ts';
import { objectStateKey } from './state/state-format.ts';
import { openStoreFolder } from './store-folder.ts';

const { checksum32 } = await loadHashes();

async function newFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-store-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  return folder;
}

function openFolder(folder: string, clock = new ManualClock()) {
  const failed = (error: Error) => expect.unreachable(error.message);
  const options = { clock, checksum32, failed, logger: new TestLogger(), segmentBytes: 1 << 20 };
  return openStoreFolder({ folder, limits: NO_COMMIT_TIMEOUT, ...options });
}

/** Another process opens the folder, because LMDB prints its own complaints to stderr. */
function openElsewhere(folder: string) {
  const { status, stderr } = spawnSync(process.execPath, ['dist/src/main.js', 'recover', '--data', folder, '--yes']);
  return [status, stderr.toString()];
}

it('a data folder with a state file that lacks its last pages says so', async () => {
  const folder = await newFolder();
  const clock = new ManualClock();
  const store = await openFolder(folder, clock);
  for (let i = 0; i < 1000; i++) store.apply(p1, key(`k${i}`), Buffer.alloc(300), [dot(i + 1)]);
  await checkpointed(store, clock);
  await store.close();
  const path = join(folder, 'state', 'state.mdb');
  await truncate(path, (await stat(path)).size - 8 * 4096);
  expect(openElsewhere(folder)).toEqual([1, expect.stringMatching(/data folder .*: Stored data cannot be read/)]);
});

it('a data folder with a page that LMDB cannot edit after a crash is refused, with the way to refill it', async () => {
  const [folder, crashed] = [await newFolder(), await newFolder()];
  const first = await openFolder(folder);
  for (let i = 100; i < 900; i++) first.apply(p1, key(`account-${i}`), bytes('old'), []);
  await first.close();
  const store = await openFolder(folder);
  for (let i = 250; i < 550; i++) store.apply(p1, key(`account-${i}-new`), bytes('new'), []);
  await store.durable(store.lastSequence, 'flush');
  await cp(folder, crashed, { recursive: true, filter: (path) => !/(lock|new)$/.test(path) });
  await store.close();
  const path = join(crashed, 'state', 'state.mdb');
  const content = await readFile(path);
  const stored = objectStateKey(p1, key('account-400'));
  // In a page, the length of a key precedes it.
  for (let at = content.indexOf(stored); at >= 0; at = content.indexOf(stored, at + 1))
    content.writeUInt16LE(stored.length + 2048, at - 2);
  await writeFile(path, content);
  const refusal = /Stored data is damaged: .*MDB_.*start with an empty one/;
  expect(openElsewhere(crashed)).toEqual([1, expect.stringMatching(refusal)]);
});
