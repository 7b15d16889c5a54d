import { beforeEach, describe, expect, it, vi } from 'vitest';
import { ByteWriter } from '../../../src/core/bytes.ts';
import { actorIncarnation, actorMember, actorOf, type Dot, formatDot } from '../../../src/core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, floorIncarnation, hasDot, hasFloor } from '../../../src/core/causality/dot-set.ts';
import type { ClusterState } from '../../../src/core/cluster/cluster-state.ts';
import {
  type LogIndex,
  logIndex,
  memberNumber,
  nodeId,
  objectKey,
  type Partition,
  partition,
} from '../../../src/core/ids.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import type { CallOutcome } from '../../../src/platform/rpc/calls.ts';
import { readRetirementRequest } from '../../../src/replication/recovery/retirements.ts';
import { HINTS } from '../../../src/replication/replica/hints/hint-format.ts';
import { KEEP_HINT } from '../../../src/replication/replica/hints/hint-messages.ts';
import { writeBlock } from '../../../src/replication/replica/messages/block.ts';
import { REPLICATE } from '../../../src/replication/replica/messages/replicate.ts';
import { containerOf } from '../../support/causality.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft, requestMethod, requestOf } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, TOMBSTONES_GONE_MS, valuesOf } from '../../support/requests.ts';

const PARTITIONS = 4;
const KEYS = Array.from({ length: 12 }, (_, i) => `key-${i}`);
const POLL_MS = 400;

let cluster: InProcessCluster;
const api = (node: string) => cluster.node(node).api;
const clocksOf = (node: string): readonly DotSet[] =>
  Array.from({ length: PARTITIONS }, (_, at) => cluster.store(node).causalClock(partition(at)));
const isRetirement = (message: Uint8Array): boolean => requestMethod(message) === METHOD.retirement;

function state(node: string): ClusterState {
  const view = cluster.node(node).membership.view;
  if (view === undefined) throw new Error(`${node} knows no cluster`);
  return view.state;
}

const incarnationOf = (id: string, as = 'n2'): LogIndex =>
  state(as).members.find((member) => member.id === id)?.grant ?? logIndex(0);
const floorOf = (id: string, as = 'n2'): number =>
  state(as).retirements.get(memberNumber(Number(id.slice(1))))?.floor ?? 0;

/** Whether every entry of the node's clocks belongs to a current actor, or is the floor of the ended ones. */
function isFolded(node: string): boolean {
  const incarnations = new Map(state(node).members.map(({ number, grant: incarnation }) => [number, incarnation]));
  return clocksOf(node).every((causalClock) =>
    causalClock.every(
      ({ actor, runs }) => runs[0] === 0 || actorIncarnation(actor) === incarnations.get(actorMember(actor)),
    ),
  );
}

async function restart(id: string): Promise<void> {
  await cluster.crash(id);
  await cluster.pass(5);
  await cluster.start([id]);
}

async function writeAll(value: string): Promise<void> {
  for (const [i, key] of KEYS.entries()) await cluster.settle(api(`n${1 + (i % 3)}`).keys.write(put(key, value)));
}

const foldedEverywhere = () => cluster.until(() => cluster.ids.every(isFolded), 'every clock to be folded', 30_000);
const shownOf = async (key: string) => valuesOf(await cluster.settle(api('n2').keys.get(get(key, { r: 3 }))));

/** Sends `to` the write with that dot as its coordinator would have: it overwrites all siblings. */
function bring(to: string, from: string, key: string, dot: Dot): Promise<CallOutcome> {
  const { epoch, partition: place } = api(to).ringOf('b', key);
  const container = containerOf([dot], cluster.store(to).causalClock(place));
  const message = { epoch, partition: place, key: objectKey('b', key), dots: [dot], container };
  const out = new ByteWriter();
  writeBlock(out, [message]);
  return cluster.settle(cluster.node(from).calls.request(nodeId(to), REPLICATE, out.copy(), 1000));
}

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: PARTITIONS, retirementMs: POLL_MS });
  await cluster.start();
  await writeAll('before');
});

