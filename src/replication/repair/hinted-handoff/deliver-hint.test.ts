import { beforeEach, describe, expect, it } from 'vitest';
import { containerOf, dot, dots } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNetwork, peersInMemory } from '../../../../test/support/memory-network.ts';
import { plainVersions } from '../../../../test/support/replicas.ts';
import { memoryLogger, seededRandom } from '../../../../test/support/rpc-ports.ts';
import { openTestStore, turn } from '../../../../test/support/storage.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { hintedWrites } from '../../../core/causality/hinted-writes.ts';
import { type MemberNumber, memberNumber, type NodeId, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { Calls } from '../../../platform/rpc/calls.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { HintStore } from '../../replica/hints/hint-store.ts';
import { REPLICATE, replicateService, writeIngester } from '../../replica/messages/replicate.ts';
import { Replicas } from '../../replica/replicas.ts';
import { deliverHint } from './hinted-handoff.ts';

const at = partition(0);
const key = objectKey('b', 'k');
const names = ['n1', 'n2', 'n3'].map(nodeId);
const away = memberNumber(2);

/** Whether a node is overloaded, and refuses what it is sent now. */
let rejects = (): boolean => false;
beforeEach(() => {
  rejects = () => false;
});

/** Three nodes with these members as owners of the partition; the first one has a hint for the second. */
async function keeping(ownerNumbers: readonly number[], written = dots('1.5.1')) {
  const owners = ownerNumbers.map(memberNumber);
  const view = new MembershipView(
    new History(createCommand({ n: owners.length, ownership: ownersOfAll(owners) })).present,
  );
  const clock = new ManualClock();
  const network = new MemoryNetwork(clock);
  const nodes = await Promise.all(names.map((id) => nodeOf(id, network, view)));
  const first = nodes[0];
  if (first === undefined) throw new Error('a node');
  const hints = new HintStore(first.store, clock, 1_000_000, memoryLogger());
  hints.add(
    away,
    { epoch: view.epoch, partition: at, key },
    hintedWrites(containerOf([dot('1.5.1')], written), written),
    'required',
  );
  return {
    hints,
    stores: nodes.map(({ store }) => store),
    async deliver(): Promise<boolean> {
      let result: boolean | undefined;
      const deps = { ...first, hints, servingState: { actor: undefined }, currentView: () => view };
      deliverHint(deps, away, key).then((isDelivered) => {
        result = isDelivered;
      });
      while (result === undefined) {
        clock.advance(1);
        await turn();
      }
      return result;
    },
    holders: () => nodes.filter(({ store }) => store.read(at, key) !== undefined).map(({ self }) => self),
  };
}

const ownersOfAll = (owners: readonly MemberNumber[]) => [owners, owners, owners, owners];

async function nodeOf(self: NodeId, network: MemoryNetwork, view: MembershipView) {
  const { store, clock } = await openTestStore();
  const replicas = new Replicas({
    clock: { monotonicMs: () => 0 },
    ...plainVersions(),
    ...{ self, store, limits: { siblings: 10, objectBytes: 1000, valueBytes: 1000 }, currentView: () => view },
    ...{ hashOf: () => 0, ownActor: () => undefined, onOwnWriteLost: () => {} },
  });
  const transport = network.transport(self);
  transport.setPeers(peersInMemory(...names.filter((id) => id !== self)));
  const ingest = writeIngester({ replicas, store, admit: () => {} });
  const replicate = replicateService(ingest, replicas);
  const calls = new Calls({ transport, clock, random: seededRandom(1), logger: memoryLogger(), pendingMax: 10 });
  calls.serveKeys(REPLICATE, {
    ...replicate,
    serve(write, request) {
      if (rejects()) throw new StoreError('overloaded', 'not now');
      return replicate.serve(write, request);
    },
  });
  await calls.start();
  return { self, store, calls, ingest };
}

describe('a hint', () => {
  it('is brought to the owner that it was kept for, while that is one', async () => {
    const { hints, deliver, holders } = await keeping([2, 3]);
    expect([await deliver(), holders(), hints.count]).toEqual([true, ['n2'], 0]);
  });

  it('goes to all present owners, this node among them, when who it was kept for owns the partition no more (hints-follow-owners)', async () => {
    const { hints, deliver, holders } = await keeping([1, 3]);
    expect([await deliver(), holders(), hints.count]).toEqual([true, ['n1', 'n3'], 0]);
  });

  it('of many writes is brought in pieces, each of which the owner takes in by itself', async () => {
    const every = Array.from({ length: 5_000 }, (_, i): Dot => ({ actor: dot('1.5.1').actor, counter: 2 * i + 1 }));
    const { hints, stores, deliver, holders } = await keeping([2, 3], dotSetOf(every));
    expect([await deliver(), holders(), hints.count]).toEqual([true, ['n2'], 0]);
    expect(stores[1]?.causalClock(at)).toEqual(dotSetOf(every));
    expect(stores[1]?.lastSequence).toBe(2);
  });

  it('stays when a piece of it was not acknowledged', async () => {
    const every = Array.from({ length: 5_000 }, (_, i): Dot => ({ actor: dot('1.5.1').actor, counter: 2 * i + 1 }));
    const { hints, stores, deliver } = await keeping([2, 3], dotSetOf(every));
    let taken = 0;
    rejects = () => ++taken > 1;
    expect([await deliver(), hints.count, taken]).toEqual([false, 1, 2]);
    rejects = () => false;
    expect([await deliver(), hints.count]).toEqual([true, 0]);
    expect(stores[1]?.causalClock(at)).toEqual(dotSetOf(every));
  });
});
