/** Backups as folders on a real disk. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { encodeContainer } from '../../../src/core/causality/container.ts';
import { dotSetOf } from '../../../src/core/causality/dot-set.ts';
import { type Partition, partition } from '../../../src/core/ids.ts';
import { BackupReader } from '../../../src/features/backups/backup-reader.ts';
import { BackupTable, BackupVerifier } from '../../../src/features/backups/backup-table.ts';
import { foundBackup, restoreBackup } from '../../../src/features/backups/backup-transfer.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { systemClock } from '../../../src/platform/system/system-clock.ts';
import type { StateTable } from '../../../src/storage/devices.ts';
import { BACKUP } from '../../../src/storage/folder-format/identity.ts';
import { StateFileReader } from '../../../src/storage/state/pages/state-file-reader.ts';
import { makeStateFolders } from '../../../src/storage/state/state-folders.ts';
import { clockKey, clockValue, metaStateKey, objectStateKey } from '../../../src/storage/state/state-format.ts';
import { openStoreFolder } from '../../../src/storage/store-folder.ts';
import { atOnce, backupOf } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { dot, key, p1, TestLogger } from '../../support/storage.ts';

const { checksum32 } = await loadHashes();
const failed = (error: Error) => {
  throw error;
};
const openStore = (folder: string) =>
  openStoreFolder({ folder, clock: systemClock, logger: new TestLogger(), checksum32, failed });
const makeStateFolder = (path: string, write: (state: StateTable) => Promise<void>) =>
  makeStateFolders([path], (states) => Promise.all(states.map(write)));
const p0 = partition(0);
const objectOf = (place: Partition) => ({
  key: objectStateKey(place, key('k')),
  value: encodeContainer({ siblings: [{ dot: dot(1), version: Buffer.of() }], context: [] }),
});
let parent: string;
let folder: string;

beforeEach(() => {
  parent = mkdtempSync(join(tmpdir(), 'quorate-'));
  folder = join(parent, 'copy');
});
afterEach(() => rmSync(parent, { recursive: true, force: true }));

/** The entries of another table. */
async function fill(state: StateTable, source: StateFileReader): Promise<void> {
  const copy = new BackupTable(state, checksum32);
  for (const entries of new BackupReader(source, checksum32, 'the original').entries()) await copy.takeEntries(entries);
  await copy.flush();
}

