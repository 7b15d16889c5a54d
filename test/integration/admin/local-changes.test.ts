import { beforeEach, describe, expect, it } from 'vitest';
import type { LocalApi } from '../../../src/admin/local-api.ts';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { isOwnershipStable as isAtRestIn } from '../../../src/core/cluster/ownership-change.ts';
import { epoch, nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

const [n1, n2, n3, n4] = ['n1', 'n2', 'n3', 'n4'].map(nodeId) as [never, never, never, never];
const TIMEOUT_MS = 5000;
/** After this time, earlier writes have reached the state table. */
const CHECKPOINT_MS = 10_500;

let cluster: InProcessCluster;
const api = (id = 'n1'): LocalApi => cluster.node(id).api;
const plan = (id?: string) => cluster.settle(api(id).changes.plan());
const stage = (change: StagedChange, id?: string) => cluster.settle(api(id).changes.stage(change, TIMEOUT_MS));
const apply = (version: number, id?: string) => cluster.settle(api(id).changes.apply(epoch(version), TIMEOUT_MS));

async function write(count: number, w: 'all' | 'quorum' = 'all'): Promise<void> {
  const change = { kind: 'put', value: new Uint8Array(4000), contentType: '', meta: [] } as const;
  for (let i = 0; i < count; i++) {
    const key = { bucket: 'b', key: `k${i}`, timeoutMs: 2000, context: undefined, returnValue: false };
    await cluster.settle(api().keys.write({ ...key, change, w }));
  }
}

function isAtRest(): boolean {
  const { state } = cluster.node('n1').membership.view ?? {};
  return state !== undefined && isAtRestIn(state);
}

/** A node requests admission. */
async function introduce(id: string): Promise<void> {
  const node = {
    id: nodeId(id),
    zone: 'z9',
    weight: 1,
    host: '127.0.0.1',
    http: 8084,
    rpc: 9084,
    store: `folder ${id}`,
  };
  const proposed = cluster.node('n1').membership.metadata?.propose({ kind: 'introduce', node }, TIMEOUT_MS);
  await cluster.settle(Promise.resolve(proposed));
}

beforeEach(async () => {
  cluster = new InProcessCluster({ nodes: 3, n: 2, partitions: 8 });
  await cluster.start();
});

describe('a node that waits', () => {
  it('is shown after the members, and let in by a plan', async () => {
    await introduce('n4');
    expect(api().cluster().members.at(-1)).toMatchObject({ id: 'n4', number: null, state: 'waiting', zone: 'z9' });
    await stage({ kind: 'join', id: n4 }, 'n2');
    const { epoch: planned, balance } = await plan('n3');
    expect(balance.n4).toEqual({ before: { partitions: 0, share: 0 }, after: { partitions: 4, share: 0.25 } });
    await apply(planned, 'n2');
    expect(api('n2').cluster().members.at(-1)).toMatchObject({ id: 'n4', number: 4, state: 'joining' });
  });

  it('is named where another one was meant', async () => {
    await introduce('n4');
    const rejected = { code: 'bad-body', details: { field: 'id' }, message: expect.stringContaining('(waiting: n4)') };
    await expect(stage({ kind: 'join', id: nodeId('n5') })).rejects.toMatchObject(rejected);
    await expect(stage({ kind: 'join', id: n1 })).rejects.toMatchObject({ code: 'conflict' });
  });
});

describe('a plan', () => {
  it('names the copies that move, from whom, to whom, and how large they are', async () => {
    await write(64);
    await cluster.pass(CHECKPOINT_MS);
    await introduce('n4');
    await stage({ kind: 'join', id: n4 });
    const { moves, bytes, changes, spread, zones, warnings } = await plan();
    expect(changes).toEqual([{ kind: 'join', id: 'n4' }]);
    expect(moves).toHaveLength(4);
    for (const { from, to } of moves) expect([from.length, to]).toEqual([1, ['n4']]);
    // 64 values of 4000 bytes in 8 partitions, 4 of which move.
    expect(bytes).toBeGreaterThan(0.7 * 32 * 4000);
    expect(bytes).toBeLessThan(1.3 * 32 * 4000);
    expect(spread).toEqual({ before: 2, after: 2 });
    expect(zones.z9?.after.partitions).toBe(4);
    // Only its introduction is real.
    expect(warnings).toMatchObject([{ code: 'joining-is-down', prevents: false }]);
  });

  it('moves nothing while nothing is staged', async () => {
    expect(await plan()).toMatchObject({ changes: [], moves: [], bytes: 0, warnings: [] });
    await expect(apply(api().cluster().epoch)).rejects.toMatchObject({ code: 'conflict' });
  });

  it('can be discarded', async () => {
    await stage({ kind: 'weight', id: n1, weight: 3 });
    expect(api().cluster().staged).toHaveLength(1);
    await cluster.settle(api('n2').changes.discard(TIMEOUT_MS));
    expect((await plan()).changes).toEqual([]);
  });

  it('is void once the cluster has changed', async () => {
    await stage({ kind: 'weight', id: n1, weight: 3 });
    const { epoch: planned } = await plan();
    await cluster.settle(api().putSettings({ r: 1 }, TIMEOUT_MS));
    await expect(apply(planned)).rejects.toMatchObject({ code: 'conflict', details: { epoch: planned + 1 } });
    await expect(apply(planned + 9)).rejects.toMatchObject({ code: 'conflict' });
    expect(api().cluster().staged).toHaveLength(1);
    await apply(planned + 1);
    expect(api().cluster().staged).toEqual([]);
  });

  it('does not leave fewer members than copies', async () => {
    await stage({ kind: 'leave', id: n3 });
    const rejected = {
      code: 'conflict',
      message: expect.stringContaining('n=2 needs 2 members, and there would be 1 that may hold data:'),
    };
    await expect(stage({ kind: 'leave', id: n2 })).rejects.toMatchObject(rejected);
  });
});

describe('another N', () => {
  it('is refused, with the names of all buckets whose quorums it makes impossible', async () => {
    for (const bucket of ['carts', 'users']) await cluster.settle(api().putBucket(bucket, { w: 2 }, TIMEOUT_MS));
    const rejected = { code: 'conflict', message: expect.stringMatching(/carts.*users/) };
    await expect(stage({ kind: 'replication', n: 1 }, 'n2')).rejects.toMatchObject(rejected);
    expect(api().cluster().staged).toEqual([]);
  });

  it('waits until quorums that were changed since fit again', async () => {
    await stage({ kind: 'replication', n: 1 });
    for (const bucket of ['carts', 'users']) await cluster.settle(api().putBucket(bucket, { w: 2 }, TIMEOUT_MS));
    const { epoch: planned, warnings } = await plan();
    expect(warnings).toMatchObject([
      { code: 'quorum-above-n', bucket: 'carts', prevents: true },
      { code: 'quorum-above-n', bucket: 'users', prevents: true },
    ]);
    await expect(apply(planned)).rejects.toMatchObject({ code: 'conflict', message: /carts.*users/ });
    for (const bucket of ['carts', 'users']) await cluster.settle(api().putBucket(bucket, {}, TIMEOUT_MS));
    await apply((await plan()).epoch);
    await cluster.until(() => api().cluster().n === 1, 'one copy of each partition');
  });

  it('names the buckets whose quorums would no longer overlap, and is applied all the same', async () => {
    await cluster.settle(api().putBucket('carts', { r: 1, w: 2 }, TIMEOUT_MS));
    await stage({ kind: 'replication', n: 3 });
    const { epoch: planned, warnings } = await plan();
    expect(warnings).toMatchObject([{ code: 'quorums-apart', bucket: 'carts', prevents: false }]);
    await apply(planned);
    expect((await cluster.settle(api('n3').changes.transfers())).transfers).toHaveLength(8);
  });
});

describe('a member that is lost', () => {
  const lose = async (id: string) => {
    await cluster.crash(id);
    const seenAs = () =>
      api()
        .cluster()
        .members.find((member) => member.id === id)?.seenAs;
    await cluster.until(() => seenAs() === 'down', `${id} to be missed`);
  };

  it('is given up only while it cannot be reached', async () => {
    const replace: StagedChange = { kind: 'replace', dead: n3, with: n1 };
    await expect(stage(replace)).rejects.toMatchObject({ code: 'conflict', message: /n3 can be reached/ });
    await lose('n3');
    await stage(replace);
    await cluster.start(['n3']);
    await cluster.until(() => api().cluster().members[2]?.seenAs === 'up', 'n3 to be back');
    const { epoch: planned, warnings } = await plan();
    expect(warnings).toMatchObject([{ code: 'dead-is-up', prevents: true }]);
    await expect(apply(planned)).rejects.toMatchObject({ code: 'conflict', message: /n3 can be reached/ });
    await lose('n3');
    await apply((await plan()).epoch);
    expect(api().cluster().members[2]?.state).toBe('down');
  });

  it('gives up its copies first where there are to be fewer, and no key loses its quorum', async () => {
    await stage({ kind: 'replication', n: 3 });
    await apply((await plan()).epoch);
    await cluster.until(isAtRest, 'every copy in place');
    await write(16);
    await lose('n3');
    await stage({ kind: 'replication', n: 2 });
    const { epoch: planned, balance, warnings } = await plan('n2');
    expect([balance.n1, balance.n2, balance.n3].map((one) => one?.after.partitions)).toEqual([8, 8, 0]);
    expect(warnings).toMatchObject([{ code: 'owner-is-down', prevents: false }]);
    await apply(planned, 'n2');
    await write(16, 'quorum');
    const { transfers } = await cluster.settle(api().changes.transfers());
    expect(new Set(transfers.map(({ waitsFor }) => waitsFor))).toEqual(new Set(['n3, which does not answer']));

    await stage({ kind: 'replace', dead: n3, with: n1 });
    await apply((await plan()).epoch);
    await cluster.until(isAtRest, 'the change to end without n3');
    expect(
      api()
        .cluster()
        .members.map(({ id }) => id),
    ).toEqual(['n1', 'n2']);
    await write(16, 'quorum');
  });

  it('gets copies again, once it is back, with the weight that it has', async () => {
    await stage({ kind: 'replication', n: 3 });
    await apply((await plan()).epoch);
    await cluster.until(isAtRest, 'three copies');
    await lose('n3');
    await stage({ kind: 'replication', n: 2 });
    await apply((await plan()).epoch);
    await cluster.start(['n3']);
    await cluster.until(isAtRest, 'two copies');
    await stage({ kind: 'weight', id: n3, weight: 1 });
    const { epoch: planned, balance } = await plan();
    expect(balance.n3?.before.partitions).toBe(0);
    expect([5, 6]).toContain(balance.n3?.after.partitions);
    await apply(planned);
    await cluster.until(isAtRest, 'an even spread');
    await write(16);
  });

  it('costs a partition its quorum only if that is accepted', async () => {
    await lose('n3');
    // Partitions of n1 and n2 would be left to n3 and one of them.
    await stage({ kind: 'leave', id: n2 });
    const { epoch: planned, warnings } = await plan();
    const loss = warnings.find(({ code }) => code === 'quorum-loss');
    expect(loss?.detail).toMatch(/^[23] of 8 partitions would have no quorum until n3 is back, with all data$/);
    await expect(apply(planned)).rejects.toMatchObject({
      code: 'conflict',
      message: /no quorum.*accept the quorum loss/,
    });
    await cluster.settle(api().changes.apply(epoch(planned), TIMEOUT_MS, true));
    expect(api().cluster().members[1]?.state).toBe('leaving');
  });

  it('is not expected to hand over its data', async () => {
    await cluster.stop('n3');
    await cluster.until(() => api().cluster().members[2]?.seenAs === 'down', 'n3 to be missed');
    await stage({ kind: 'leave', id: n3 });
    expect((await plan()).warnings).toMatchObject([{ code: 'leaving-is-down', prevents: false }]);
  });
});

describe('a change that was a mistake', () => {
  it('can be dropped alone, unless others need it', async () => {
    await introduce('n4');
    await stage({ kind: 'join', id: n4 });
    await stage({ kind: 'weight', id: n4, weight: 2 });
    await stage({ kind: 'weight', id: n1, weight: 3 });
    const drop = (change: StagedChange) => cluster.settle(api('n2').changes.discard(TIMEOUT_MS, change));
    const needed = {
      code: 'conflict',
      message: 'another staged change needs this one: without it, n4 is not a member',
    };
    await expect(drop({ kind: 'join', id: n4 })).rejects.toMatchObject(needed);
    await expect(drop({ kind: 'weight', id: n1, weight: 2 })).rejects.toMatchObject({ code: 'conflict' });
    await drop({ kind: 'weight', id: n4, weight: 2 });
    expect((await plan()).changes.map(({ kind }) => kind)).toEqual(['join', 'weight']);
  });

  it('is dropped by letting in the member that was to leave', async () => {
    await stage({ kind: 'leave', id: n3 });
    await stage({ kind: 'join', id: n3 });
    expect((await plan()).changes).toEqual([]);
  });

  it.each<[string, StagedChange, StagedChange]>([
    ['leave', { kind: 'leave', id: n3 }, { kind: 'join', id: n3 }],
    ['weight', { kind: 'weight', id: n1, weight: 9 }, { kind: 'weight', id: n1, weight: 1 }],
    ['replication', { kind: 'replication', n: 3 }, { kind: 'replication', n: 2 }],
  ])('%s is taken back while copies move', async (_, change, back) => {
    await write(64);
    const before = api()
      .ring()
      .partitions.map(({ owners }) => owners.toSorted());
    await stage(change);
    await apply((await plan()).epoch);
    expect(isAtRest()).toBe(false);
    await stage(back);
    expect((await plan()).changes).toEqual([back]);
    await apply((await plan()).epoch);
    await cluster.until(isAtRest, 'every copy in place');
    expect(
      api()
        .ring()
        .partitions.map(({ owners }) => owners.toSorted()),
    ).toEqual(before);
    expect(
      api()
        .cluster()
        .members.map(({ state }) => state),
    ).toEqual(['active', 'active', 'active']);
  });
});

it('the ring shows where a partition is moving', async () => {
  await stage({ kind: 'leave', id: n3 });
  await apply((await plan()).epoch);
  const { partitions } = api().ring();
  for (const { owners, next } of partitions) {
    if (owners.includes(n3)) expect(next?.toSorted()).toEqual(['n1', 'n2']);
  }
  expect(partitions.some(({ next }) => next !== null)).toBe(true);
});