describe('previous incarnations of a node', () => {
  it('leave one floor per member in the clocks, however often the nodes restart', async () => {
    for (let round = 0; round < 3; round++) {
      for (const id of cluster.ids) await restart(id);
      await writeAll(`round ${round}`);
    }
    await foldedEverywhere();
    for (const causalClock of clocksOf('n1')) expect(causalClock.length).toBeLessThanOrEqual(6);
    for (const id of cluster.ids) expect(clocksOf(id)).toEqual(clocksOf('n1'));
    for (const key of KEYS) expect(await shownOf(key)).toEqual(['round 2']);
  });

  it('leave no trace of deleted values', async () => {
    for (const id of cluster.ids) await restart(id);
    for (const key of KEYS) {
      const { context } = await cluster.settle(api('n1').keys.get(get(key)));
      await cluster.settle(api('n3').keys.write(remove(key, { context })));
    }
    await foldedEverywhere();
    await cluster.pass(TOMBSTONES_GONE_MS);
    for (const id of cluster.ids) {
      expect(cluster.node(id).replicas.unstrippedCount).toBe(0);
      for (let at = 0; at < PARTITIONS; at++) expect(cluster.store(id).scan(partition(at), undefined, 10)).toEqual([]);
    }
  });

  it('stay retired after a power failure', async () => {
    await restart('n1');
    await foldedEverywhere();
    // The pruned clocks are flushed with the next exchange.
    await cluster.pass(5000);
    await cluster.crash('n2');
    await cluster.launch('n2');
    await cluster.until(() => cluster.isRunning('n2'), 'the node to run');
    expect(
      clocksOf('n2').every(
        (causalClock) => floorIncarnation(causalClock, memberNumber(1)) === incarnationOf('n1', 'n3') - 1,
      ),
    ).toBe(true);
  });

  it('are not retired while a node is unreachable', async () => {
    await cluster.crash('n3');
    await cluster.pass(1000);
    let restarted = 0;
    cluster.loses = (_, __, message) => {
      if (isRetirement(message)) restarted++;
      return false;
    };
    await restart('n1');
    await cluster.pass(5000);
    expect([restarted, floorOf('n1')]).toEqual([0, 0]);
    await cluster.start(['n3']);
    await cluster.until(() => floorOf('n1') === incarnationOf('n1') - 1, 'the retirement');
  });

  it('are not retired while the owners disagree about their writes', async () => {
    const key = 'lone';
    // The last writes of the first node reach one other owner, and are not passed on by anti-entropy.
    const isSync = (message: Uint8Array) => [METHOD.sync, METHOD.missing].some((one) => one === requestMethod(message));
    cluster.loses = (from, to, message) =>
      isSync(message) || (from === 'n1' && to === 'n3' && requestMethod(message) === METHOD.replicate);
    await cluster.settle(api('n1').keys.write(put(key, 'lone', { w: 2, sloppy: false })));
    await cluster.pass(100);
    await restart('n1');
    await cluster.pass(4000);
    expect(floorOf('n1')).toBe(0);
    cluster.loses = () => false;
    await foldedEverywhere();
    expect(await shownOf(key)).toEqual(['lone']);
  });
});

describe('a late write of a previous incarnation', () => {
  const stray = (incarnation: LogIndex): Dot => ({ actor: actorOf(memberNumber(1), incarnation), counter: 999 });

  it('is accepted until a node has promised to reject it', async () => {
    const incarnation = incarnationOf('n1');
    expect(await bring('n2', 'n3', 'key-0', stray(incarnation))).toMatchObject({ kind: 'reply' });
  });

  it('is rejected after the retirement, and overwrites nothing', async () => {
    const incarnation = incarnationOf('n1');
    await restart('n1');
    await foldedEverywhere();
    const outcome = await bring('n2', 'n3', 'key-0', stray(incarnation));
    expect(outcome).toMatchObject({ kind: 'refused', code: 'conflict' });
    expect(await shownOf('key-0')).toEqual(['before']);
    expect(cluster.node('n2').recovery.rejected).toBe(1);
  });

  it('is rejected after a promise that led to no retirement, even if the node restarts', async () => {
    const incarnation = incarnationOf('n1');
    cluster.node('n1').membership.transferLeadership();
    await cluster.until(() => cluster.node('n2').membership.leader !== 'n1', 'another leader');
    let restarted = 0;
    cluster.loses = (_, to, message) => isRetirement(message) && to !== 'n1' && ++restarted > 1;
    await restart('n1');
    await cluster.until(() => restarted > 1, 'the promises');
    await cluster.pass(100);
    // The leader has asked itself, and no other node has asked it.
    const promised = cluster.node('n1').membership.leader ?? 'n1';
    expect([promised === 'n1', floorOf('n1')]).toEqual([false, 0]);
    expect(await bring(promised, 'n1', 'key-0', stray(incarnation))).toMatchObject({
      kind: 'refused',
      code: 'conflict',
    });
    cluster.loses = (_, __, message) => isRetirement(message);
    await restart(promised);
    expect(await bring(promised, 'n1', 'key-0', stray(incarnation))).toMatchObject({
      kind: 'refused',
      code: 'conflict',
    });
    expect(await shownOf('key-0')).toEqual(['before']);
  });
});

