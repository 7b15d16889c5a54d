/** A former owner of a partition, and the present owners' clocks that it knows. */
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { clientWrite, plainVersions } from '../../../../test/support/replicas.ts';
import { openTestStore, type TestStore, turn } from '../../../../test/support/storage.ts';
import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import { actorOf } from '../../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { firstRaftId, type PartitionOwners } from '../../../core/cluster/cluster-state.ts';
import { epoch, logIndex, memberNumber, nodeId, objectKey, type Partition, partition } from '../../../core/ids.ts';
import { Pacer } from '../../../platform/scheduling/pacer.ts';
import { loadHashes } from '../../../platform/system/hash.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { GRACE_MS } from '../../replica/ownership.ts';
import { siblingHash } from '../../replica/partition/content-hash.ts';
import { Replicas } from '../../replica/replicas.ts';
import { OwnershipSteps, type PartitionSteps } from './ownership-steps.ts';

const self = nodeId('n1');
const moved = partition(1);
const actor = actorOf(memberNumber(1), logIndex(5));
const hashOf = siblingHash((await loadHashes()).checksum32);
const logger = { debug() {}, info() {}, warn() {}, error() {} };
let nowMs: number;
/** Runs during every pause. */
let meanwhile: () => void;
const clock = {
  monotonicMs: () => nowMs,
  wallMs: () => 0,
  after: (_: number, run: () => void) => {
    meanwhile();
    queueMicrotask(run);
    return { cancel() {} };
  },
};

let disk: TestStore;
let steps: OwnershipSteps;
let proposed: PartitionSteps[];
let drained: boolean[];
let view: MembershipView;
let replicas: Replicas;

beforeEach(async () => {
  nowMs = 0;
  meanwhile = () => {};
  disk = await openTestStore();
  const { state } = new MembershipView(new History(createCommand()).present);
  const ownership = state.ownership.map((each, index) =>
    index === moved ? { owners: [2, 3].map(memberNumber), since: epoch(1), former: [memberNumber(1)] } : each,
  );
  view = new MembershipView({ ...state, ownership });
  replicas = new Replicas({
    ...{
      self,
      hashOf,
      store: disk.store,
      clock,
      currentView: () => view,
      limits: { siblings: 3, objectBytes: 100, valueBytes: 1000 },
    },
    ...plainVersions(),
    ownActor: () => actor,
    onOwnWriteLost: () => {},
  });
  replicas.storeWrite(clientWrite({ epoch: view.epoch, partition: moved, key: objectKey('b', 'k') }, 'v'), actor);
  proposed = [];
  drained = [];
  steps = new OwnershipSteps({
    ...{ self, replicas, clock, logger, store: disk.store, hints: { isEmpty: true }, currentView: () => view },
    drain: (isDraining) => void drained.push(isDraining),
    drainNoticeMs: 1000,
    pacer: new Pacer(clock),
    propose: async (done) => void proposed.push(done),
  });
});

const written = dotSetOf([{ actor, counter: 1 }]);
const tell = (owner: string, partition: Partition, causalClock: DotSet): void => {
  replicas.of(partition).sync.peer(nodeId(owner)).latestSync = {
    startedMs: 0,
    since: view.since(partition),
    causalClock,
  };
};
const allTell = (partition: Partition, causalClock: DotSet): void => {
  for (const owner of ['n2', 'n3']) tell(owner, partition, causalClock);
};
const kept = () => disk.store.scan(moved, undefined, 10).length;

