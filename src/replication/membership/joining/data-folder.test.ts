import { pack, unpack } from 'msgpackr';
import { beforeEach, describe, expect, it } from 'vitest';
import { createCommand, History, incarnationCommand } from '../../../../test/support/cluster-states.ts';
import { TestDisk } from '../../../../test/support/faulty-ports.ts';
import { openTestStore, type TestStore, turn } from '../../../../test/support/storage.ts';
import { applyCommand } from '../../../core/cluster/apply-command.ts';
import { logIndex, nodeId, term } from '../../../core/ids.ts';
import { foundingState, raftId } from '../../../core/raft/types.ts';
import { FatalError } from '../../../platform/contracts/errors.ts';
import { PROTOCOL_VERSION, PROTOCOL_VERSION_MIN } from '../../../platform/rpc/protocol.ts';
import { systemRandom } from '../../../platform/system/system-random.ts';
import { BACKUP } from '../../../storage/folder-format/identity.ts';
import { encodeCommand } from '../raft-group/command-codec.ts';
import { RaftStorage } from '../raft-group/raft-storage.ts';
import { DataFolder } from './data-folder.ts';

const expected = { cluster: 'test', node: nodeId('n1'), partitions: 8 };

const folderOn = ({ store }: Pick<TestStore, 'store'>): DataFolder =>
  new DataFolder({ store, random: systemRandom(), onClusterIdentity: () => {} });

async function claimed(disk: Pick<TestStore, 'store'>, { node, ...config } = expected): Promise<DataFolder> {
  const folder = folderOn(disk);
  await folder.claim(node, config);
  return folder;
}

/** The same disk after a power cut. */
const afterPowerCut = ({ log, state }: TestStore): Promise<TestStore> =>
  openTestStore({ log: log.afterPowerCut(() => 0), state: state.afterPowerCut() });

describe('the identity of a data folder', () => {
  it('is drawn once and survives a power cut', async () => {
    const disk = await openTestStore();
    const { id } = await claimed(disk);
    expect((await claimed(await afterPowerCut(disk))).id).toBe(id);
    expect((await claimed(await openTestStore())).id).not.toBe(id);
  });

  it.each([
    ['cluster', { ...expected, cluster: 'other' }],
    ['node', { ...expected, node: nodeId('n2') }],
    ['partitions', { ...expected, partitions: 16 }],
  ])('keeps a node from starting with the folder of another %s', async (what, others) => {
    const disk = await openTestStore();
    await claimed(disk, others);
    const rejection = await claimed(disk).catch((error: unknown) => error);
    expect(rejection).toBeInstanceOf(FatalError);
    expect(rejection).toMatchObject({ exitCode: 2, message: expect.stringContaining(what) });
  });

  it('keeps a node from starting with a folder of a later format, and says which release it needs', async () => {
    const disk = await openTestStore();
    const identity = { ...expected, format: 12, readFrom: '0.17.0', store: 's' };
    disk.store.applyMeta([{ key: 'identity', value: pack(identity) }]);
    const message = expect.stringContaining('install release 0.17.0 or a later one');
    await expect(claimed(disk)).rejects.toMatchObject({ exitCode: 2, message });
  });
});

describe('the format of a data folder', () => {
  const [now, before, tooOld] = [PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, PROTOCOL_VERSION_MIN - 1];
  const stateOf = (...protocols: readonly number[]) => {
    const { present } = new History(createCommand());
    const members = present.members.map((one, i) => ({ ...one, grant: logIndex(5 + i), protocol: protocols[i] ?? 0 }));
    return { ...present, members };
  };
  const formatOn = ({ store }: TestStore) => unpack(store.meta('identity') ?? Buffer.of()).format;
  async function joined(disk: TestStore): Promise<DataFolder> {
    const folder = await claimed(disk);
    const { clusterId, members } = stateOf();
    disk.store.applyMeta(folder.join({ clusterId, recoveries: [], partitions: 8, members }));
    return folder;
  }

  it.each([
    [9, 10],
    [10, 10],
    [11, 11],
  ])('with a message of format %i becomes %i, if the folder belongs to a cluster', async (announced, format) => {
    const [free, member] = [await openTestStore(), await openTestStore()];
    (await claimed(free)).onPeerFormat(announced);
    (await joined(member)).onPeerFormat(announced);
    expect([formatOn(free), formatOn(member)]).toEqual([10, format]);
  });

  it.each([2, 3, 4, 5, 6, 7, 8, 9])(
    'goes from %i to 10 durably when it is opened, also as a backup',
    async (format) => {
      for (const marks of [[], [{ key: BACKUP, value: pack({}) }]]) {
        const disk = await openTestStore();
        disk.store.applyMeta([{ key: 'identity', value: pack({ ...expected, format, store: 's' }) }, ...marks]);
        await claimed(disk);
        expect(formatOn(await afterPowerCut(disk))).toBe(10);
      }
    },
  );

  it('stays as it is if the folder is that of another node', async () => {
    const disk = await openTestStore();
    disk.store.applyMeta([{ key: 'identity', value: pack({ ...expected, node: 'n2', format: 5, store: 's' }) }]);
    await expect(claimed(disk)).rejects.toBeInstanceOf(FatalError);
    expect(formatOn(disk)).toBe(5);
  });

  it('becomes 11 only once all members have started with this release, and never goes back', async () => {
    const disk = await openTestStore();
    const folder = await joined(disk);
    const formatWith = (...protocols: readonly number[]) => {
      folder.raiseFormat(stateOf(...protocols));
      return formatOn(disk);
    };
    expect([formatWith(now, now, before), formatWith(now, now, tooOld)]).toEqual([10, 10]);
    expect([formatWith(now, now, now), formatWith(now, now, before)]).toEqual([11, 11]);
  });
});