describe('a late write of a previous incarnation that was sent to a fallback', () => {
  /** An owner, and the fallback that keeps a hint for it. Neither leads. */
  const [owner, fallback] = ['n3', 'n4'];
  const isPromise = (message: Uint8Array): boolean => {
    const request = requestOf(message);
    return request?.method === METHOD.retirement && readRetirementRequest(request.body).entries !== undefined;
  };

  /** Sends the fallback the write with that dot as its coordinator would have: as another sibling. */
  function leave(at: Partition, key: string, dot: Dot): Promise<CallOutcome> {
    const address = { epoch: state('n1').epoch, partition: at, key: objectKey('b', key) };
    const out = new ByteWriter();
    writeBlock(out, [{ target: memberNumber(3), ...address, dots: [dot], container: containerOf([dot]) }]);
    return cluster.settle(cluster.node('n1').calls.request(nodeId(fallback), KEEP_HINT, out.copy(), 1000));
  }

  /** A key that the fallback does not own, and a write of n2 that no node has. */
  async function startFourNodes() {
    cluster = new InProcessCluster({ nodes: 4, n: 3, partitions: PARTITIONS, retirementMs: POLL_MS });
    await cluster.start();
    expect(cluster.node('n1').membership.leader).toBe('n1');
    const ownersOf = (each: string) => api('n1').ringOf('b', each).owners;
    const key = KEYS.find((each) => !ownersOf(each).includes(nodeId(fallback))) ?? '';
    const { partition: at, owners } = api('n1').ringOf('b', key);
    const stray = { actor: actorOf(memberNumber(2), incarnationOf('n2', 'n1')), counter: 999 };
    return { key, at, owners, stray };
  }

  it('is not lost if it is handed off between the promises of its owner and of the fallback', async () => {
    const { key, at, owners, stray } = await startFourNodes();
    const storedAt = (id: string) => cluster.store(id).read(at, objectKey('b', key));
    let heldBack: Uint8Array | undefined;
    cluster.loses = (_, to, message) => {
      if (to !== fallback || heldBack !== undefined || !isPromise(message)) return false;
      heldBack = Uint8Array.from(message);
      return true;
    };
    await restart('n2');
    await cluster.until(() => heldBack !== undefined, 'the promises');
    // All others have given their promise.
    await cluster.pass(100);
    expect(await leave(at, key, stray)).toMatchObject({ kind: 'reply' });
    await cluster.until(() => cluster.node(fallback).hints.count === 0, 'the hint to be delivered');
    expect(hasDot(cluster.store(owner).causalClock(at), stray)).toBe(true);
    cluster.send('n1', fallback, heldBack ?? new Uint8Array(0));
    await cluster.until(() => floorOf('n2', 'n1') === incarnationOf('n2', 'n1') - 1, 'the retirement');
    const { entries } = state('n1').retirements.get(memberNumber(2)) ?? {};
    expect(hasDot(entries?.get(at) ?? EMPTY_DOTS, stray)).toBe(true);
    await foldedEverywhere();
    for (const id of owners) expect(Buffer.from(storedAt(id) ?? []).includes(formatDot(stray))).toBe(true);
  });

  it('erases no later write if a read error hid it and the fallback has missed the retirement', async () => {
    const { key, at, stray } = await startFourNodes();
    const [store, { hints }] = [cluster.store(fallback), cluster.node(fallback)];
    const meta = store.meta.bind(store);
    const readErrors = vi.spyOn(store, 'meta').mockImplementation((name) => {
      if (name.startsWith(HINTS)) throw new StoreError('storage-failed', 'Stored data cannot be read.');
      return meta(name);
    });
    await leave(at, key, stray);
    await cluster.until(() => hints.damaged.count === 1, 'the hint to be set aside');
    await cluster.until(() => !hints.damaged.mayBeReadLater, 'the hint to be given up', 70_000);
    let hasPromised = false;
    cluster.loses = (_, to, message) => {
      hasPromised ||= to === fallback && isPromise(message);
      return hasPromised && to === fallback && isRaft(message);
    };
    await restart('n2');
    await cluster.until(() => floorOf('n2', 'n1') > 0, 'the retirement');
    readErrors.mockRestore();
    await cluster.until(() => hints.damaged.count === 0, 'the hint to be read');
    expect(floorOf('n2', fallback)).toBe(0);
    const later = { actor: actorOf(memberNumber(1), incarnationOf('n1', 'n1')), counter: 999 };
    expect(await leave(at, key, later)).toMatchObject({ kind: 'refused', code: 'storage-failed' });
    expect(() => hints.mergedHint(objectKey('b', key))).toThrow('retired as lost');
  });
});

