import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import dns from 'node:dns';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type CannedAnswer, CannedServer, closedAddress, FACTS, problem } from '../../../test/support/canned-server.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { packDocument } from '../../platform/encoding/message-pack.ts';
import { QuorateClient } from '../quorate-client.ts';
import { readyCheck } from '../routing/failed-nodes.ts';
import { FixedOrder } from '../routing/node-order.ts';
import { Transport } from './transport.ts';

const SERVED: CannedAnswer = { status: 204, headers: FACTS };
const NOT_READY = problem(503, 'not-ready', 'Not ready', 'starting');

function overloaded(retryAfter?: string): CannedAnswer {
  const response = problem(429, 'overloaded', 'Overloaded', 'full', { outcome: 'not_applied' });
  if (typeof response === 'string' || retryAfter === undefined) return response;
  return { ...response, headers: { ...response.headers, 'retry-after': retryAfter } };
}

const servers: CannedServer[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  await Promise.all(servers.splice(0).map((server) => server.stop()));
});

/** A node that sends these responses one after another, and then repeats the last one. */
async function answering(...responses: readonly [CannedAnswer, ...CannedAnswer[]]): Promise<CannedServer> {
  const left = [...responses];
  const server = await CannedServer.start(() => (left.length > 1 ? left.shift() : left[0]) ?? SERVED);
  servers.push(server);
  return server;
}

/** Resolves when this process starts its next connection. */
function nextConnection(): Promise<void> {
  return new Promise((resolve) => {
    const begun = (): void => {
      unsubscribe('net.client.socket', begun);
      resolve();
    };
    subscribe('net.client.socket', begun);
  });
}

/** The address under a hostname that resolves to two loopback addresses; no other name resolves until the test ends. */
function byName(address: string): string {
  const both = ['127.0.0.1', '127.0.0.2'].map((loopback) => ({ address: loopback, family: 4 }));
  const lookup = (_name: string, _options: object, done: (error: null, addresses: object) => void) => done(null, both);
  vi.spyOn(dns, 'lookup').mockImplementation(lookup as unknown as typeof dns.lookup);
  return address.replace('127.0.0.1', 'cluster.test');
}

describe('a write that was never sent goes to the next node, and its error says not_applied:', () => {
  const cases: readonly (readonly [string, () => Promise<string>, RegExp])[] = [
    ['nothing listens', closedAddress, /ECONNREFUSED/],
    ['a name with several addresses', async () => byName(await closedAddress()), /ECONNREFUSED/],
    ['HTTPS to a node that speaks HTTP', async () => `https://${(await answering(SERVED)).address}`, /ERR_SSL/],
  ];
  it.each(cases)('%s', async (_name, addressOf, reason) => {
    const next = await answering(SERVED);
    const address = await addressOf();
    const error = { code: 'unreachable', outcome: 'not_applied', message: expect.stringMatching(reason) };
    await expect(new QuorateClient([address]).put('b', 'k', 'v')).rejects.toMatchObject(error);
    await new QuorateClient([address, next.address]).put('b', 'k', 'v');
    expect(next.requests).toHaveLength(1);
  });
});

