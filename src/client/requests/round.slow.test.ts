/** Hedged requests. The late nodes here respond to probes, so only a hedge gets a call past them. */
import { EventEmitter, once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { afterEach, describe, expect, it } from 'vitest';
import { FACTS, listenAlone } from '../../../test/support/canned-server.ts';
import type { ClientOptions } from '../calls/call-options.ts';
import { QuorateClient } from '../quorate-client.ts';
import { WARM_CALLS } from './hedging.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close().closeAllConnections();
});

/** A request of the call under test, which waits for the test. */
interface Held {
  readonly zone: string;
  readonly incoming: IncomingMessage;
  readonly outgoing: ServerResponse;
  /** Ends the handshake, if there is one. Resolves with whether the whole request arrives. */
  accept(): Promise<boolean>;
}

/** Nodes that serve the bucket `warm` immediately, and hold all other requests for data. */
class Nodes extends EventEmitter {
  readonly held: Held[] = [];
  readonly urls: string[] = [];
  private readonly members: object[] = [];
  private probes = 0;

  static async start(zones = ['rome', 'rome', 'rome'], settings = {}): Promise<Nodes> {
    const nodes = new Nodes();
    for (const [i, zone] of zones.entries()) await nodes.add(`n${i + 1}`, zone, settings);
    return nodes;
  }

  private async add(id: string, zone: string, settings: object): Promise<void> {
    const serve = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
      outgoing.setHeader('quorate-node', id);
      const accept = (): Promise<boolean> => {
        if (incoming.headers.expect !== undefined) outgoing.writeContinue();
        return buffer(incoming).then(
          () => true,
          () => false,
        );
      };
      const partitions = [{ partition: 0, owners: this.urls.map((_, i) => `n${i + 1}`) }];
      if (incoming.url === '/healthz' || incoming.url?.startsWith('/readyz')) this.probes++;
      if (incoming.url?.includes('/warm')) void accept().then(() => succeed({ incoming, outgoing }));
      else if (incoming.url?.includes('/b')) this.held.push({ zone, incoming, outgoing, accept });
      else outgoing.end(JSON.stringify({ epoch: 17, settings, members: this.members, partitions }));
      this.emit('request');
    };
    const server = createServer(serve).on('checkContinue', serve);
    servers.push(server);
    await listenAlone(server);
    const { port } = server.address() as AddressInfo;
    this.urls.push(`127.0.0.1:${port}`);
    this.members.push({ id, zone, host: '127.0.0.1', http: port });
  }

  /** A client that knows the usual latency of this call, and the zones. */
  async warmClient(call: Call, options: ClientOptions = {}): Promise<QuorateClient> {
    const client = new QuorateClient(this.urls, options);
    while (options.ringAware && client.nodeOf('warm', 'k') === undefined) await call(client, 'warm');
    for (let i = 0; i < 2 * WARM_CALLS; i++) await call(client, 'warm');
    return client;
  }

  async request(index: number): Promise<Held> {
    for (;;) {
      const held = this.held[index];
      if (held !== undefined) return held;
      await once(this, 'request');
    }
  }

  /** Resolves when the client has found a node silent twice, which is long after a hedge was due. */
  async silence(): Promise<void> {
    const enough = this.probes + 2;
    while (this.probes < enough) await once(this, 'request');
  }
}

function succeed({ incoming, outgoing }: Pick<Held, 'incoming' | 'outgoing'>): void {
  const { 'quorate-node': _, ...facts } = FACTS;
  const isListing = /^\/v1\/kv\/\w+$/.test(incoming.url ?? '');
  outgoing.writeHead(200, facts).end(isListing ? '{"keys":[],"complete":true}' : '1');
}

function reject({ outgoing }: Held, status: number, code: string, outcome?: string): void {
  outgoing.writeHead(status, { 'content-type': 'application/problem+json' }).end(JSON.stringify({ code, outcome }));
}

type Call = (client: QuorateClient, bucket: string) => Promise<unknown>;

const get: Call = (client, bucket) => client.get(bucket, 'k');
const put: Call = (client, bucket) => client.put(bucket, 'k', 'v');
const WRITES: readonly (readonly [string, Call])[] = [
  ['a put', put],
  ['a put with an idempotency key', (client, bucket) => client.put(bucket, 'k', 'v', { idempotencyKey: 'once' })],
  ['a creation', (client, bucket) => client.create(bucket, 'k', 'v')],
  ['an increment', (client, bucket) => client.counter(bucket, 'k').increment()],
  ['an addition to a set', (client, bucket) => client.set(bucket, 'k').add('x')],
  ['an assignment in a map', (client, bucket) => client.map(bucket, 'k').update({ field: 'x' })],
];