describe('a node that misses a retirement', () => {
  it('syncs at no extra cost with nodes that have applied it, and applies it later', async () => {
    // The first node is the leader from the start, and remains so.
    const behind = 'n2';
    const others = ['n1', 'n3'];
    let restarted = 0;
    cluster.loses = (_, to, message) => {
      if (isRetirement(message) && to === behind) restarted++;
      return restarted > 1 && to === behind && isRaft(message);
    };
    await restart('n3');
    await cluster.until(
      () => others.every(isFolded) && others.every((id) => hasFloor(clocksOf(id)[0] ?? [])),
      'the others',
    );
    expect(isFolded(behind)).toBe(false);
    await writeAll('after');
    await cluster.pass(6000);
    for (const id of cluster.ids) expect(cluster.node(id).antiEntropy.pulled.comparisons).toBe(0);
    expect(cluster.node(behind).api.sync().partitions).toMatchObject(
      Array.from({ length: 2 * PARTITIONS }, () => ({ missingHere: 0, missingThere: 0 })),
    );
    for (const key of KEYS) expect(await shownOf(key)).toEqual(['after']);
    cluster.loses = () => false;
    await foldedEverywhere();
  });
});

it('a hint that is extended after a retirement keeps the values of the retired incarnation', async () => {
  const { context } = await cluster.settle(api('n1').keys.get(get('k')));
  const old = 'old'.repeat(1000);
  cluster.loses = (_, __, message) => isRetirement(message);
  await cluster.settle(api('n1').keys.write(put('k', old, { context, w: 3 })));
  await restart('n1');
  await cluster.pass(3000);
  const copies: readonly unknown[] = [METHOD.replicate, METHOD.replicateAll, METHOD.sync, METHOD.missing];
  const isCopyForN3 = (from: string, to: string, message: Uint8Array): boolean =>
    [from, to].includes('n3') && copies.includes(requestMethod(message));
  const addSiblingWithHint = async (value: string): Promise<void> => {
    await cluster.stop('n3');
    await cluster.settle(api('n2').keys.write(put('k', value, { context })));
    await cluster.start(['n3']);
  };
  cluster.loses = (from, to, message) => isRetirement(message) || isCopyForN3(from, to, message);
  await addSiblingWithHint('before');
  cluster.loses = isCopyForN3;
  await cluster.until(() => clocksOf('n2').every(hasFloor), 'the floors', 30_000);
  await addSiblingWithHint('after');
  expect(cluster.node('n2').hints.count).toBe(1);
  // Only the hint gets through.
  cluster.loses = (from, to, message) => requestMethod(message) === METHOD.sync && isCopyForN3(from, to, message);
  await cluster.until(() => cluster.node('n2').hints.count === 0, 'the delivery', 30_000);
  cluster.loses = () => false;
  await cluster.pass(3000);
  expect((await shownOf('k')).toSorted()).toEqual(['after', 'before', old]);
});
