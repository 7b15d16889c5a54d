import { beforeEach, describe, expect, it, vi } from 'vitest';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { clientWrite, plainVersions } from '../../../../test/support/replicas.ts';
import { openTestStore, type TestStore, turn } from '../../../../test/support/storage.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { epoch, logIndex, memberNumber, nodeId, objectKey, type Partition, partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { loadHashes } from '../../../platform/system/hash.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { siblingHash } from '../../replica/partition/content-hash.ts';
import { Replicas } from '../../replica/replicas.ts';
import { CONTENT_MISMATCH, ContentScan } from './content-scan.ts';

const hashOf = siblingHash((await loadHashes()).checksum32);
const mine = actorOf(memberNumber(1), logIndex(5));
const p0 = partition(0);
const p1 = partition(1);
const p2 = partition(2);
const view = new MembershipView(new History(createCommand()).present);

let disk: TestStore;

const open = (): Replicas =>
  new Replicas({
    clock: disk.clock,
    ...{ self: nodeId('n1'), store: disk.store, limits: { siblings: 3, objectBytes: 1000, valueBytes: 1000 }, hashOf },
    currentView: () => view,
    ...plainVersions(),
    ownActor: () => mine,
    onOwnWriteLost: () => {},
  });
const scanOf = (replicas: Replicas): ContentScan =>
  new ContentScan({ ...disk, replicas, keys: 2, currentView: () => undefined, servingState: { actor: undefined } });
const write = (replicas: Replicas, at: Partition, name: string, value: string): void =>
  void replicas.storeWrite(clientWrite({ epoch: epoch(1), partition: at, key: objectKey('b', name) }, value), mine);

/** Advances the clock until the work is done, and calls `meanwhile` after each step. */
async function finish(work: Promise<void>, meanwhile: (step: number) => void = () => undefined): Promise<void> {
  let isDone = false;
  void work.then(() => {
    isDone = true;
  });
  for (let step = 0; !isDone; step++) {
    await turn();
    meanwhile(step);
    disk.clock.advance(2);
  }
}

/** The hash of a new count of everything that is stored. */
async function freshHash(at: Partition): Promise<number | undefined> {
  const fresh = open();
  await finish(scanOf(fresh).rehash(at));
  return fresh.of(at).contentHash();
}

/** Its time is up after two keys. */
const oneStep = (scan: ContentScan): Promise<void> => finish(scan.run([p0, p1]), () => disk.clock.advance(1000));

beforeEach(async () => {
  disk = await openTestStore();
  const before = open();
  for (const [i, name] of ['a', 'b', 'c', 'd', 'e'].entries()) write(before, i < 3 ? p0 : p1, name, `value ${i}`);
});

