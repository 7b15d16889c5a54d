/** All links are slow, so no node is to blame. The proposers of a key must not preempt each other until it is too late. */

import { describe, expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import type { WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster, randomOf } from '../../support/in-process-cluster.ts';
import { itemsUpTo } from '../../support/large-lists.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { redisUpdate } from '../../support/redis-updates.ts';
import { errorOf, get, incrementBy, patchWith, put, valuesOf } from '../../support/requests.ts';
import { delayLinks } from '../../support/slow-links.ts';

const CLIENTS = [0, 1, 2, 3, 4, 5];
const REQUESTS_EACH = 8;
/** Long enough for heartbeats to measure the links. */
const MEASURED_MS = 2000;

type Keys = ReturnType<InProcessCluster['node']>['api']['keys'];
type Request = (keys: Keys, client: number) => Promise<unknown>;

async function started() {
  const cluster = new InProcessCluster({ zones: 1 });
  await cluster.start();
  const { api } = cluster.node('n1');
  await cluster.settle(api.putBucket('b', { conflict: 'refuse' }, 2000));
  await cluster.pass(MEASURED_MS);
  const [first = '', second = '', third = ''] = api.ringOf('b', 'k').owners;
  const random = randomOf('links');
  const links = { varying: () => 200 * random.next(), steady: () => 40 };
  /** The nodes that have sent an accept. */
  const proposers = new Set<string>();

  function slowDown(kind: keyof typeof links): void {
    delayLinks(cluster, (from, _to, message) => {
      if (requestMethod(message) === METHOD.accept) proposers.add(from);
      return links[kind]();
    });
  }

  /** The clients are spread over the nodes. Returns the errors that they got. */
  async function run(request: Request, nodes: readonly string[] = cluster.ids): Promise<readonly string[]> {
    const errors: string[] = [];
    const clients = CLIENTS.map(async (client) => {
      const { keys } = cluster.node(nodes[client % nodes.length] ?? '').api;
      for (let i = 0; i < REQUESTS_EACH; i++) await request(keys, client).catch((error) => errors.push(String(error)));
    });
    await cluster.settle(Promise.all(clients));
    return errors;
  }
  return { cluster, first, second, third, proposers, slowDown, run };
}

function ofOwnKey(more: Partial<WriteRequest>): Request {
  return (keys, client) => keys.write(put(`k${client}`, 'v', more));
}

const EMPTY_OBJECT = { kind: 'put', value: Buffer.from('{}'), contentType: 'application/json', meta: [] } as const;
const increment = put('k', '', { change: incrementBy(1) });

describe('right after the links have begun to vary by 200 ms, clients with keys of their own lose no', () => {
  it.each<[string, Request]>([
    ['put', ofOwnKey({})],
    ['increment', ofOwnKey({ change: incrementBy(1) })],
    ['patch', ofOwnKey({ change: patchWith({ seen: true }), returnValue: true })],
    ['Redis command', ofOwnKey({ change: redisUpdate([['GETSET', 'a long reply']]) })],
  ])('%s', async (name, request) => {
    const { slowDown, run } = await started();
    if (name === 'patch') await run(ofOwnKey({ change: EMPTY_OBJECT }));
    slowDown('varying');
    expect(await run(request)).toEqual([]);
  });
});

describe.each(['varying', 'steady'] as const)('on %s links', (kind) => {
  async function measured() {
    const world = await started();
    world.slowDown(kind);
    await world.cluster.pass(MEASURED_MS);
    return world;
  }

  it('a busy key keeps one proposer, also for reads that need a round', async () => {
    const { cluster, first, proposers, run } = await measured();
    expect(await run((keys, client) => (client < 3 ? keys.write(increment) : keys.get(get('k'))))).toEqual([]);
    expect([...proposers]).toEqual([first]);
    const counted = await cluster.settle(cluster.node(first).api.keys.get(get('k')));
    expect(valuesOf(counted)).toEqual([`${3 * REQUESTS_EACH}`]);
  });

  it('no item of a batch fails', async () => {
    const { run } = await measured();
    const batchOf = (client: number) => CLIENTS.map((item) => put(`k${client}-${item}`, 'v'));
    expect(await run((keys, client) => Promise.all(keys.writeAll(batchOf(client))))).toEqual([]);
  });

  it('no push to a paged list fails', async () => {
    const { run } = await measured();
    expect(await run(ofOwnKey({ change: redisUpdate([['RPUSH', ...itemsUpTo(20)]]) }))).toEqual([]);
  });

  it('a frozen proposer is still overtaken', async () => {
    const { cluster, first, second, third, run } = await measured();
    cluster.pause(first);
    expect(await run((keys) => keys.write(increment), [second, third])).toEqual([]);
  });
});

it('a proposer keeps its place although a request to it has timed out', async () => {
  const { cluster, first, third } = await started();
  const { api, membership } = cluster.node(third);
  cluster.loses = (_from, _to, message) => requestMethod(message) === METHOD.agree;
  await cluster.settle(errorOf(api.keys.write(put('k', 'v', { w: 'all' }))));
  await cluster.pass(100);
  expect(membership.detector.isSteady(nodeId(first), cluster.clock.monotonicMs())).toBe(true);
});