describe('a data folder of an earlier release', () => {
  /** The cluster's id is in the cluster state alone, which is in the metadata log. */
  async function folderOfEarlierRelease(commit: number): Promise<TestStore> {
    const disk = await openTestStore();
    disk.store.applyMeta([{ key: 'identity', value: pack({ ...expected, format: 1, store: 's' }) }]);
    const storage = new RaftStorage(disk.store);
    storage.create(foundingState({ voters: [raftId(1)], outgoing: [], learners: [] }, new Uint8Array(0)));
    const entries = [createCommand(), incarnationCommand('a', [])].map((command, i) => {
      return { index: logIndex(i + 2), term: term(2), data: encodeCommand(command) };
    });
    const hardState = { term: term(2), vote: undefined, commit: logIndex(commit) };
    await disk.store.durable(storage.save({ snapshot: undefined, entries, hardState }), 'flush');
    return disk;
  }

  it('is upgraded, and learns its cluster from the state that it holds, for good', async () => {
    const disk = await folderOfEarlierRelease(3);
    expect((await claimed(disk)).clusterIdentity).toEqual({ clusterId: 'first', recoveries: [] });
    const { store } = await afterPowerCut(disk);
    const stored = { ...expected, format: 10, readFrom: '0.15.0', store: 's', clusterId: 'first', recoveries: [] };
    expect(unpack(store.meta('identity') ?? Buffer.of())).toEqual(stored);
  });

  it('belongs to none while the creation of its cluster is not known to be committed', async () => {
    const { clusterIdentity } = await claimed(await folderOfEarlierRelease(1));
    expect(clusterIdentity).toEqual({ clusterId: undefined, recoveries: undefined });
  });
});

describe('the record of starts', () => {
  let disk: TestStore;
  beforeEach(async () => {
    disk = await openTestStore();
  });
  const begin = () => folderOn(disk).beginStart();
  const restart = async () => {
    disk = await afterPowerCut(disk);
  };

  it('is on disk before anybody hears of the start', async () => {
    const held = new TestDisk(1024);
    disk = await openTestStore({ log: held.log, state: held.state });
    held.hold();
    let isBegun = false;
    const started = begin().then(() => {
      isBegun = true;
    });
    await turn();
    expect(isBegun).toBe(false);
    held.release();
    await started;
  });

  it('names the start that has the grant, and every attempt since', async () => {
    const first = await begin();
    expect(first.attempts).toEqual([]);
    await folderOn(disk).recordIncarnation(first.start, logIndex(3));
    await restart();
    const second = await begin();
    await restart();
    const third = await begin();
    expect(second.attempts).toEqual([first.start]);
    expect(third.attempts).toEqual([first.start, second.start]);
    await folderOn(disk).recordIncarnation(third.start, logIndex(4));
    await restart();
    expect((await begin()).attempts).toEqual([third.start]);
  });

  it('knows its own starts that never got a grant, however late a log names one of them', async () => {
    const lost = await begin();
    const second = await begin();
    await folderOn(disk).recordIncarnation(second.start, logIndex(3));
    const third = await begin();
    await folderOn(disk).recordIncarnation(third.start, logIndex(4));
    await restart();
    const folder = folderOn(disk);
    for (const { start } of [lost, second, third]) expect(folder.isBehind(logIndex(9), start)).toBe(false);
    expect(folder.isBehind(logIndex(9), 'of another folder')).toBe(true);
  });

  it('earns the node a grant though it crashed during the one before, but not with an older copy of the folder', async () => {
    const history = new History(createCommand());
    const query = ({ start, attempts }: Awaited<ReturnType<typeof begin>>) =>
      history.apply(incarnationCommand(start, attempts)).kind;
    expect(query(await begin())).toBe('granted');
    const copy = disk;
    disk = await afterPowerCut(disk);
    expect(query(await begin())).toBe('granted');
    expect(query(await begin())).toBe('granted');
    disk = await afterPowerCut(copy);
    expect(query(await begin())).toBe('refused');
  });

  it('still holds the start that has the grant after a thousand restarts without a metadata leader', async () => {
    const first = await begin();
    await folderOn(disk).recordIncarnation(first.start, logIndex(3));
    for (let i = 0; i < 1000; i++) await begin();
    const last = await begin();
    expect(last.attempts.length).toBeLessThanOrEqual(256);
    const { state } = new History(createCommand(), incarnationCommand(first.start, []));
    const { result } = applyCommand(state, incarnationCommand(last.start, last.attempts), logIndex(9));
    expect(result.kind).toBe('granted');
  });
});
