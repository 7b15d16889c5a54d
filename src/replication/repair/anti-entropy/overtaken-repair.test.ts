/** A repair of contents that continues while its partition is dropped, or while another one begins. */

import { beforeEach, expect, it } from 'vitest';
import { containerOf, dot, dots } from '../../../../test/support/causality.ts';
import { createCommand, History } from '../../../../test/support/cluster-states.ts';
import { MemoryNetwork, peersInMemory } from '../../../../test/support/memory-network.ts';
import { plainVersions } from '../../../../test/support/replicas.ts';
import { memoryLogger, seededRandom } from '../../../../test/support/rpc-ports.ts';
import { openTestStore, type TestStore, turn } from '../../../../test/support/storage.ts';
import { ByteWriter } from '../../../core/bytes.ts';
import { encodeContainer } from '../../../core/causality/container.ts';
import { epoch, type NodeId, nodeId, objectKey, partition } from '../../../core/ids.ts';
import { Calls } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { MembershipView } from '../../membership/membership-view.ts';
import { Replicas } from '../../replica/replicas.ts';
import { ContentChecks } from './content-checks.ts';
import { ContentRepair } from './content-repair.ts';
import { ContentScan } from './content-scan.ts';
import { COMPARE, readCompareRequest, writeCompareReply } from './messages/compare.ts';

const [self, n2, n3] = ['n1', 'n2', 'n3'].map(nodeId) as [NodeId, NodeId, NodeId];
const at = partition(1);
const view = new MembershipView(new History(createCommand()).present);
const values = { a: dot('2.7.1'), k: dot('2.7.2') };
const causalClock = dots('2.7.1', '2.7.2', '2.7.3');

let disk: TestStore;
let replicas: Replicas;
let repairFrom: (peer: NodeId) => ContentRepair;
/** Runs before n2 responds to the second request, which is for `k`. */
let meanwhile: () => void | Promise<void>;

const stored = () => disk.store.scan(at, undefined, 10).map(({ key }) => key);

async function callsOf(network: MemoryNetwork, node: NodeId, compare?: RequestHandler): Promise<Calls> {
  const transport = network.transport(node);
  transport.setPeers(peersInMemory(...[self, n2, n3].filter((id) => id !== node)));
  const calls = new Calls({ transport, clock: disk.clock, random: seededRandom(1), logger: memoryLogger() });
  if (compare !== undefined) calls.serve(COMPARE, compare);
  await calls.start();
  return calls;
}

/** Has both values, one in each response, and one more in its hash. */
const reply: RequestHandler = async (body, request) => {
  const { after } = readCompareRequest(body);
  if (after !== undefined) await meanwhile();
  const name = after === undefined ? 'a' : 'k';
  const object = Buffer.from(encodeContainer(containerOf([values[name]])));
  const keys = [{ key: objectKey('b', name), object, omitted: [] }];
  const out = new ByteWriter();
  writeCompareReply(out, { runId: 1, causalClock, content: 99, keys, isLast: after !== undefined });
  request.reply(out.view());
};

async function finished(work: Promise<void>): Promise<void> {
  let isOver = false;
  void work.finally(() => {
    isOver = true;
  });
  for (; !isOver; await turn()) disk.clock.advance(1);
  await work;
}

beforeEach(async () => {
  disk = await openTestStore();
  const { store, clock, pacer } = disk;
  const logger = memoryLogger();
  const currentView = () => view;
  replicas = new Replicas({
    ...{ self, store, clock, currentView, ...plainVersions(), hashOf: () => 1, ownActor: () => undefined },
    ...{ limits: { siblings: 10, objectBytes: 1000, valueBytes: 1000 }, onOwnWriteLost: () => {} },
  });
  for (const [name, value] of Object.entries(values))
    store.apply(at, objectKey('b', name), encodeContainer(containerOf([value])), [value]);
  store.applyClock(at, causalClock);
  for (const peer of [n2, n3])
    replicas.of(at).sync.peer(peer).completedSync = { startedMs: 0, since: epoch(1), causalClock };
  const network = new MemoryNetwork(clock);
  const calls = await callsOf(network, self);
  for (const peer of [n2, n3]) await callsOf(network, peer, reply);
  const contents = new ContentChecks({ self, replicas, clock, logger, currentView });
  const scan = new ContentScan({
    store,
    replicas,
    clock,
    logger,
    pacer,
    keys: 10,
    currentView: () => undefined,
    servingState: { actor: undefined },
  });
  const deps = { replicas, store, calls, clock, pacer, logger, contents, scan, currentView };
  repairFrom = (peer) => new ContentRepair(deps, view, peer, at);
});

it('brings nothing back into a copy that was dropped meanwhile', async () => {
  meanwhile = () => {
    replicas.beginDrop(at);
    replicas.of(at).discardNext(1000);
  };
  await finished(repairFrom(n2).run());
  expect(stored()).toEqual([]);
});

it('brings back no value that is deleted while a repair from another owner begins', async () => {
  let other: Promise<void> | undefined;
  meanwhile = async () => {
    if (other !== undefined) return;
    other = repairFrom(n3).run();
    for (let i = 0; i < 20; i++) await turn();
    const container = containerOf([], dots('2.7.2', '3.7.1'));
    replicas.merge({ epoch: epoch(1), partition: at, key: objectKey('b', 'k'), dots: [dot('3.7.1')], container });
    expect(stored()).toEqual([objectKey('b', 'a')]);
  };
  await finished(repairFrom(n2).run());
  await other;
  expect(stored()).toEqual([objectKey('b', 'a')]);
});