/** Begins a call of a warm client, and waits for its first request. */
async function begun(call: Call, options: ClientOptions = {}, started = Nodes.start()) {
  const nodes = await started;
  const result = call(await nodes.warmClient(call, options), 'b');
  return { nodes, result, first: await nodes.request(0) };
}

describe('a read that is late', () => {
  it.each<readonly [string, Call, ClientOptions]>([
    ['of a key', get, {}],
    ['with the ring', get, { ringAware: true }],
    ['of a counter', (client, bucket) => client.counter(bucket, 'k').get(), {}],
    ['of a listing', (client, bucket) => client.list(bucket), {}],
  ])('is served by a second node, and its first connection is closed in the end: %s', async (_name, call, options) => {
    const { nodes, result, first } = await begun(call, options);
    const closed = once(first.outgoing, 'close');
    succeed(await nodes.request(1));
    await result;
    await closed;
    expect(nodes.held).toHaveLength(2);
  });

  it('is not failed by an error of the second node', async () => {
    const { nodes, result, first } = await begun(get);
    reject(await nodes.request(1), 409, 'conflict');
    await nodes.silence();
    succeed(first);
    expect(await result).toMatchObject({ kind: 'value' });
    expect(nodes.held).toHaveLength(2);
  });

  it('goes to a third node if the second one fails', async () => {
    const { nodes, result } = await begun(get);
    (await nodes.request(1)).incoming.socket.destroy();
    succeed(await nodes.request(2));
    expect(await result).toMatchObject({ kind: 'value' });
  });

  it('ends at both nodes when it is aborted', async () => {
    const aborting = new AbortController();
    const { nodes, result } = await begun((client, bucket) => client.get(bucket, 'k', { signal: aborting.signal }));
    await nodes.request(1);
    const closed = nodes.held.map(({ outgoing }) => once(outgoing, 'close'));
    aborting.abort();
    await expect(result).rejects.toMatchObject({ code: 'aborted' });
    await Promise.all(closed);
  });

  it('is not hedged with `hedge: false`', async () => {
    const { nodes, result, first } = await begun(get, { hedge: false });
    await nodes.silence();
    succeed(first);
    await result;
    expect(nodes.held).toHaveLength(1);
  });
});

describe.each<ClientOptions>([{}, { ringAware: true }])('with `local_quorum` (%j)', (options) => {
  const local: Call = (client, bucket) => client.get(bucket, 'k', { r: 'local_quorum' });

  it.each<readonly [string, Call, object]>([
    ['of the cluster', get, { r: 'local_quorum' }],
    ['of the call', local, {}],
  ])('%s, hedges stay in the zone', async (_name, call, settings) => {
    const { nodes, result, first } = await begun(call, options, Nodes.start(['rome', 'oslo', 'rome'], settings));
    reject(await nodes.request(1), 503, 'not-ready');
    await nodes.silence();
    succeed(first);
    await result;
    expect(nodes.held.map(({ zone }) => zone)).toEqual(['rome', 'rome']);
  });
});

describe('a write', () => {
  it.each(WRITES)('goes only to the node that ends the handshake first: %s', async (_name, call) => {
    const { nodes, result, first } = await begun(call);
    const second = await nodes.request(1);
    expect(await second.accept()).toBe(true);
    expect(await first.accept()).toBe(false);
    succeed(second);
    await result;
  });

  it.each(WRITES)('stays with a node that has it and is late: %s', async (_name, call) => {
    const { nodes, result, first } = await begun(call);
    expect(await first.accept()).toBe(true);
    await nodes.silence();
    for (const other of nodes.held.slice(1)) expect(await other.accept()).toBe(false);
    succeed(first);
    await result;
  });

  it('returns to the late node if the other ones reject it', async () => {
    const { nodes, result, first } = await begun(put, {}, Nodes.start(['rome', 'rome']));
    const second = await nodes.request(1);
    await second.accept();
    expect(await first.accept()).toBe(false);
    reject(second, 503, 'not-ready', 'not_applied');
    const again = await nodes.request(2);
    expect(again.incoming.headers.host).toBe(first.incoming.headers.host);
    await again.accept();
    succeed(again);
    await result;
  });

  it('has the error of the node that got it, while the late one cannot apply it', async () => {
    const { nodes, result, first } = await begun((client, bucket) => client.create(bucket, 'k', 'v'));
    const second = await nodes.request(1);
    await second.accept();
    reject(second, 412, 'precondition-failed', 'not_applied');
    expect(await result).toBeUndefined();
    expect(await first.accept()).toBe(false);
  });
});

it('`hedge` must be true or false', () => {
  const options = { hedge: 'false' } as unknown as ClientOptions;
  expect(() => new QuorateClient(['a:1'], options)).toThrow(/hedge: expected true or false/);
});