describe('a scan of the contents', () => {
  it('makes the hashes of all partitions known, empty ones included', async () => {
    const replicas = open();
    expect([p0, p1, p2].map((at) => replicas.of(at).contentHash())).toEqual([undefined, undefined, undefined]);
    await finish(scanOf(replicas).run([p0, p1, p2]));
    const hashes = [p0, p1, p2].map((at) => replicas.of(at).contentHash());
    expect(new Set(hashes).size).toBe(3);
    expect(hashes[2]).toBe(0);
  });

  it('comes to the same while keys behind it and before it change', async () => {
    const replicas = open();
    const work = scanOf(replicas).run([p0]);
    await finish(work, (step) => {
      for (const name of ['a', 'bb', 'z']) write(replicas, p0, name, `step ${step}`);
    });
    const fresh = open();
    await finish(scanOf(fresh).run([p0]));
    expect(replicas.of(p0).contentHash()).toBe(fresh.of(p0).contentHash());
  });

  it('misses no key that is written when it has just found the last', async () => {
    const replicas = open();
    const work = scanOf(replicas).rehash(p2);
    write(replicas, p2, 'first', 'written before anything else can run');
    await work;
    const fresh = open();
    await finish(scanOf(fresh).run([p2]));
    expect(replicas.of(p2).contentHash()).toBe(fresh.of(p2).contentHash());
  });

  it('finds the keys that are stored with a context', async () => {
    const late = { actor: actorOf(memberNumber(2), logIndex(5)), counter: 3 };
    const container = { siblings: [], context: [{ actor: late.actor, runs: [3, 3] }] };
    const first = open();
    first.merge({ epoch: epoch(1), partition: p0, key: objectKey('b', 'a'), dots: [], container });
    const replicas = open();
    await finish(scanOf(replicas).run([p0]));
    expect([replicas.unstrippedCount, replicas.of(p0).contentHash()]).toEqual([1, undefined]);
    disk.store.applyClock(p0, container.context);
    expect(replicas.of(p0).contentHash()).toEqual(expect.any(Number));
  });

  it('reports a partition that it cannot read, and goes on with the others', async () => {
    disk.store.apply(p0, objectKey('b', 'bad'), Uint8Array.of(9, 9, 9), []);
    const replicas = open();
    const scan = scanOf(replicas);
    await finish(scan.run([p0, p1]));
    expect([replicas.of(p0).contentHash(), replicas.of(p1).contentHash()]).toEqual([undefined, expect.any(Number)]);
    expect(disk.logger.lines).toContainEqual(
      expect.objectContaining({ level: 'error', fields: expect.objectContaining({ partition: p0 }) }),
    );
    const lines = disk.logger.lines.length;
    await finish(scan.run([p0, p1]));
    expect(disk.logger.lines.length).toBe(lines);
  });

  it('tries again after read errors, less and less often, until it succeeds', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    const readErrors = vi.spyOn(disk.store, 'scan').mockImplementation(() => {
      throw new StoreError('storage-failed', 'Stored data cannot be read.');
    });
    const scansAfter = async (ms: number): Promise<number> => {
      disk.clock.advance(ms);
      readErrors.mockClear();
      await finish(scan.run([p0]));
      return readErrors.mock.calls.length;
    };
    const scans: number[] = [];
    for (const ms of [0, 4000, 1000, 9000, 1000]) scans.push(await scansAfter(ms));
    expect(scans).toEqual([1, 0, 1, 0, 1]);
    readErrors.mockReset();
    await scansAfter(20_000);
    expect(await scansAfter(40_000)).toBe(0);
    expect(replicas.of(p0).contentHash()).toEqual(expect.any(Number));
  });

  it('ends when the node stops, with nothing known', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    await finish(scan.run([p0]), () => scan.stop());
    expect(replicas.of(p0).contentHash()).toBeUndefined();
  });

  it('leaves the rest of a partition for the next time when it takes long, and counts what changes in between', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    // "a" and "b" have been passed, "c" has not.
    await oneStep(scan);
    expect(replicas.of(p0).contentHash()).toBeUndefined();
    for (const name of ['a', 'aa', 'c', 'd']) write(replicas, p0, name, 'written between two rounds');
    await oneStep(scan);
    expect(replicas.of(p0).contentHash()).toBeUndefined();
    for (const name of ['aa', 'bb', 'z']) write(replicas, p0, name, 'written later');
    await finish(scan.run([p0, p1]));
    expect(replicas.of(p0).contentHash()).toBe(await freshHash(p0));
    expect(replicas.of(p1).contentHash()).toEqual(expect.any(Number));
  });

  it('is the same when the whole partition was counted between two of its rounds', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    await oneStep(scan);
    await finish(scan.rehash(p0));
    const hash = replicas.of(p0).contentHash();
    expect(hash).toBe(await freshHash(p0));
    await finish(scan.run([p0, p1]));
    expect(replicas.of(p0).contentHash()).toBe(hash);
    expect(disk.logger.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('knows nothing in the end when what it has passed was damaged and is restored from others', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    await oneStep(scan);
    const a = objectKey('b', 'a');
    disk.store.apply(p0, a, Uint8Array.of(9, 9, 9), []);
    const dot = { actor: mine, counter: 1 };
    replicas.of(p0).scan.restore(a, { siblings: [{ dot, version: Buffer.from('value 0') }], context: [] });
    await finish(scan.run([p0, p1]));
    expect(replicas.of(p0).contentHash()).toBeUndefined();
    await finish(scan.rehash(p0));
    expect(replicas.of(p0).contentHash()).toBe(await freshHash(p0));
  });

  it('begins again after a round in which a damaged record was found, and is restored since', async () => {
    const a = objectKey('b', 'a');
    disk.store.apply(p0, a, Uint8Array.of(9, 9, 9), []);
    const replicas = open();
    const scan = scanOf(replicas);
    await oneStep(scan);
    const dot = { actor: mine, counter: 1 };
    replicas.of(p0).scan.restore(a, { siblings: [{ dot, version: Buffer.from('value 0') }], context: [] });
    await finish(scan.run([p0, p1]));
    expect([replicas.of(p0).scan.hasAllData, replicas.of(p0).contentHash()]).toEqual([true, await freshHash(p0)]);
  });

  it('begins again after a round in which the copy was dropped', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    await oneStep(scan);
    replicas.beginDrop(p0);
    await finish(scan.run([p0, p1]));
    expect(replicas.of(p0).contentHash()).toBe(await freshHash(p0));
  });

  it('comes to the same when a repair counts the partition at the same time', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    let counted: Promise<void> | undefined;
    await finish(scan.run([p0]), () => {
      counted ??= scan.rehash(p0);
    });
    await finish(counted ?? Promise.resolve());
    expect([replicas.of(p0).scan.hasAllData, replicas.of(p0).contentHash()]).toEqual([true, await freshHash(p0)]);
    expect(disk.logger.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('is not surprised by a copy that is dropped meanwhile', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    await finish(scan.run([p0]));
    await finish(scan.rehash(p0), (step) => {
      if (step > 0) return;
      replicas.beginDrop(p0);
      replicas.of(p0).discardNext(1000);
    });
    expect(disk.logger.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('counts a partition anew in rounds as well, while its hash is known', async () => {
    const replicas = open();
    const scan = scanOf(replicas);
    await finish(scan.run([p0]));
    disk.clock.advance(600_000);
    await oneStep(scan);
    write(replicas, p0, 'a', 'changed between two rounds');
    expect(replicas.of(p0).contentHash()).toBe(await freshHash(p0));
    disk.store.apply(p0, objectKey('b', 'c'), undefined, []);
    await finish(scan.run([p0]));
    expect(replicas.of(p0).contentHash()).toBe(await freshHash(p0));
    expect(disk.logger.lines).toContainEqual(expect.objectContaining({ message: CONTENT_MISMATCH }));
  });
});
