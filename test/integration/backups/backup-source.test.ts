import { beforeEach, describe, expect, it } from 'vitest';
import { encodeContainer } from '../../../src/core/causality/container.ts';
import { actorOf, type Dot } from '../../../src/core/causality/dot.ts';
import { type DotSet, lastCounter } from '../../../src/core/causality/dot-set.ts';
import { logIndex, memberNumber, type ObjectKey, objectKey, type Partition, partition } from '../../../src/core/ids.ts';
import { BackupReader } from '../../../src/features/backups/backup-reader.ts';
import { endOf, framesIn } from '../../../src/features/backups/backup-stream.ts';
import { BackupTable, BackupVerifier } from '../../../src/features/backups/backup-table.ts';
import type { StoredObject } from '../../../src/platform/contracts/ports.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { EVERYTHING, parseStateKey } from '../../../src/storage/state/state-format.ts';
import { backupOf, receiveBackup } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { MemoryStateTable } from '../../support/memory-devices.ts';
import { errorOf, put } from '../../support/requests.ts';

const PARTITIONS = 4;
const actor = actorOf(memberNumber(1), logIndex(1_000_000));
let cluster: InProcessCluster;
const store = () => cluster.store('n1');

/** A seeded pseudorandom number generator (mulberry32). */
function seeded(seed: number): (limit: number) => number {
  let state = seed;
  return (limit) => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) % limit;
  };
}

/** Puts or removes an object, with its dot, in one change. */
function change(partitionId: Partition, key: ObjectKey, bytes: number | undefined): void {
  const dot: Dot = { actor, counter: lastCounter(store().causalClock(partitionId), actor) + 1 };
  const siblings = bytes === undefined ? [] : [{ dot, version: Buffer.alloc(bytes, dot.counter) }];
  store().apply(partitionId, key, bytes === undefined ? undefined : encodeContainer({ siblings, context: [] }), [dot]);
}

interface Moment {
  readonly objects: readonly StoredObject[];
  readonly causalClock: DotSet;
}

const objectRecord = (partitionId: Partition): Moment => ({
  objects: store().scan(partitionId, undefined, Number.POSITIVE_INFINITY),
  causalClock: store().causalClock(partitionId),
});

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 1, partitions: PARTITIONS });
  await cluster.start();
});

describe('a copy of a store that is written to', () => {
  it.each([1, 2, 3, 4, 5])('has each partition as it was when its clock was sent (seed %i)', async (seed) => {
    const { checksum32 } = await loadHashes();
    const random = seeded(seed);
    const anyChange = () => {
      const key = objectKey('b', `key ${random(3000)}`);
      change(partition(random(PARTITIONS)), key, random(3) === 0 ? undefined : random(2000));
    };
    for (let i = 0; i < 4000; i++) anyChange();
    const moments = new Map<Partition, Moment>();
    const state = new MemoryStateTable();
    const copy = new BackupTable(state, checksum32);
    const receive = async () => {
      for await (const records of framesIn(cluster.node('n1').backups.begin().frames, checksum32)) {
        if (endOf(records) !== undefined) break;
        for (const record of records)
          if (record.kind === 'new-clock') moments.set(record.partition, objectRecord(record.partition));
        await copy.take(records);
        for (let i = random(200); i > 0; i--) anyChange();
        const last = records.at(-1);
        // The pass has just reached this key.
        if (last?.kind === 'object') change(last.partition, last.key, random(2000));
      }
      await copy.flush();
    };
    await cluster.settle(receive());
    expect(moments.size).toBe(PARTITIONS);
    const copied = new Map<Partition, StoredObject[]>();
    const check = new BackupVerifier('the backup');
    for (const entry of [...BackupReader.ofTable(state, checksum32).entries()].flat()) {
      check.take(entry);
      const partitionId = parseStateKey(entry.key);
      if (partitionId.kind !== 'object') continue;
      const objects = copied.get(partitionId.partition) ?? [];
      copied.set(partitionId.partition, objects);
      objects.push({ key: partitionId.key, object: Buffer.from(entry.value) });
    }
    for (const [partitionId, { objects }] of moments)
      expect(copied.get(partitionId)?.map(({ key }) => key)).toEqual(objects.map(({ key }) => key));
    for (const [partitionId, { objects }] of moments)
      for (const [i, { object }] of objects.entries())
        expect(Buffer.compare(copied.get(partitionId)?.[i]?.object ?? Buffer.alloc(0), object ?? Buffer.alloc(0))).toBe(
          0,
        );
    expect([...state.range(...EVERYTHING)].length).toBe(check.objects + PARTITIONS);
  });

  it('ends, however fast a few large objects change', async () => {
    const keys = Array.from({ length: 8 }, (_, i) => objectKey('b', `large ${i}`));
    const changeAll = async () => {
      for (const key of keys) change(partition(0), key, 1 << 18);
    };
    await changeAll();
    const { checksum32 } = await loadHashes();
    const { frames } = cluster.node('n1').backups.begin();
    const metadata = await cluster.settle(receiveBackup(frames, new MemoryStateTable(), checksum32, changeAll));
    expect(metadata.objects).toBe(keys.length);
  });
});

describe('a node that sends a copy', () => {
  it('sends one at a time, and the next one once the first is given up', async () => {
    change(partition(0), objectKey('b', 'k'), 10);
    const first = cluster.node('n1').backups.begin().frames[Symbol.asyncIterator]();
    await cluster.settle(first.next());
    const rejection = await errorOf((async () => cluster.node('n1').backups.begin())());
    expect(rejection.code).toBe('overloaded');
    await first.return?.();
    expect((await backupOf(cluster, 'n1')).metadata.objects).toBe(1);
  });

  it('breaks off when it stops, and says so', async () => {
    await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v')));
    const { frames } = cluster.node('n1').backups.begin();
    cluster.node('n1').drain();
    const { checksum32 } = await loadHashes();
    const received = cluster.settle(receiveBackup(frames, new MemoryStateTable(), checksum32));
    await expect(received).rejects.toThrow('the node aborted the backup: the node is stopping');
  });

  it('breaks off at a damaged record, which would count as deleted', async () => {
    await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v')));
    await cluster.stop('n1');
    const { state } = cluster.disk('n1');
    for (const { key } of [...state.range(...EVERYTHING)])
      if (parseStateKey(key).kind === 'object') state.spoil(key, Buffer.from('spoilt'));
    await cluster.launch('n1');
    await cluster.until(() => cluster.node('n1').membership.view !== undefined, 'the cluster state');
    await expect(backupOf(cluster, 'n1')).rejects.toThrow(/is damaged/);
  });

  it('keeps the secret of its cluster to itself', async () => {
    const { secret } = cluster.node('n1').membership.view?.state ?? {};
    const { state } = await backupOf(cluster, 'n1');
    const all = Buffer.concat([...state.range(...EVERYTHING)].map(({ value }) => Buffer.from(value)));
    expect(secret?.length).toBe(32);
    expect(all.includes(Buffer.from(secret ?? []))).toBe(false);
  });
});