describe('when no node takes a request', () => {
  it('all are asked once more, since one may have been restarted before the next was stopped', async () => {
    const nodes = [await answering(NOT_READY), await answering(NOT_READY, SERVED)];
    await new QuorateClient(nodes.map(({ address }) => address)).put('b', 'k', 'v');
    expect(nodes.map(({ requests }) => requests.length)).toEqual([2, 2]);
  });

  it('the error comes after the second round', async () => {
    const node = await answering(problem(503, 'quorum-impossible', 'Quorum impossible', '2 of 3'));
    const error = { code: 'quorum-impossible' };
    await expect(new QuorateClient([node.address]).put('b', 'k', 'v')).rejects.toMatchObject(error);
    expect(node.requests).toHaveLength(2);
  });

  it('data is asked for until the cluster has started, or the time is over', async () => {
    const node = await answering(NOT_READY, NOT_READY, NOT_READY, SERVED);
    await new QuorateClient([node.address]).put('b', 'k', 'v');
    expect(node.requests).toHaveLength(4);
    const other = await answering(NOT_READY, NOT_READY, {
      status: 200,
      body: '{"r":2,"w":2,"conflict":"siblings","valueBytes":1}',
    });
    expect(await new QuorateClient([other.address]).bucket('b').properties()).toMatchObject({ r: 2 });
    expect(other.requests).toHaveLength(3);
    const late = await answering(NOT_READY);
    const client = new QuorateClient([late.address], { deadlineMs: 1000 });
    // On a busy machine the time can end during a request.
    await expect(client.get('b', 'k')).rejects.toThrow(/starting|within 1000 ms/);
  });

  it('nodes that do not listen yet are waited for', async () => {
    const address = await closedAddress();
    const port = Number(address.split(':').at(-1));
    const written = new QuorateClient([address]).put('b', 'k', 'v');
    for (let attempt = 1; attempt <= 3; attempt++) await nextConnection();
    const late = await CannedServer.start(() => SERVED, undefined, port);
    servers.push(late);
    await written;
    expect(late.requests).toHaveLength(1);
  });

  it('a put is marked as the first attempt only while no node can have applied it', async () => {
    const marksIn = ({ requests }: CannedServer) => requests.map(({ headers }) => headers['idempotency-age'] === '0');
    const unknown = problem(504, 'quorum-not-met', 'Too few', '1 of 2', { outcome: 'unknown' });
    for (const [failure, marks] of [
      [overloaded('0'), [true, true]],
      ['cut', [true, false]],
      [unknown, [true, false]],
    ] as const) {
      // With one address the retry is a new round, and with two it is part of the first.
      for (const hosts of [['127.0.0.1'], ['127.0.0.1', 'localhost']]) {
        const node = await answering(failure, SERVED);
        const urls = hosts.map((host) => node.address.replace('127.0.0.1', host));
        await new QuorateClient(urls, { retryWrites: true }).put('b', 'k', 'v');
        expect(marksIn(node).filter((_, i) => node.requests[i]?.method === 'PUT')).toEqual(marks);
      }
    }
  });

  it('a retry has an age above 0, however soon it follows the first attempt', async () => {
    const node = await answering('cut', SERVED);
    const urls = [node.address, node.address.replace('127.0.0.1', 'localhost')];
    const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    await new QuorateClient(urls, { retryWrites: true }).put('b', 'k', 'v').finally(() => now.mockRestore());
    const puts = node.requests.filter(({ method }) => method === 'PUT');
    expect(puts.map(({ headers }) => headers['idempotency-age'])).toEqual(['0', '1']);
  });

  it("a put with a key of the program's own is never marked, and shares no batch with one that is", async () => {
    const items = packDocument({ items: Array(2).fill({ status: 204, context: 'C' }) });
    const node = await answering({ status: 200, headers: FACTS, body: items });
    const client = new QuorateClient([node.address], { retryWrites: true, batch: true });
    await Promise.all([
      ...['a', 'b'].map((key) => client.put('b', key, 'generated')),
      client.put('b', 'c', 'given', { idempotencyKey: 'c' }),
      client.delete('b', 'd', { idempotencyKey: 'given' }),
    ]);
    const sent = node.requests.map(({ headers, body }) => [body.includes('given'), headers['idempotency-age'] === '0']);
    expect(sent.toSorted()).toEqual([
      [false, true],
      [true, false],
    ]);
  });

  it("a write with a key of the program's own never claims an age, since an earlier call may have sent it", async () => {
    const unknown = problem(504, 'quorum-not-met', 'Too few', '1 of 2', { outcome: 'unknown' });
    const node = await answering('cut', unknown, SERVED);
    await new QuorateClient([node.address]).put('b', 'k', 'v', { idempotencyKey: 'given' });
    expect(node.requests.map(({ headers }) => headers['idempotency-age'])).toEqual([undefined, undefined, undefined]);
  });

  it('batched puts that fail after a lost response are retried as puts that may have been applied', async () => {
    const refused = { status: 503, error: { code: 'quorum-impossible', detail: 'too few', outcome: 'not_applied' } };
    const node = await answering(
      'cut',
      { status: 200, headers: FACTS, body: packDocument({ items: [refused, refused] }) },
      SERVED,
    );
    const client = new QuorateClient([node.address], { retryWrites: true, batch: true });
    await Promise.all(['a', 'b'].map((key) => client.put('b', key, 'v')));
    expect(node.requests.map(({ headers }) => headers['idempotency-age'] === '0')).toEqual([true, false, false, false]);
  });

  it('a write that all have refused is as new as at first, and one that may have been done grows older', async () => {
    // On a busy machine some time passes before the first one is sent. The pause between two is 400 ms.
    const ageIn = (node: CannedServer) =>
      node.requests.map(({ headers }) => Number(headers['idempotency-age'] ?? 0) > 390);
    const rejected = await answering(NOT_READY, SERVED);
    await new QuorateClient([rejected.address]).create('b', 'k', 'v');
    expect(ageIn(rejected)).toEqual([false, false]);
    const lost = await answering('cut', NOT_READY, SERVED);
    await new QuorateClient([lost.address]).create('b', 'k', 'v');
    expect(ageIn(lost)).toEqual([false, true, true]);
  });

  it('who asks about the cluster is soon told that it starts', async () => {
    const node = await answering(NOT_READY);
    await expect(new QuorateClient([node.address]).cluster()).rejects.toMatchObject({ code: 'not-ready' });
    expect(node.requests).toHaveLength(2);
  });

  it('the error is that of a node which answered, and not that another one is away', async () => {
    const node = await answering(problem(503, 'quorum-impossible', 'Quorum impossible', '2 of 3'));
    const addresses = [await closedAddress(), node.address, await closedAddress()];
    await expect(new QuorateClient(addresses).get('b', 'k')).rejects.toMatchObject({ code: 'quorum-impossible' });
  });

  it('all are asked again when those that have too much to do say that they may be', async () => {
    const nodes = [await answering(overloaded('0'), SERVED), await answering(NOT_READY)];
    await new QuorateClient(nodes.map(({ address }) => address)).put('b', 'k', 'v');
    expect(nodes.map(({ requests }) => requests.length)).toEqual([2, 1]);
  });

  it('none is asked again when that would be after the deadline', async () => {
    const node = await answering(overloaded('3600'));
    const rejected = { code: 'overloaded', problem: { retryAfterS: 3600 } };
    await expect(new QuorateClient([node.address]).put('b', 'k', 'v')).rejects.toMatchObject(rejected);
    expect(node.requests).toHaveLength(1);
  });

  it('none is asked again when one has too much to do, and does not say for how long', async () => {
    const nodes = [await answering(overloaded()), await answering(NOT_READY)];
    const client = new QuorateClient(nodes.map(({ address }) => address));
    await expect(client.put('b', 'k', 'v')).rejects.toMatchObject({ code: 'not-ready' });
    expect(nodes.map(({ requests }) => requests.length)).toEqual([1, 1]);
  });

  it('a write that one may have applied is not repeated', async () => {
    const nodes = [await answering(NOT_READY), await answering('cut', SERVED)];
    const client = new QuorateClient(nodes.map(({ address }) => address));
    await expect(client.put('b', 'k', 'v')).rejects.toMatchObject({ code: 'no-answer', outcome: 'unknown' });
    expect(nodes.map(({ requests }) => requests.length)).toEqual([1, 1]);
  });
});

