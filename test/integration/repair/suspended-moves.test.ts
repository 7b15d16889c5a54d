/** Three members grow to five, and the two new ones fail while partitions move to them (rule joint-steps-back). */
import { describe, expect, it } from 'vitest';
import type { ClusterState, StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { nodeId } from '../../../src/core/ids.ts';
import { invariant } from '../../../src/core/invariant.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { writeFile } from '../../support/newcomers.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const MEMBERS = ['n1', 'n2', 'n3'];
const JOINERS = ['n4', 'n5'];
const BUCKETS = ['ordinary', 'linearizable'];
const KEYS = Array.from({ length: 40 }, (_, i) => `key-${i}`);
const NOTICED_MS = 5000;

let cluster: InProcessCluster;
const api = (id = 'n1') => cluster.node(id).api;
const pulledKeys = () => JOINERS.map((id) => cluster.node(id).antiEntropy.pulled.keys);

function state(id = 'n1'): ClusterState {
  const { view } = cluster.node(id).membership;
  invariant(view !== undefined, `${id} knows the cluster`);
  return view.state;
}

async function apply(changes: readonly StagedChange[]): Promise<void> {
  for (const change of changes) await cluster.settle(api().changes.stage(change, 5000));
  await cluster.settle(api().changes.apply(state().epoch, 5000));
}

async function writeAll(value: string): Promise<void> {
  for (const bucket of BUCKETS)
    for (const key of KEYS) await cluster.settle(api('n2').keys.write(put(key, value, { bucket })));
}

async function expectAll(values: readonly string[], r: 'quorum' | 'all'): Promise<void> {
  for (const bucket of BUCKETS)
    for (const key of KEYS)
      expect(valuesOf(await cluster.settle(api('n3').keys.get(get(key, { bucket, r }))))).toEqual(values);
}

/** Leaves the moving partitions joint, with all their data on the joiners: the members cannot finish their syncs. */
async function grow(): Promise<void> {
  cluster = new InProcessCluster({ partitions: 16, zones: 1 });
  await cluster.start();
  await cluster.settle(api().putBucket('linearizable', { conflict: 'refuse' }, 5000));
  await writeAll('before');
  for (const id of JOINERS) {
    writeFile(cluster, id);
    await cluster.launch(id);
  }
  await cluster.until(() => state().waiting.length === JOINERS.length, 'the joiners to ask');
  cluster.loses = (from, _, message) => MEMBERS.includes(from) && requestMethod(message) === METHOD.sync;
  await apply(JOINERS.map((id) => ({ kind: 'join', id: nodeId(id) })));
  const hasFetched = (id: string): boolean => {
    const { view } = cluster.node('n1').membership;
    const own = view?.partitionsOf(nodeId(id)) ?? [];
    return own.length > 0 && own.every((partition) => !view?.isFetching(nodeId(id), partition));
  };
  await cluster.until(() => JOINERS.every(hasFetched), 'the joiners to have their copies');
}

async function loseJoiners(lose: (id: string) => unknown = (id) => cluster.crash(id)): Promise<void> {
  for (const id of JOINERS) await lose(id);
  cluster.loses = () => false;
  await cluster.pass(NOTICED_MS);
}

const moveEnds = () =>
  cluster.until(() => [...MEMBERS, ...JOINERS].every((id) => isOwnershipStable(state(id))), 'the move to end');

describe('when two joiners are lost', () => {
  it('all keys are served, and the move ends with all writes once they return', async () => {
    await grow();
    await loseJoiners();
    await expectAll(['before'], 'quorum');
    await writeAll('meanwhile');
    await cluster.start(JOINERS);
    await moveEnds();
    expect(state().members.map((member) => member.state)).toEqual(Array(5).fill('active'));
    await expectAll(['meanwhile'], 'all');
  });

  it('their copies bring back no key that was deleted while they were paused', async () => {
    await grow();
    await loseJoiners((id) => cluster.pause(id));
    for (const bucket of BUCKETS)
      for (const key of KEYS) await cluster.settle(api().keys.write(remove(key, { bucket })));
    await cluster.pass(60_000);
    for (const id of JOINERS) cluster.resume(id);
    await moveEnds();
    await expectAll([], 'all');
  });

  it('they fetch nothing again after their restart', async () => {
    await grow();
    expect(Math.min(...pulledKeys())).toBeGreaterThan(0);
    await loseJoiners();
    expect(state().ownership.some(({ suspended }) => suspended !== undefined)).toBe(true);
    await cluster.start(JOINERS);
    await moveEnds();
    expect(pulledKeys()).toEqual([0, 0]);
  });

  it('the move goes on although an old owner with a full disk lacks writes that they have', async () => {
    await grow();
    cluster.disk('n3').freeBytes = 8e6;
    await cluster.pass(2100);
    for (const key of KEYS) await cluster.settle(api('n2').keys.write(put(key, 'v'.repeat(2000), { bucket: 'new' })));
    await loseJoiners();
    const isSuspended = () => state().ownership.some(({ suspended }) => suspended !== undefined);
    expect(isSuspended()).toBe(true);
    await cluster.start(JOINERS);
    await cluster.until(() => !isSuspended(), 'all partitions to be joint again');
  });

  it('a new leader does not take them for reachable', async () => {
    await grow();
    await loseJoiners();
    const { unreachable } = state();
    const { leader = 'n1' } = cluster.node('n1').membership;
    cluster.node(leader).membership.transferLeadership();
    await cluster.until(() => ![leader, undefined].includes(cluster.node('n1').membership.leader), 'a new leader');
    for (let poll = 0; poll < 20; poll++) {
      await cluster.pass(100);
      expect(state().unreachable).toEqual(unreachable);
    }
  });

  it('promises that an owner has forgotten stay in doubt until they return (acceptor-recovery)', async () => {
    await grow();
    await loseJoiners();
    await cluster.crash('n2');
    await cluster.start(['n2']);
    await cluster.pass(NOTICED_MS);
    const isSuspended = (key: string) => state().ownership[api().ringOf('linearizable', key).partition]?.suspended;
    const [first = '', second = '', third = ''] = KEYS.map((key) => `absent-${key}`).filter(isSuspended);
    const needsBallot = async (key: string): Promise<boolean> => {
      let hasProposed = false;
      cluster.loses = (_from, _to, message) => {
        hasProposed ||= requestMethod(message) === METHOD.accept;
        return false;
      };
      await cluster.settle(api('n2').keys.write(remove(key, { bucket: 'linearizable', w: 'all' })));
      return hasProposed;
    };
    expect(await needsBallot(first)).toBe(true);
    await cluster.pass(30_000);
    expect(await needsBallot(second)).toBe(true);
    await cluster.start(JOINERS);
    await moveEnds();
    await cluster.pass(30_000);
    expect(await needsBallot(third)).toBe(false);
  });

  it('the status names them and `leave`, after which they drop their copies and go', async () => {
    await grow();
    await loseJoiners();
    expect(api().health().summary).toContain('`quorate leave n4`, `quorate leave n5` and `quorate apply`');
    const { transfers } = await cluster.settle(api().changes.transfers());
    expect(transfers.map(({ waitsFor }) => waitsFor)).toContain('n4, n5 to return');
    await apply(JOINERS.map((id) => ({ kind: 'leave', id: nodeId(id) })));
    await writeAll('meanwhile');
    for (const id of JOINERS) await cluster.launch(id);
    await cluster.until(() => state().members.length === 3, 'the joiners to have left');
    await expectAll(['meanwhile'], 'all');
  });

  it('errors name the joiners until the partitions step back', async () => {
    await grow();
    for (const id of JOINERS) await cluster.crash(id);
    expect(state().unreachable).toBeUndefined();
    const { view } = cluster.node('n1').membership;
    const needsBoth = (bucket: string, key: string): boolean =>
      JOINERS.every((id) => view?.owns(nodeId(id), api().ringOf(bucket, key).partition));
    for (const bucket of BUCKETS) {
      const key = KEYS.find((one) => needsBoth(bucket, one)) ?? '';
      const failed = /\(failed owners: n4 and n5\)$/;
      expect((await errorOf(cluster.settle(api().keys.get(get(key, { bucket }))))).message).toMatch(failed);
      expect((await errorOf(cluster.settle(api().keys.write(put(key, 'v', { bucket }))))).message).toMatch(failed);
    }
  });
});
