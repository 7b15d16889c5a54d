/** What the option `degrade` sends, to nodes that respond as each test says. */
import { once } from 'node:events';
import { afterEach, describe, expect, it } from 'vitest';
import {
  type CannedAnswer,
  CannedServer,
  closedAddress,
  FACTS,
  problem,
  type RecordedRequest,
} from '../../../test/support/canned-server.ts';
import type { ClientOptions } from '../calls/call-options.ts';
import { QuorateClient } from '../quorate-client.ts';

const servers: CannedServer[] = [];
afterEach(() => Promise.all(servers.splice(0).map((server) => server.stop())));

const DEGRADE = { degrade: true } as const;
const ORDINARY = { linearizable: false };
const REFUSED = problem(503, 'quorum-impossible', 'Quorum impossible', '1 of 2', {
  ...ORDINARY,
  outcome: 'not_applied',
});
const UNKNOWN = problem(504, 'quorum-not-met', 'Quorum not met', '1 of 2', { ...ORDINARY, outcome: 'unknown' });
const NOT_READY = problem(503, 'not-ready', 'Not ready', 'starting', { outcome: 'not_applied' });
const OVERLOADED = problem(429, 'overloaded', 'Overloaded', 'full', { outcome: 'not_applied' });
const BAD_GATEWAY: CannedAnswer = { status: 502, body: 'Bad Gateway' };
const WRITTEN: CannedAnswer = { status: 204, headers: FACTS };
const WRITTEN_BY_ONE: CannedAnswer = { status: 204, headers: { ...FACTS, 'quorate-quorum': 'w=1/1; owners=1' } };

/**
 * Nodes that respond so to a write with its usual quorum, serve one with `w=1`, and hide their views. `log`: the
 * writes, each with the index of its node.
 */
async function start(usual: readonly CannedAnswer[], options: ClientOptions = { retryWrites: true }) {
  const log: string[] = [];
  const writes: RecordedRequest[] = [];
  for (const [i, answer] of usual.entries()) {
    const respond = (request: RecordedRequest): CannedAnswer => {
      if (request.method === 'GET') return { status: 404 };
      log.push(`${i} ${request.target.split('?')[1] ?? 'usual'}`);
      writes.push(request);
      return request.target.includes('w=1') ? WRITTEN_BY_ONE : answer;
    };
    servers.push(await CannedServer.start(respond));
  }
  const urls = servers.map(({ address }) => address);
  return { client: new QuorateClient(urls, options), urls, log, writes };
}

const agesOf = (writes: readonly RecordedRequest[]) => writes.map(({ headers }) => Number(headers['idempotency-age']));

describe('a keyed write', () => {
  it('lowers only `w` once every node has refused it, and is still a first attempt', async () => {
    const { client, log, writes } = await start([REFUSED, REFUSED]);
    expect((await client.put('b', 'k', 'v', DEGRADE)).facts.degraded).toBe(true);
    expect([log, agesOf(writes)]).toEqual([
      ['0 usual', '1 usual', '0 w=1'],
      [0, 0, 0],
    ]);
  });

  it('goes with its key and an age to the node that may have stored it', async () => {
    const { client, log, writes } = await start([REFUSED, UNKNOWN, REFUSED]);
    await client.put('b', 'k', 'v', DEGRADE);
    expect(log).toEqual(['0 usual', '1 usual', '2 usual', '1 w=1']);
    expect(agesOf(writes).map((ageMs) => ageMs > 0)).toEqual([false, false, true, true]);
    expect(new Set(writes.map(({ headers }) => headers['idempotency-key'])).size).toBe(1);
  });

  it('is not degraded if a later node reaches the quorum', async () => {
    const { client, log } = await start([UNKNOWN, WRITTEN]);
    expect((await client.put('b', 'k', 'v', DEGRADE)).facts.degraded).toBeUndefined();
    expect(log).toEqual(['0 usual', '1 usual']);
  });

  it('is not degraded either if a node dies with it on the way there', async () => {
    const { client, log } = await start([REFUSED, 'cut', REFUSED, WRITTEN]);
    expect((await client.put('b', 'k', 'v', DEGRADE)).facts.degraded).toBeUndefined();
    expect(log).toEqual(['0 usual', '1 usual', '2 usual', '3 usual']);
  });

  it('is degraded although a node that died with it has hidden the missed quorum', async () => {
    const { client, log } = await start(['cut', REFUSED], {});
    await client.delete('b', 'k', { ...DEGRADE, idempotencyKey: 'once' });
    expect(log.at(-1)).toBe('1 w=1');
  });

  it('is served once, whatever `onDegraded` throws', async () => {
    const { client, log } = await start([UNKNOWN]);
    const warned = once(process, 'warning');
    await client.put('b', 'k', 'v', { ...DEGRADE, onDegraded: () => JSON.parse('{') });
    expect([log, String(await warned)]).toEqual([['0 usual', '0 w=1'], expect.stringContaining('onDegraded')]);
  });
});