describe('an error of one node', () => {
  const failing = (outcome?: string) => problem(500, 'storage-failed', 'Storage failed', 'bad record', { outcome });

  it('that applied nothing sends a write to the next', async () => {
    const nodes = [await answering(failing('not_applied')), await answering(SERVED)];
    await new QuorateClient(nodes.map(({ address }) => address)).put('b', 'k', 'v');
    expect(nodes.map(({ requests }) => requests.length)).toEqual([1, 1]);
  });

  it('that does not say so ends a write, and sends a read to the next', async () => {
    const nodes = [await answering(failing()), await answering({ status: 200, headers: FACTS })];
    const addresses = nodes.map(({ address }) => address);
    await expect(new QuorateClient(addresses).put('b', 'k', 'v')).rejects.toMatchObject({ code: 'storage-failed' });
    expect(nodes[1]?.requests).toEqual([]);
    expect(await new QuorateClient(addresses).get('b', 'k')).toMatchObject({ kind: 'value' });
  });
});

it('a node that closes its connections is about to stop: the next request goes to another', async () => {
  const leaving = await answering({ status: 204, headers: { ...FACTS, connection: 'close' } });
  const staying = await answering(SERVED);
  const client = new QuorateClient([leaving.address, staying.address]);
  for (let i = 0; i < 3; i++) await client.put('b', 'k', 'v');
  expect([leaving, staying].map(({ requests }) => requests.length)).toEqual([1, 2]);
});

it('a node that was away gets no request until it is ready, and then all of them again', async () => {
  let state: CannedAnswer = 'cut';
  const [first, second] = [await CannedServer.start(() => state), await answering(SERVED)];
  servers.push(first);
  const clock = new ManualClock();
  const transport = new Transport(new FixedOrder([first.address, second.address], readyCheck(), clock));
  /** The requests that each node gets, of ten, and the other requests to the first one. */
  const send = async () => {
    for (const { requests } of [first, second]) requests.length = 0;
    for (let i = 0; i < 10; i++)
      await transport.send({ method: 'GET', target: '/v1/kv/b/k', headers: {}, deadlineMs: 5000 });
    const asked = [first, second].map(
      ({ requests }) => requests.filter(({ target }) => target.startsWith('/v1/')).length,
    );
    return [...asked, first.requests.length - (asked[0] ?? 0)];
  };
  expect(await send()).toEqual([1, 10, 0]);
  const later = (): ReturnType<typeof send> => {
    clock.advance(5000);
    return send();
  };
  for (state of ['cut', NOT_READY] as const)
    for (let checks = 0; checks === 0; ) {
      const [toFirst, toSecond, others = 0] = await later();
      expect([toFirst, toSecond]).toEqual([0, 10]);
      checks += others;
    }
  state = SERVED;
  await expect.poll(later).toEqual([10, 0, 0]);
});
