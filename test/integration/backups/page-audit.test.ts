/** Backups of paged values. */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { objectKey, partition } from '../../../src/core/ids.ts';
import { BackupReader } from '../../../src/features/backups/backup-reader.ts';
import { foundBackup } from '../../../src/features/backups/backup-transfer.ts';
import { PageAudit } from '../../../src/features/backups/page-audit.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { messageKind } from '../../simulator/trace.ts';
import { backupOf, receiveBackup, restoreFolders, type TakenBackup } from '../../support/backups.ts';
import { CannedServer } from '../../support/canned-server.ts';
import { quorate } from '../../support/command-line.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { itemAt, itemsUpTo, LargeList } from '../../support/large-lists.ts';
import { MemoryStateTable } from '../../support/memory-devices.ts';

const ITEMS = 200;
const ONLY = partition(0);
let cluster: InProcessCluster;
let list: LargeList;

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 1 });
  await cluster.start();
  list = new LargeList(cluster);
  await list.createBucket();
});

const fill = () => list.send('n1', ['RPUSH', ...itemsUpTo(ITEMS)]);

/** The list in a new cluster, which is restored from these backups alone. */
async function restoredItems(backups: readonly TakenBackup[], partitions = 1): Promise<readonly string[]> {
  const drill = new InProcessCluster({ partitions, beside: cluster });
  await restoreFolders(drill, backups, partitions);
  await drill.start();
  await drill.until(
    () => drill.ids.every((id) => drill.node(id).membership.servingState.mayCoordinate),
    'all to serve',
  );
  await drill.pass(3000);
  return new LargeList(drill).items('n2');
}

/** Takes a backup, and calls `between` after each frame. */
async function backupWhile(id: string, between: () => Promise<unknown>): Promise<TakenBackup> {
  const { checksum32 } = await loadHashes();
  const frames = cluster.node(id).backups.begin().frames[Symbol.asyncIterator]();
  async function* paced(): AsyncGenerator<Uint8Array> {
    for (let next = await cluster.settle(frames.next()); !next.done; next = await cluster.settle(frames.next())) {
      yield next.value;
      await between();
    }
  }
  const state = new MemoryStateTable();
  await receiveBackup(paced(), state, checksum32);
  const found = foundBackup(BackupReader.ofTable(state, checksum32));
  if (found === undefined) throw new Error('the copy is no backup');
  return { state, ...found };
}

describe('a backup of a large collection', () => {
  it('is restored with more partitions', async () => {
    await fill();
    const backups = [await backupOf(cluster, 'n1'), await backupOf(cluster, 'n3')];
    expect(await restoredItems(backups, 16)).toEqual(itemsUpTo(ITEMS));
  });

  it('has one whole version, although pages are replaced and deleted meanwhile', async () => {
    await fill();
    let popped = 0;
    const rotate = async () => {
      const pushed = Array.from({ length: 30 }, (_, index) => itemAt(ITEMS + popped + index));
      await list.send('n1', ['LPOP', '30'], ['RPUSH', ...pushed]);
      popped += 30;
      await cluster.pass(2000);
    };
    for (let i = 0; i < 3; i++) await rotate();
    const before = list.pagesAt('n2');
    const backup = await backupWhile('n2', rotate);
    expect(list.pagesAt('n2')).not.toEqual(expect.arrayContaining(before));
    expect(backup.metadata.gaps).toEqual([]);
    const items = await restoredItems([backup]);
    const first = Number.parseInt(items[0] ?? '', 10);
    expect(first).toBeGreaterThanOrEqual(90);
    expect(items).toEqual(itemsUpTo(first + ITEMS).slice(first));
  });
});

describe('a backup of an owner that has a head without its pages', () => {
  beforeEach(async () => {
    cluster.loses = (from, to, message) => {
      const method = messageKind(message)?.method ?? '';
      return (
        (to === 'n3' && method === 'changePages') || (from === 'n3' && ['sync', 'missing', 'compare'].includes(method))
      );
    };
    await fill();
    await cluster.pass(100);
    expect(list.pagesAt('n3')).toEqual([]);
  });

  it('waits for the pages', async () => {
    let frames = 0;
    const backup = await backupWhile('n3', async () => {
      if (++frames === 5) cluster.loses = () => false;
    });
    expect(backup.metadata.gaps).toEqual([]);
    expect(await restoredItems([backup])).toEqual(itemsUpTo(ITEMS));
  });

  it('is kept by `quorate backup` if they do not come, with an exit code of its own', async () => {
    const body = await cluster.settle(buffer(cluster.node('n3').backups.begin().frames));
    const starting = {
      status: 503,
      headers: { 'content-type': 'application/problem+json' },
      body: JSON.stringify({ status: 503, code: 'not-ready', detail: 'starting' }),
    };
    const node = await CannedServer.start(({ target }) => (target === '/v1/backup' ? { status: 200, body } : starting));
    const folder = await mkdtemp(join(tmpdir(), 'quorate-pages-'));
    onTestFinished(() => node.stop().then(() => rm(folder, { recursive: true })));
    const stderr = expect.stringContaining('"queue" in bucket lists is incomplete');
    expect(await quorate(['backup', folder, '--url', node.address])).toMatchObject({ code: 9, stderr });
    expect(await readdir(folder)).toEqual(['state']);
  });

  it('names the key if they do not come, and is completed by the backup of another owner', async () => {
    const backup = await backupOf(cluster, 'n3');
    expect(backup.metadata.gaps).toEqual([expect.stringContaining('"queue" in bucket lists is incomplete')]);
    expect(await restoredItems([backup, await backupOf(cluster, 'n2')])).toEqual(itemsUpTo(ITEMS));
  });
});

describe('an audit of pages', () => {
  it('works in steps, notices each page that goes after it was checked, and rereads only the path to it', async () => {
    await fill();
    const [store, key] = [cluster.store('n1'), objectKey(list.bucket, list.key)];
    const pages = list.pagesAt('n1');
    const audit = new PageAudit(store, ONLY);
    store.watch(ONLY, (changed) => audit.onChanged(changed));
    const stepsToFinish = (): number => {
      let steps = 0;
      for (; !audit.isFinished; steps++) audit.advance(1);
      return steps;
    };
    audit.onCopied(key, store.read(ONLY, key));
    expect(stepsToFinish()).toBeGreaterThan(ITEMS / 5);
    for (const [index, page] of pages.entries()) {
      const object = Uint8Array.from(store.read(ONLY, page) ?? []);
      store.apply(ONLY, page, undefined, []);
      stepsToFinish();
      expect([...audit.incomplete]).toEqual([key]);
      store.apply(ONLY, page, object, []);
      expect(stepsToFinish()).toBeLessThan(index === 0 ? pages.length : 3);
      expect([...audit.incomplete]).toEqual([]);
    }
  });
});