describe('a former owner (drop-after-handover)', () => {
  it.each([
    ['have told nothing yet', []],
    ['do not all have its last write', [written, EMPTY_DOTS]],
  ])('keeps its copy while the present owners %s (drop-after-handover)', async (_, clocks) => {
    for (const [index, causalClock] of clocks.entries()) tell(`n${2 + index}`, moved, causalClock);
    await steps.run();
    expect([kept(), proposed]).toEqual([1, []]);
  });

  it('drops it once all of them have everything, and says so', async () => {
    allTell(moved, written);
    await steps.run();
    expect([kept(), proposed]).toEqual([0, [[[moved, epoch(1)]]]]);
  });

  it('keeps it when one of them was away since: that one may have lost its data folder', async () => {
    allTell(moved, written);
    replicas.onDisconnect(nodeId('n2'));
    await steps.run();
    expect([kept(), proposed]).toEqual([1, []]);
    allTell(moved, written);
    await steps.run();
    expect([kept(), proposed]).toEqual([0, [[[moved, epoch(1)]]]]);
  });

  it('counts no damaged record of it any more', async () => {
    const key = objectKey('b', 'bad');
    disk.store.apply(moved, key, Uint8Array.of(9, 9, 9), []);
    expect(() => replicas.of(moved).container(key)).toThrow('damaged');
    replicas.damaged.excepted.add(memberNumber(3));
    allTell(moved, written);
    await steps.run();
    expect([kept(), replicas.damaged.count, [...replicas.damaged.excepted]]).toEqual([0, 0, []]);
  });

  it('drops it in steps, none of which passes the keys that earlier ones have removed', async () => {
    for (let i = 0; i < 250; i++) {
      const address = { epoch: view.epoch, partition: moved, key: objectKey('b', `k${i}`) };
      replicas.storeWrite(clientWrite(address, 'v'), actor);
    }
    const all = disk.store.scan(moved, undefined, 1000).map(({ key }) => key);
    allTell(moved, disk.store.causalClock(moved));
    const scan = vi.spyOn(disk.store, 'scan');
    let isOver = false;
    const run = steps.run().finally(() => {
      isOver = true;
    });
    for (; !isOver; await turn()) disk.clock.advance(1);
    await run;
    expect(scan.mock.calls.map(([, after]) => after)).toEqual([undefined, all[99], all[199], all[250]]);
    expect([kept(), proposed]).toEqual([0, [[[moved, epoch(1)]]]]);
  });

  it('keeps a partition that it is to own again, and that it has dropped once before', async () => {
    const again = partition(2);
    const since = epoch(view.epoch + 1);
    const { state } = view;
    const withAgain = (owners: PartitionOwners) =>
      new MembershipView({ ...state, epoch: since, ownership: state.ownership.with(again, owners) });
    const owners = [2, 3].map(memberNumber);
    view = withAgain({ owners, since: epoch(1), former: [memberNumber(1)] });
    for (const partition of [moved, again]) allTell(partition, written);
    meanwhile = () => {
      meanwhile = () => {};
      const change = { stage: 'joint', others: [1, 2].map(memberNumber), done: [] } as const;
      view = withAgain({ owners, since, change });
      const address = { epoch: since, partition: again, key: objectKey('b', 'k') };
      replicas.ownership.check(address);
      replicas.merge({ ...address, dots: [{ actor, counter: 1 }], container: EMPTY_CONTAINER });
      nowMs += GRACE_MS;
    };
    await steps.run();
    expect(disk.store.causalClock(again)).toEqual(written);
  });
});

it('a member that has handed over everything takes part again if its leave is taken back before it has gone', async () => {
  const { state } = view;
  const owners = [2, 3].map(memberNumber);
  const become = (standing: 'leaving' | 'joining'): void => {
    const members = state.members.map((member) => (member.id === self ? { ...member, state: standing } : member));
    const ownership = state.ownership.map(({ since }) => ({ owners, since }));
    const metadata = { voters: [2, 3].map((number) => firstRaftId(memberNumber(number))), learners: [] };
    view = new MembershipView({ ...state, members, ownership, metadata });
  };
  become('leaving');
  await steps.run();
  expect([drained, proposed]).toEqual([[true], []]);
  become('joining');
  await steps.run();
  expect([drained, proposed]).toEqual([[true, false], []]);
});