describe('a folder that is made from a copy', () => {
  it('takes less room than the store that it was copied from, and opens as a store with the same content', async () => {
    const original = join(parent, 'original');
    const store = await openStore(original);
    const object = (i: number) =>
      encodeContainer({ siblings: [{ dot: dot(i + 1), version: Buffer.alloc(1000, i) }], context: [] });
    for (let i = 0; i < 4000; i++) store.apply(p1, key(`${i}`), object(i), [dot(i + 1)]);
    await store.close();
    const opened = await openStore(original);
    for (let i = 0; i < 4000; i++) if (i % 4 > 0) opened.apply(p1, key(`${i}`), undefined, []);
    await opened.close();
    const source = StateFileReader.open(join(original, 'state', 'state.mdb'));
    await makeStateFolder(folder, (state) => fill(state, source));
    source.close();
    const bytesOf = (of: string) => statSync(join(of, 'state', 'state.mdb')).size;
    expect(bytesOf(folder)).toBeLessThan(bytesOf(original) / 4);
    const copied = await openStore(folder);
    expect(copied.stats().objects).toBe(1000);
    expect(copied.read(p1, key('8'))).toEqual(object(8));
    expect(copied.causalClock(p1)).toEqual(dotSetOf(Array.from({ length: 4000 }, (_, i) => dot(i + 1))));
    expect(copied.vanished).toEqual([]);
    await copied.close();
  });

  it('is not there if the copy fails, and neither is what an earlier attempt left', async () => {
    const broken = makeStateFolder(folder, async () => {
      expect(readdirSync(folder).sort()).toEqual(['incomplete', 'lock']);
      throw new Error('broken');
    });
    await expect(broken).rejects.toThrow('broken');
    expect(existsSync(folder)).toBe(false);
    mkdirSync(join(folder, 'incomplete'), { recursive: true });
    writeFileSync(join(folder, 'incomplete', 'state.mdb'), 'half');
    await makeStateFolder(folder, async () => undefined);
    expect(readdirSync(folder)).toEqual(['state']);
  });

  it('may be a mount point', async () => {
    mkdirSync(join(folder, 'lost+found'), { recursive: true });
    await makeStateFolder(folder, async () => undefined);
    expect(readdirSync(folder).sort()).toEqual(['lost+found', 'state']);
  });

  it('may have the files of a file manager, and any other hidden file is named', async () => {
    mkdirSync(folder);
    for (const name of ['.DS_Store', '._state', '.notes']) writeFileSync(join(folder, name), '');
    await expect(makeStateFolder(folder, atOnce)).rejects.toThrow(/copy is not empty: .*, and found \.notes$/);
    rmSync(join(folder, '.notes'));
    await makeStateFolder(folder, atOnce);
    expect(readdirSync(folder).sort()).toEqual(['.DS_Store', '._state', 'state']);
  });

  it('is not replaced together with an unfinished folder of another attempt', async () => {
    await makeStateFolder(folder, async () => undefined);
    const other = join(parent, 'other');
    mkdirSync(other);
    writeFileSync(join(other, 'uncommitted'), '1 2\n');
    await expect(makeStateFolders([other, folder], atOnce)).rejects.toThrow(/copy is not empty/);
    expect([readdirSync(other), readdirSync(folder)]).toEqual([['uncommitted'], ['state']]);
  });

  it('stays in use if an earlier release has started a node on it while it was unfinished', async () => {
    await (await openStore(folder)).close();
    mkdirSync(join(folder, 'incomplete'));
    await (await openStore(folder)).close();
    await expect(makeStateFolder(folder, atOnce)).rejects.toThrow(/copy is not empty/);
  });

  it.each([
    ['notes'],
    ['incomplete'],
    ['incomplete/notes'],
    ['incomplete/state/state.mdb'],
    ['uncommitted/notes'],
    ['state/notes', 'incomplete/state.mdb'],
  ])('does not replace a folder with the file %s', async (...files) => {
    const paths = files.map((file) => join(folder, file));
    for (const path of paths) {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, 'mine');
    }
    const before = readdirSync(folder, { recursive: true });
    await expect(makeStateFolder(folder, async () => undefined)).rejects.toThrow(/copy is not empty: expected/);
    expect(readdirSync(folder, { recursive: true })).toEqual(before);
  });
});

describe('a backup that was damaged since', () => {
  it('is not restored', async () => {
    const cluster = new InProcessCluster({ nodes: 1, partitions: 1 });
    await cluster.start();
    const store = cluster.store('n1');
    for (let i = 0; i < 10; i++) {
      const siblings = [{ dot: dot(i + 1), version: Buffer.of() }];
      store.apply(p0, key(`${i}`), encodeContainer({ siblings, context: [] }), [dot(i + 1)]);
    }
    const backup = await backupOf(cluster, 'n1');
    const restore = () =>
      makeStateFolder(folder, (state) =>
        restoreBackup(BackupReader.ofTable(backup.state, checksum32), backup, state, checksum32, atOnce),
      );
    const at = objectStateKey(p0, key('7'));
    backup.state.spoil(at, Buffer.from('spoilt'));
    await expect(restore()).rejects.toThrow('the backup is damaged: a checksum does not match');
    backup.state.spoil(at, undefined);
    await expect(restore()).rejects.toThrow('the backup is damaged: it has 9 objects, expected 10');
    expect(existsSync(folder)).toBe(false);
    backup.state.spoil(metaStateKey(BACKUP), Buffer.from('spoilt'));
    expect(() => foundBackup(BackupReader.ofTable(backup.state, checksum32))).toThrow(
      /^the backup is damaged: .*record backup/,
    );
  });

  it('is noticed where a clock lacks a write of its objects', () => {
    const check = new BackupVerifier('the backup');
    check.take({ key: clockKey(p1), value: clockValue(dotSetOf([dot(2)])) });
    expect(() => check.take(objectOf(p1))).toThrow(/clock of partition 1 does not cover a stored write/);
  });
});

it('a copy that its node was dropping is left out: it has no clock any more', () => {
  const check = new BackupVerifier('the backup');
  expect([check.take({ key: clockKey(p1), value: clockValue([]) }), check.take(objectOf(p1))]).toEqual([true, false]);
  expect(check.objects).toBe(0);
});
