import { beforeEach, describe, expect, it } from 'vitest';
import { actorOf } from '../core/causality/dot.ts';
import { createCommand, History } from '../core/cluster/cluster-builders.ts';
import { epoch, logIndex, memberNumber, nodeId, objectKey, type Partition, partition } from '../core/ids.ts';
import { MembershipView } from '../membership/membership-view.ts';
import { siblingHash } from '../replica/content-hash.ts';
import { Replica } from '../replica/replica.ts';
import { clientWrite, plainVersions } from '../replica/replica-builders.ts';
import { openTestStore, type TestStore, turn } from '../storage/storage-builders.ts';
import { loadHashes } from '../system/hash.ts';
import { CONTENT_MISMATCH, ContentScan } from './content-scan.ts';

const hashOf = siblingHash((await loadHashes()).checksum32);
const mine = actorOf(memberNumber(1), logIndex(5));
const p0 = partition(0);
const p1 = partition(1);
const p2 = partition(2);
const view = new MembershipView(new History(createCommand()).present);

let disk: TestStore;

const open = (): Replica =>
  new Replica({
    clock: disk.clock,
    ...{ self: nodeId('n1'), store: disk.store, limits: { siblings: 3, objectBytes: 1000, valueBytes: 1000 }, hashOf },
    currentView: () => view,
    ...plainVersions(),
    ownActor: () => mine,
    forgot: () => {},
  });
