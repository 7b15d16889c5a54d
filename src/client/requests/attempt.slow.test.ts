/** Calls to a node that hangs, or has many of them. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { FACTS, listenAlone } from '../../../test/support/canned-server.ts';
import { StoppedNode } from '../../../test/support/stopped-node.ts';
import type { ClientOptions } from '../calls/call-options.ts';
import { QuorateClient } from '../quorate-client.ts';

const running: (() => unknown)[] = [];
afterEach(async () => {
  await Promise.all(running.splice(0).map((stop) => stop()));
});

type Serve = (incoming: IncomingMessage, outgoing: ServerResponse) => void;

/** Responds to a read with the node's name, and to any write. */
const served =
  (name: string, log: string[]): Serve =>
  async (incoming, outgoing) => {
    const { method, url } = incoming;
    let bytes = 0;
    try {
      for await (const chunk of incoming) bytes += chunk.length;
    } catch {
      return;
    }
    if (url !== '/healthz') log.push(`${name} ${method} ${bytes}`);
    if (method === 'GET') outgoing.writeHead(200, FACTS).end(name);
    else outgoing.writeHead(204, FACTS).end();
  };

const awake = (serve: Serve): Promise<string> => listening(createServer(serve));

async function listening(server: Server): Promise<string> {
  await listenAlone(server);
  running.push(() => {
    server.closeAllConnections();
    return new Promise((resolve) => server.close(resolve));
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A node that responds to probes, but to no request. */
const hanging = (arrived = (): void => {}) =>
  awake((incoming, outgoing) => {
    if (incoming.url === '/healthz') outgoing.end('{}');
    else incoming.resume().once('end', arrived);
  });

async function stopped(serve: Serve): Promise<StoppedNode> {
  const node = await StoppedNode.start(serve);
  running.push(() => node.stop());
  return node;
}

/** A client of a, which is paused, and b. `log`: what they have served. */
async function withOneStopped(options: ClientOptions = {}) {
  const log: string[] = [];
  const a = await stopped(served('a', log));
  const client = new QuorateClient([a.address, await awake(served('b', log))], options);
  return { a, log, client };
}

describe('a node that accepts connections and answers nothing', () => {
  it.each<ClientOptions>([{}, { batch: true }])('is passed over (%j)', async (options) => {
    const { a, log, client } = await withOneStopped(options);
    const read = await client.get('b', 'k');
    expect(read.kind === 'value' && read.text()).toBe('b');
    await client.put('b', 'k', 'four');
    expect(log).toEqual(['b GET 0', 'b PUT 4']);
    a.goOn();
  });

  it.each<readonly [string, (client: QuorateClient) => Promise<unknown>]>([
    ['b PUT 1', (client) => client.put('b', 'k', 'v')],
    ['b PUT 0', (client) => client.put('b', 'k', '')],
    ['b DELETE 0', (client) => client.delete('b', 'k')],
  ])('is noticed by the next write, also if it has served one before: %s', async (line, write) => {
    const log: string[] = [];
    let stands = false;
    const stopping: Serve = (incoming, outgoing) => {
      if (!stands) served('a', log)(incoming, outgoing);
    };
    const a = createServer(stopping).on('checkContinue', (incoming, outgoing) => {
      if (stands) return;
      outgoing.writeContinue();
      stopping(incoming, outgoing);
    });
    const client = new QuorateClient([await listening(a), await awake(served('b', log))]);
    await client.put('b', 'k', 'v');
    stands = true;
    // On a busy machine the node seems distant, and such a node is trusted for 50 ms after its last response.
    await new Promise((resolve) => setTimeout(resolve, 60));
    await write(client);
    expect(log).toEqual(['a PUT 1', line]);
  });

  it('gets nothing of a large value, which would take its time', async () => {
    const { log, client } = await withOneStopped();
    await client.put('b', 'k', new Uint8Array(2 ** 24), { timeoutMs: 60_000 });
    expect(log).toEqual([`b PUT ${2 ** 24}`]);
  });

  it('is not given a write that another one has taken, whenever it goes on', async () => {
    const { a, log, client } = await withOneStopped();
    await client.put('b', 'k', 'four');
    const other = await withOneStopped();
    await other.client.delete('b', 'k');
    a.goOn();
    other.a.goOn();
    // Its connections are served in order: everything that it had received is served before this.
    await new QuorateClient([a.address]).get('b', 'k');
    await new QuorateClient([other.a.address]).get('b', 'k');
    expect([log, other.log]).toEqual([
      ['b PUT 4', 'a GET 0'],
      ['b DELETE 0', 'a GET 0'],
    ]);
  });

  it('is not given a write with an idempotency key either: a late duplicate could undo a later write', async () => {
    const { a, client, log } = await withOneStopped();
    await client.map('b', 'k').update({ field: 'x' });
    a.goOn();
    await new QuorateClient([a.address]).get('b', 'k');
    expect(log).toEqual([expect.stringMatching(/^b POST/), 'a GET 0']);
  });

  it('leaves the outcome unknown if it has such a write, whatever error the next node returns', async () => {
    const silent = await awake((incoming) => incoming.resume());
    const rejecting = await awake((incoming, outgoing) => {
      const headers = { 'content-type': 'application/problem+json' };
      const problem = JSON.stringify({ code: 'precondition-failed', outcome: 'not_applied' });
      incoming.resume().once('end', () => outgoing.writeHead(412, headers).end(problem));
    });
    const created = new QuorateClient([silent, rejecting]).create('b', 'k', 'v');
    await expect(created).rejects.toMatchObject({ code: 'no-answer', outcome: 'unknown' });
  });

  it('is waited for if it is the only one, or all stand still', async () => {
    const log: string[] = [];
    const nodes = [await stopped(served('a', log)), await stopped(served('b', log))];
    const client = new QuorateClient(nodes.map(({ address }) => address));
    const calls = [client.get('b', 'k'), client.put('b', 'k', 'four')];
    // Both have been probed by then.
    await expect(client.get('b', 'k', { timeoutMs: 1 })).rejects.toThrow(/within 1001 ms/);
    for (const node of nodes) node.goOn();
    await Promise.all(calls);
    expect(log.filter((line) => line.includes('PUT'))).toHaveLength(1);
  });

  it('also if it has stopped in the middle of an answer', async () => {
    const half: Serve = (_incoming, outgoing) =>
      outgoing.writeHead(200, { ...FACTS, 'content-length': '10' }).write('half');
    const silentOnHealth: Serve = (incoming, outgoing) => incoming.url !== '/healthz' && half(incoming, outgoing);
    const client = new QuorateClient([await awake(silentOnHealth), await awake(served('b', []))]);
    const read = await client.get('b', 'k');
    expect(read.kind === 'value' && read.text()).toBe('b');
  });

  it.each([0, 300])('is not taken for one that needs its time, if the client pauses for %d ms', async (pauseMs) => {
    const log: string[] = [];
    const slow: Serve = (incoming, outgoing) => {
      // A second probe was sent: the node has been silent for long.
      if (incoming.url === '/healthz') {
        outgoing.end('{}');
        if (++asked === 2) response();
      } else response = () => served('a', log)(incoming, outgoing);
    };
    let [asked, connections] = [0, 0];
    let response = (): void => {};
    // The second connection is that of the first probe.
    const a = createServer(slow).on('connection', () => {
      if (++connections === 2) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs);
    });
    const client = new QuorateClient([await listening(a), await awake(served('b', log))]);
    await client.get('b', 'k');
    expect(log).toEqual(['a GET 0']);
  });
});

describe('a node that has missed the quorum, while all others hang', () => {
  const rejecting = (status: number, code: string, log: string[]) =>
    awake((incoming, outgoing) => {
      if (incoming.url === '/healthz') return void outgoing.end('{}');
      if (incoming.url?.startsWith('/v1/kv/')) log.push(code);
      const problem = JSON.stringify({ code, ...(incoming.method !== 'GET' && { outcome: 'not_applied' }) });
      const headers = { 'content-type': 'application/problem+json' };
      incoming.resume().once('end', () => outgoing.writeHead(status, headers).end(problem));
    });
  const get = (client: QuorateClient) => client.get('b', 'k');
  const put = (client: QuorateClient) => client.put('b', 'k', 'v');
  /** Longer than the test may take. */
  const options = { deadlineMs: 3_600_000 };

  it.each([
    ['a read', get, 504, 'deadline-exceeded', 0],
    ['a read that came to it last', get, 504, 'deadline-exceeded', 1],
    ['a write', put, 503, 'quorum-impossible', 0],
    ['a write that came to it last', put, 503, 'quorum-impossible', 1],
  ])('ends %s', async (_name, call, status, code, place) => {
    const log: string[] = [];
    const urls = [(await stopped(served('a', log))).address].toSpliced(place, 0, await rejecting(status, code, log));
    const error = await call(new QuorateClient(urls, options)).catch((cause) => cause);
    expect(error).toMatchObject({ code, outcome: call === put ? 'not_applied' : undefined });
    expect(log).toEqual([code]);
  });

  it('does not keep a call from a later node that serves it', async () => {
    const log: string[] = [];
    const [cutOff, paused] = [await rejecting(503, 'quorum-impossible', log), await stopped(served('a', log))];
    await put(new QuorateClient([cutOff, paused.address, await awake(served('b', log))], options));
    expect(log).toEqual(['quorum-impossible', 'b PUT 1']);
  });

  it('differs from one that is overloaded, beside which a paused node is waited for', async () => {
    const paused = await stopped(served('a', []));
    const client = new QuorateClient([await rejecting(429, 'overloaded', []), paused.address], options);
    const read = get(client);
    // The pause has been noticed by then.
    await expect(client.get('b', 'k', { timeoutMs: 1 })).rejects.toThrow();
    paused.goOn();
    expect((await read).kind).toBe('value');
  });

  it('leaves the outcome unknown if one that hangs has the write', async () => {
    const urls = [await awake((incoming) => incoming.resume()), await rejecting(503, 'quorum-impossible', [])];
    const written = new QuorateClient(urls, options).post('b', 'v', { idempotencyKey: 'once' });
    await expect(written).rejects.toMatchObject({ outcome: 'unknown' });
  });
});

describe('more calls than a node takes at once', () => {
  it('wait in order, on a few connections', async () => {
    const ports = new Set<number | undefined>();
    const keys: string[] = [];
    const address = await awake((incoming, outgoing) => {
      if (incoming.url !== '/healthz') {
        ports.add(incoming.socket.remotePort);
        keys.push(incoming.url ?? '');
      }
      outgoing.writeHead(200, FACTS).end();
    });
    const client = new QuorateClient([address]);
    await Promise.all(Array.from({ length: 2000 }, (_, i) => client.get('b', `${10_000 + i}`)));
    expect(ports.size).toBeLessThanOrEqual(64);
    // Connections race each other, but only within their number.
    for (const [i, key] of keys.entries()) expect(Math.abs(Number(key.slice(-5)) - 10_000 - i)).toBeLessThan(1000);
  });

  it('were not applied if their time is over before they are sent', async () => {
    const client = new QuorateClient([await hanging()]);
    const aborting = new AbortController();
    const { signal } = aborting;
    const first = Promise.allSettled(Array.from({ length: 64 }, () => client.put('b', 'k', 'v', { signal })));
    const later = client.put('b', 'k', 'v', { timeoutMs: 1 });
    await expect(later).rejects.toMatchObject({ code: 'unreachable', outcome: 'not_applied' });
    aborting.abort();
    expect(await first).toMatchObject(Array(64).fill({ reason: { code: 'aborted', outcome: 'unknown' } }));
  });
});

describe('a call that is aborted', () => {
  it.each<ClientOptions>([{}, { batch: true }])(
    'ends at once, and says what may have become of a write (%j)',
    async (options) => {
      const aborting = new AbortController();
      const { signal } = aborting;
      const client = new QuorateClient([await hanging(() => aborting.abort())], options);
      const error = { name: 'AbortError', code: 'aborted' };
      await expect(client.put('b', 'k', 'v', { signal })).rejects.toMatchObject({ ...error, outcome: 'unknown' });
      await expect(client.put('b', 'k', 'v', { signal })).rejects.toMatchObject({ ...error, outcome: 'not_applied' });
      await expect(client.get('b', 'k', { signal })).rejects.toMatchObject(error);
      await expect(client.cluster({ signal })).rejects.toMatchObject(error);
      await expect(client.keys('b', { signal }).next()).rejects.toMatchObject(error);
    },
  );

  it('needs a signal', async () => {
    const client = new QuorateClient(['127.0.0.1:1']);
    const signal = {} as AbortSignal;
    await expect(client.get('b', 'k', { signal })).rejects.toThrow(/signal: expected an AbortSignal/);
  });
});

it.each([200, 204])('the page of some other server is no answer, with status %d', async (status) => {
  const client = new QuorateClient([await awake((_incoming, outgoing) => outgoing.writeHead(status).end())]);
  const error = { code: 'bad-answer', outcome: 'unknown' };
  await expect(client.put('b', 'k', 'v')).rejects.toMatchObject(error);
  await expect(client.delete('b', 'k')).rejects.toMatchObject(error);
  await expect(client.counter('b', 'k').increment()).rejects.toMatchObject(error);
  await expect(client.batch('b', [{ op: 'delete', key: 'k' }])).rejects.toMatchObject(error);
  await expect(client.get('b', 'k')).rejects.toMatchObject({ code: 'bad-answer', outcome: undefined });
});