describe('a write without a key', () => {
  it('lowers its read too', async () => {
    const { urls, log } = await start([REFUSED]);
    await new QuorateClient([await closedAddress(), ...urls]).put('b', 'k', 'v', DEGRADE);
    expect(log).toEqual(['0 usual', '0 r=1&w=1']);
  });

  it('is never repeated after an unknown outcome', async () => {
    const { client, log } = await start([UNKNOWN, WRITTEN], {});
    await expect(client.put('b', 'k', 'v', DEGRADE)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(log).toEqual(['0 usual']);
    await client.put('b', 'k', 'v', DEGRADE);
    expect(log).toEqual(['0 usual', '1 usual']);
  });
});

describe('a 5xx with another code', () => {
  const FULL = problem(507, 'disk-full', 'Disk full', 'no space', { outcome: 'not_applied' });

  it.each<readonly [string, readonly CannedAnswer[], ClientOptions]>([
    ['a keyed write', [REFUSED, BAD_GATEWAY, WRITTEN], { retryWrites: true }],
    ['a keyed write at its first node', [BAD_GATEWAY, REFUSED, WRITTEN], { retryWrites: true }],
    ['a write that was not applied', [REFUSED, FULL, WRITTEN], {}],
  ])('turns %s to the next node', async (_name, usual, options) => {
    const { client, log } = await start(usual, options);
    expect((await client.put('b', 'k', 'v', DEGRADE)).facts.degraded).toBeUndefined();
    expect(log.at(-1)).toBe('2 usual');
  });

  it('turns a read to the next node', async () => {
    for (const answer of [REFUSED, BAD_GATEWAY, { status: 200, headers: FACTS, body: 'v' }])
      servers.push(await CannedServer.start(({ target }) => (target.startsWith('/v1/kv') ? answer : { status: 404 })));
    const read = await new QuorateClient(servers.map(({ address }) => address)).get('b', 'k', DEGRADE);
    expect([read.kind, read.facts.degraded]).toEqual(['value', undefined]);
  });

  it('ends a write without a key, which may have been applied', async () => {
    const { client, log } = await start([REFUSED, BAD_GATEWAY, WRITTEN], {});
    await expect(client.put('b', 'k', 'v', DEGRADE)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(log).toEqual(['0 usual', '1 usual']);
  });

  it("keeps a write from a proxy that has given it for its node's view", async () => {
    const { urls, log } = await start([REFUSED]);
    const proxy = await CannedServer.start(() => BAD_GATEWAY);
    servers.push(proxy);
    await new QuorateClient([...urls, proxy.address]).put('b', 'k', 'v', DEGRADE);
    expect(log).toEqual(['0 usual', '0 r=1&w=1']);
  });
});

describe('the quorum stays', () => {
  it.each<readonly [string, readonly CannedAnswer[], string]>([
    ['if all nodes are overloaded', [OVERLOADED, OVERLOADED], 'overloaded'],
    ['if an overloaded node comes after one without a quorum', [REFUSED, OVERLOADED], 'overloaded'],
    ['if it comes before that one', [OVERLOADED, REFUSED], 'overloaded'],
    ['if it comes before one that is starting', [REFUSED, OVERLOADED, NOT_READY], 'overloaded'],
    ['while all nodes are starting', [NOT_READY, NOT_READY], 'not-ready'],
  ])('%s', async (_name, usual, code) => {
    const { client, log } = await start(usual, { deadlineMs: code === 'not-ready' ? 700 : 60_000 });
    const error = await client.put('b', 'k', 'v', DEGRADE).catch((cause) => cause);
    // On a busy machine, the deadline can pass during a request.
    expect([code, 'no-answer', 'unreachable']).toContain(error.code);
    expect(log.filter((line) => line.includes('w=1'))).toEqual([]);
  });

  it('for a conditional write', async () => {
    const { client, log } = await start([REFUSED]);
    await expect(client.create('b', 'k', 'v', DEGRADE)).rejects.toMatchObject({ code: 'quorum-impossible' });
    expect(new Set(log)).toEqual(new Set(['0 usual']));
  });
});

describe('a quorum that was missed because of a peer', () => {
  const missed = (more: object): CannedAnswer =>
    problem(503, 'quorum-impossible', 'Quorum impossible', '1 of 2', { ...ORDINARY, outcome: 'not_applied', ...more });
  const missedFor = (code: string): CannedAnswer => {
    const down = { node: 'n2', code: 'unreachable', reason: 'down' };
    return missed({ failed: [down, { node: 'n3', code, reason: 'in any words' }] });
  };

  it.each(['overloaded', 'not-ready'])('stays if the peer is %s', async (code) => {
    const { client, log } = await start([REFUSED, missedFor(code)]);
    await expect(client.put('b', 'k', 'v', DEGRADE)).rejects.toThrow('in any words');
    expect(log.filter((line) => line.includes('w=1'))).toEqual([]);
  });

  it.each(['unreachable', 'timeout', 'declined', 'disk-full'])('is lowered for the code %s', async (code) => {
    const { client } = await start([missedFor(code)]);
    expect((await client.put('b', 'k', 'v', DEGRADE)).facts.degraded).toBe(true);
  });

  it.each([true, undefined])('stays if `linearizable` is %s', async (linearizable) => {
    const { client, log } = await start([missed({ linearizable })]);
    await expect(client.put('b', 'k', 'v', DEGRADE)).rejects.toMatchObject({ code: 'quorum-impossible' });
    expect(log).toEqual(['0 usual']);
  });
});

describe('a degraded write in a cluster with more nodes than owners', () => {
  /** Two nodes that are cut off from all others. Only the second owns the key. */
  async function degradedWrite(options: { readonly sloppy?: true }): Promise<readonly string[]> {
    const ids = ['n1', 'n2', 'n3', 'n4', 'n5'];
    const facts = { ...ORDINARY, outcome: 'not_applied', required: 2, owners: ['n2', 'n3', 'n4'] };
    const missed = problem(503, 'quorum-impossible', 'Quorum impossible', '1 of 2', facts);
    const log: string[] = [];
    for (const node of ids.slice(0, 2)) {
      const members = ids.map((id) => ({ id, zone: id, state: 'active', seenAs: id === node ? 'up' : 'down' }));
      const view = { node, epoch: 1, n: 3, settings: { r: 'quorum', w: 'quorum' }, members };
      const respond = ({ method, target }: RecordedRequest): CannedAnswer => {
        if (target === '/v1/cluster') return { status: 200, body: JSON.stringify(view) };
        log.push(`${node} ${method} ${target}`);
        return target.includes('w=1') ? WRITTEN_BY_ONE : missed;
      };
      servers.push(await CannedServer.start(respond));
    }
    const urls = servers.map(({ address }) => address);
    await new QuorateClient(urls, { retryWrites: true }).put('b', 'k', 'v', { ...DEGRADE, ...options });
    return log;
  }

  it('goes to an owner that the error names, without a request for the ring, and without `sloppy`', async () => {
    expect(await degradedWrite({})).toEqual(['n1 PUT /v1/kv/b/k', 'n2 PUT /v1/kv/b/k?w=1']);
  });

  it('keeps the `sloppy` of its call', async () => {
    expect((await degradedWrite({ sloppy: true })).at(-1)).toMatch(/^n2 PUT (?=.*w=1).*sloppy=true/);
  });
});

describe('a call that asks for one replica', () => {
  const CALLS: readonly (readonly [string, (client: QuorateClient) => Promise<unknown>])[] = [
    ['get', (client) => client.get('b', 'k', { ...DEGRADE, r: 1 })],
    ['put', (client) => client.put('b', 'k', 'v', { ...DEGRADE, w: 'one' })],
    ['touch', (client) => client.touch('b', 'k', { ...DEGRADE, r: 1, w: 1 })],
  ];

  /** Makes a put and then the call, and returns the indexes of the nodes that got the call. */
  async function nodesOf(call: (client: QuorateClient) => Promise<unknown>, usual: readonly CannedAnswer[]) {
    const asked: number[] = [];
    for (const [i, answer] of usual.entries()) {
      const respond = ({ target }: RecordedRequest): CannedAnswer => {
        if (!target.startsWith('/v1/kv')) return { status: 404 };
        asked.push(i);
        if (target.endsWith('other')) return i === 0 ? REFUSED : { status: 200, headers: FACTS };
        return target.includes('?') ? { status: 200, headers: { ...FACTS, 'quorate-quorum': 'w=1/1;' } } : answer;
      };
      servers.push(await CannedServer.start(respond));
    }
    const urls = servers.map(({ address }) => address);
    const client = new QuorateClient(urls, { retryWrites: true });
    await client.put('b', 'k', 'v', DEGRADE);
    // A call without the option fails at the first node, which the client then asks last.
    await client.get('b', 'other').catch(() => undefined);
    asked.length = 0;
    await call(client);
    return asked;
  }

  it.each(CALLS)('goes to the node of the degraded calls: %s', async (_name, call) => {
    expect(await nodesOf(call, [UNKNOWN, REFUSED])).toEqual([0]);
  });

  it.each(CALLS)('avoids a node that is cut off, if no call was degraded: %s', async (_name, call) => {
    expect(await nodesOf(call, [UNKNOWN, WRITTEN])).toEqual([1]);
  });
});

it('with `batch: true`, a later call of the key waits for the lowered write', async () => {
  const { client, writes } = await start([REFUSED], { batch: true });
  await Promise.all([client.put('b', 'k', 'first', DEGRADE), client.put('b', 'k', 'second', { w: 1 })]);
  expect(writes.map(({ body }) => body)).toEqual(['first', 'first', 'second']);
});

it.each<readonly [string, (client: QuorateClient) => unknown, RegExp]>([
  ['pr', (client) => client.get('b', 'k', { ...DEGRADE, pr: 1 }), /degrade: expected none beside pr/],
  ['pw', (client) => client.counter('b', 'k').increment(1, { ...DEGRADE, pw: 2 }), /beside pw/],
  ['all', (client) => client.touch('b', 'k', { ...DEGRADE, w: 'all' }), /beside w: all/],
  ['each_quorum', (client) => client.update('b', 'k', () => 'v', { ...DEGRADE, r: 'each_quorum' }), /beside r: each/],
  ['a batch', (client) => client.batch('b', [], DEGRADE as object), /degrade: expected none/],
  ['an item', (client) => client.batch('b', [{ op: 'get', key: 'k', ...DEGRADE }]), /no option "degrade"/],
  // @ts-expect-error The type refuses it too.
  ['a patch', (client) => client.patch('b', 'k', [], { degrade: true }), /degrade: expected none, since a patch/],
  // @ts-expect-error The type refuses it too.
  ['a merge', (client) => client.merge('b', 'k', {}, { degrade: true }), /degrade: expected none, since a patch/],
  ['a listing', (client) => client.list('b', DEGRADE as object), /no option "degrade"/],
  ['a whole client', () => new QuorateClient(['a:1'], DEGRADE as object), /no option "degrade"/],
  ['a text', (client) => client.get('b', 'k', { degrade: 'yes' } as object), /degrade: expected true or false/],
  ['no function', (client) => client.get('b', 'k', { onDegraded: 1 } as object), /onDegraded: expected a function/],
])('the option is refused: %s', async (_name, call, message) => {
  await expect(async () => call(new QuorateClient([await closedAddress()]))).rejects.toThrow(message);
});