const scanOf = (replica: Replica): ContentScan => new ContentScan({ ...disk, replica, keys: 2 });
const write = (replica: Replica, at: Partition, name: string, value: string): void =>
  void replica.coordinate(clientWrite({ epoch: epoch(1), partition: at, key: objectKey('b', name) }, value), mine);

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
  return fresh.copy(at).contentHash();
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
    const replica = open();
    expect([p0, p1, p2].map((at) => replica.copy(at).contentHash())).toEqual([undefined, undefined, undefined]);
    await finish(scanOf(replica).run([p0, p1, p2]));
    const hashes = [p0, p1, p2].map((at) => replica.copy(at).contentHash());
    expect(new Set(hashes).size).toBe(3);
    expect(hashes[2]).toBe(0);
  });

  it('comes to the same while keys behind it and before it change', async () => {
    const replica = open();
    const work = scanOf(replica).run([p0]);
    await finish(work, (step) => {
      for (const name of ['a', 'bb', 'z']) write(replica, p0, name, `step ${step}`);
    });
    const fresh = open();
    await finish(scanOf(fresh).run([p0]));
    expect(replica.copy(p0).contentHash()).toBe(fresh.copy(p0).contentHash());
  });

  it('misses no key that is written when it has just found the last', async () => {
    const replica = open();
    const work = scanOf(replica).rehash(p2);
    write(replica, p2, 'first', 'written before anything else can run');
    await work;
    const fresh = open();
    await finish(scanOf(fresh).run([p2]));
    expect(replica.copy(p2).contentHash()).toBe(fresh.copy(p2).contentHash());
  });

  it('finds the keys that are stored with a context', async () => {
    const late = { actor: actorOf(memberNumber(2), logIndex(5)), counter: 3 };
    const container = { siblings: [], context: [{ actor: late.actor, runs: [3, 3] }] };
    const first = open();
    first.merge({ epoch: epoch(1), partition: p0, key: objectKey('b', 'a'), dots: [], container });
    const replica = open();
    await finish(scanOf(replica).run([p0]));
    expect([replica.unstrippedCount, replica.copy(p0).contentHash()]).toEqual([1, undefined]);
    disk.store.applyClock(p0, container.context);
    expect(replica.copy(p0).contentHash()).toEqual(expect.any(Number));
  });

  it('reports a partition that it cannot read, and goes on with the others', async () => {
    disk.store.apply(p0, objectKey('b', 'bad'), Uint8Array.of(9, 9, 9), []);
    const replica = open();
    const scan = scanOf(replica);
    await finish(scan.run([p0, p1]));
    expect([replica.copy(p0).contentHash(), replica.copy(p1).contentHash()]).toEqual([undefined, expect.any(Number)]);
    expect(disk.logger.lines).toContainEqual(
      expect.objectContaining({ level: 'error', fields: expect.objectContaining({ partition: p0 }) }),
    );
    const lines = disk.logger.lines.length;
    await finish(scan.run([p0, p1]));
    expect(disk.logger.lines.length).toBe(lines);
  });

  it('ends when the node stops, with nothing known', async () => {
    const replica = open();
    const scan = scanOf(replica);
    await finish(scan.run([p0]), () => scan.stop());
    expect(replica.copy(p0).contentHash()).toBeUndefined();
  });

  it('leaves the rest of a partition for the next time when it takes long, and counts what changes in between', async () => {
    const replica = open();
    const scan = scanOf(replica);
    // "a" and "b" have been passed, "c" has not.
    await oneStep(scan);
    expect(replica.copy(p0).contentHash()).toBeUndefined();
    for (const name of ['a', 'aa', 'c', 'd']) write(replica, p0, name, 'written between two rounds');
    await oneStep(scan);
    expect(replica.copy(p0).contentHash()).toBeUndefined();
    for (const name of ['aa', 'bb', 'z']) write(replica, p0, name, 'written later');
    await finish(scan.run([p0, p1]));
    expect(replica.copy(p0).contentHash()).toBe(await freshHash(p0));
    expect(replica.copy(p1).contentHash()).toEqual(expect.any(Number));
  });

  it('is the same when the whole partition was counted between two of its rounds', async () => {
    const replica = open();
    const scan = scanOf(replica);
    await oneStep(scan);
    await finish(scan.rehash(p0));
    const hash = replica.copy(p0).contentHash();
    expect(hash).toBe(await freshHash(p0));
    await finish(scan.run([p0, p1]));
    expect(replica.copy(p0).contentHash()).toBe(hash);
    expect(disk.logger.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('knows nothing in the end when what it has passed was damaged and is restored from others', async () => {
    const replica = open();
    const scan = scanOf(replica);
    await oneStep(scan);
    const a = objectKey('b', 'a');
    disk.store.apply(p0, a, Uint8Array.of(9, 9, 9), []);
    const dot = { actor: mine, counter: 1 };
    replica.copy(p0).restore(a, { siblings: [{ dot, version: Buffer.from('value 0') }], context: [] });
    await finish(scan.run([p0, p1]));
    expect(replica.copy(p0).contentHash()).toBeUndefined();
    await finish(scan.rehash(p0));
    expect(replica.copy(p0).contentHash()).toBe(await freshHash(p0));
  });

  it('begins again after a round in which a damaged record was found, and is restored since', async () => {
    const a = objectKey('b', 'a');
    disk.store.apply(p0, a, Uint8Array.of(9, 9, 9), []);
    const replica = open();
    const scan = scanOf(replica);
    await oneStep(scan);
    const dot = { actor: mine, counter: 1 };
    replica.copy(p0).restore(a, { siblings: [{ dot, version: Buffer.from('value 0') }], context: [] });
    await finish(scan.run([p0, p1]));
    expect([replica.copy(p0).isWhole, replica.copy(p0).contentHash()]).toEqual([true, await freshHash(p0)]);
  });

  it('begins again after a round in which the copy was dropped', async () => {
    const replica = open();
    const scan = scanOf(replica);
    await oneStep(scan);
    replica.giveUp(p0);
    await finish(scan.run([p0, p1]));
    expect(replica.copy(p0).contentHash()).toBe(await freshHash(p0));
  });

  it('comes to the same when a repair counts the partition at the same time', async () => {
    const replica = open();
    const scan = scanOf(replica);
    let counted: Promise<void> | undefined;
    await finish(scan.run([p0]), () => {
      counted ??= scan.rehash(p0);
    });
    await finish(counted ?? Promise.resolve());
    expect([replica.copy(p0).isWhole, replica.copy(p0).contentHash()]).toEqual([true, await freshHash(p0)]);
    expect(disk.logger.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('is not surprised by a copy that is dropped meanwhile', async () => {
    const replica = open();
    const scan = scanOf(replica);
    await finish(scan.run([p0]));
    await finish(scan.rehash(p0), (step) => {
      if (step > 0) return;
      replica.giveUp(p0);
      for (const { key } of disk.store.scan(p0, undefined, 10)) replica.copy(p0).discard(key);
    });
    expect(disk.logger.lines.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('counts a partition anew in rounds as well, while its hash is known', async () => {
    const replica = open();
    const scan = scanOf(replica);
    await finish(scan.run([p0]));
    disk.clock.advance(600_000);
    await oneStep(scan);
    write(replica, p0, 'a', 'changed between two rounds');
    expect(replica.copy(p0).contentHash()).toBe(await freshHash(p0));
    disk.store.apply(p0, objectKey('b', 'c'), undefined, []);
    await finish(scan.run([p0]));
    expect(replica.copy(p0).contentHash()).toBe(await freshHash(p0));
    expect(disk.logger.lines).toContainEqual(expect.objectContaining({ message: CONTENT_MISMATCH }));
  });
});
