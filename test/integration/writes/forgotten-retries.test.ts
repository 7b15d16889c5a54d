/** The retry of a write that its busy key has forgotten (rule retries-are-recognised). */
import { describe, expect, it } from 'vitest';
import { RECEIPTS_KEPT } from '../../../src/core/idempotency/receipt-quotas.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, remove, valuesOf } from '../../support/requests.ts';

const COPYING: readonly unknown[] = [METHOD.sync, METHOD.unchanged, METHOD.missing, METHOD.compare, METHOD.replicate];

/** Five nodes, of which the first three own the key. */
async function start(conflict: 'siblings' | 'lww' = 'siblings') {
  const cluster = new InProcessCluster({ nodes: 5, partitions: 1, zones: 5 });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.putBucket('b', { conflict }, 2000));
  await cluster.pass(3000);
  const nodes = cluster.node('n1').api.ringOf('b', 'k').preferenceList;
  const [one = '', two = '', three = '', outsider = ''] = nodes;
  const write = (node: string, request: WriteRequest) => cluster.settle(cluster.node(node).api.keys.write(request));
  const read = (r: 2 | 'all' = 'all') => cluster.settle(cluster.node(two).api.keys.get(get('k', { r })));
  return {
    ...{ cluster, nodes, one, two, three, outsider, write, read },
    /** Returns the request as its client would retry it at any later time. */
    attempt(request: WriteRequest) {
      const sentMs = cluster.clock.monotonicMs();
      const first = { ...request, idempotencyKey: 'first', ageMs: 0 };
      return { first, retry: () => ({ ...first, ageMs: Math.ceil(cluster.clock.monotonicMs() - sentMs) + 1 }) };
    },
    async overwrite() {
      for (let i = 0; i <= RECEIPTS_KEPT; i++)
        await write(two, put('k', 'later', { idempotencyKey: `${i}`, ageMs: 0 }));
    },
    async restart(...ids: string[]) {
      for (const id of ids) await cluster.crash(id);
      await cluster.start(ids);
      await cluster.pass(3000);
    },
  };
}

type Started = Awaited<ReturnType<typeof start>>;

describe.each<[string, 'siblings' | 'lww', (started: Started) => Promise<WriteRequest>]>([
  ['a put', 'siblings', async () => put('k', 'first')],
  ['a put with a context', 'siblings', async ({ read }) => put('k', 'first', { context: (await read()).context })],
  ['a delete', 'siblings', async () => remove('k')],
  ['a put under lww', 'lww', async () => put('k', 'first')],
])('the retry of %s, nine writes after its first attempt', (_, conflict, requestOf) => {
  async function afterLaterWrites(before: (started: Started) => void = () => {}) {
    const started = await start(conflict);
    const { first, retry } = started.attempt(await requestOf(started));
    before(started);
    await started.write(started.one, first);
    started.cluster.loses = () => false;
    await started.overwrite();
    return { ...started, retry };
  }

  it('succeeds at every node, and changes nothing', async () => {
    const { nodes, write, retry, read } = await afterLaterWrites();
    for (const node of nodes) await write(node, retry());
    expect(valuesOf(await read())).toEqual(['later']);
  });

  it('is recognised at an owner that has missed that attempt, while its coordinator is down', async () => {
    const { cluster, one, three, write, retry, read } = await afterLaterWrites(({ cluster, three }) => {
      cluster.loses = (_from, to, message) => to === three && COPYING.includes(requestMethod(message));
    });
    await cluster.crash(one);
    await write(three, retry());
    expect(valuesOf(await read(2))).toEqual(['later']);
  });

  it('is recognised by the last owner that has not restarted', async () => {
    const { one, two, outsider, write, retry, read, restart } = await afterLaterWrites();
    await restart(one, two);
    for (const node of [one, outsider]) await write(node, retry());
    expect(valuesOf(await read())).toEqual(['later']);
  });

  it('ends as unknown once all owners have restarted', async () => {
    const { one, two, three, outsider, write, retry, read, restart } = await afterLaterWrites();
    await restart(one, two, three);
    for (const node of [one, outsider]) {
      const { details } = await errorOf(write(node, retry()));
      expect(details).toMatchObject({ outcome: 'unknown', retryable: false });
    }
    expect(valuesOf(await read())).toEqual(['later']);
  });
});

describe('a retry whose first attempt was lost', () => {
  it('is applied to a busy key, also after one owner has restarted', async () => {
    const { one, write, attempt, overwrite, read, restart } = await start();
    const { retry } = attempt(put('k', 'first'));
    await overwrite();
    await restart(one);
    await write(one, retry());
    expect(valuesOf(await read())).toEqual(['first']);
  });

  it('is applied after all owners have restarted, if the receipts of its key reach back to it', async () => {
    const { cluster, one, two, three, write, attempt, overwrite, read, restart } = await start();
    await overwrite();
    await cluster.pass(2000);
    const { retry } = attempt(put('k', 'first'));
    await restart(one, two, three);
    await write(one, retry());
    expect(valuesOf(await read())).toEqual(['first']);
  });

  it('may be sent again if an owner that is down can still rule its first attempt out', async () => {
    const { cluster, one, three, write, attempt, overwrite, read, restart } = await start();
    const { retry } = attempt(put('k', 'first'));
    await overwrite();
    await restart(one);
    for (const id of cluster.ids) if (id !== three) cluster.cut(three, id);
    expect((await errorOf(write(one, retry()))).details).toMatchObject({ outcome: 'unknown', retryable: true });
    for (const id of cluster.ids) if (id !== three) cluster.mend(three, id);
    await cluster.pass(2000);
    await write(one, retry());
    expect(valuesOf(await read())).toEqual(['first']);
  });

  it('is never refused if it has no age', async () => {
    const { one, two, three, write, overwrite, read, restart } = await start();
    await overwrite();
    await restart(one, two, three);
    await write(one, put('k', 'first', { idempotencyKey: 'first' }));
    expect(valuesOf(await read())).toEqual(['first']);
  });

  it('is not taken for a write with its name to another key', async () => {
    const { one, write, attempt, read } = await start();
    const { first, retry } = attempt(put('k', 'first'));
    await write(one, { ...first, key: 'other' });
    await write(one, retry());
    expect(valuesOf(await read())).toEqual(['first']);
  });

  it('is not taken for a write with its name to a bucket that was deleted', async () => {
    const { cluster, one, write, attempt, read } = await start();
    await write(one, attempt(put('k', 'first')).first);
    await cluster.settle(cluster.node(one).api.deleteBucket('b', 2000));
    await cluster.pass(10_000);
    await write(one, attempt(put('k', 'first')).retry());
    expect(valuesOf(await read())).toEqual(['first']);
  });
});
