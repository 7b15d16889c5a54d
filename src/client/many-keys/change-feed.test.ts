import { afterEach, describe, expect, it } from 'vitest';
import {
  type CannedAnswer,
  CannedServer,
  closedAddress,
  problem,
  type RecordedRequest,
} from '../../../test/support/canned-server.ts';
import { QuorateClient } from '../quorate-client.ts';
import { FixedOrder } from '../routing/node-order.ts';
import { changeFeed, type FeedEvent } from './change-feed.ts';

const servers: CannedServer[] = [];
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.stop()));
});

/** A node that sends these responses one after another, and then repeats the last one. */
async function aNode(...responses: readonly CannedAnswer[]): Promise<CannedServer> {
  const left = [...responses];
  const server = await CannedServer.start(({ target }) => {
    if (target === '/healthz' || target.startsWith('/readyz')) return { status: 200 };
    return (left.length > 1 ? left.shift() : left[0]) ?? 'cut';
  });
  servers.push(server);
  return server;
}

const feed = (lines: readonly object[], isOpen = false): CannedAnswer => ({
  status: 200,
  headers: { 'content-type': 'application/x-ndjson' },
  body: lines.map((line) => `${JSON.stringify(line)}\n`).join(''),
  isOpen,
});
/** A part without keys. */
const END = [{ reset: 1 }, { complete: 1 }];
const RESUMED = { since: 'c0' };
const clientOf = (...nodes: readonly CannedServer[]): QuorateClient =>
  new QuorateClient(nodes.map(({ address }) => address));
const feeds = ({ requests }: CannedServer): readonly RecordedRequest[] =>
  requests.filter(({ target }) => target.startsWith('/v1/'));
const sinceOf = (node: CannedServer): readonly unknown[] => feeds(node).map(({ body }) => JSON.parse(body).since);

/** All events up to the first of this kind, after which the reader leaves. */
async function until(kind: FeedEvent['kind'], events: AsyncIterable<FeedEvent>): Promise<readonly FeedEvent[]> {
  const seen: FeedEvent[] = [];
  for await (const event of events) {
    seen.push(event);
    if (event.kind === kind) break;
  }
  return seen;
}

const MILK = { dot: '1.2.3', contentType: 'text/plain', value: 'mölk', lastModified: '2026', meta: { by: 'x' } };

describe('the changes of a bucket', () => {
  it('come as they are in the feed', async () => {
    const node = await aNode(
      feed([
        { cursor: 'c1' },
        { reset: 17 },
        { key: 'a', part: 17, context: 'abc', siblings: [MILK] },
        { key: 'b', part: 17, context: '', siblings: [] },
        { later: 'releases may say more' },
        { key: 'c', part: 17, context: 'abc' },
        { key: 'd', part: 17, context: 'abc', deleted: true },
        { complete: 17 },
      ]),
    );
    const options = { since: 'beginning', prefix: 'a b', values: true };
    const events = await until('complete', clientOf(node).changes('carts', options));
    expect(events).toEqual([
      { kind: 'cursor', cursor: 'c1' },
      { kind: 'reset', part: 17 },
      {
        ...{ kind: 'change', key: 'a', part: 17, context: 'abc', deleted: false },
        siblings: [{ ...MILK, value: Buffer.from('mölk') }],
      },
      { kind: 'change', key: 'b', part: 17, context: 'etag:none', deleted: true, siblings: [] },
      { kind: 'change', key: 'c', part: 17, context: 'abc', deleted: false, siblings: [] },
      { kind: 'change', key: 'd', part: 17, context: 'abc', deleted: true, siblings: [] },
      { kind: 'complete', part: 17, keys: new Set(['a', 'c']) },
    ]);
    const [change] = events.filter((event) => event.kind === 'change');
    expect(change?.siblings[0]?.text()).toBe('mölk');
    const [request] = feeds(node);
    expect(`${request?.method} ${request?.target}`).toBe('POST /v1/changes/carts?prefix=a%20b&values=true');
    expect(sinceOf(node)).toEqual(['beginning']);
  });

  it('go on at the next node with the last cursor', async () => {
    const first = await aNode(feed([{ cursor: 'c1' }, { reset: 1 }]), problem(503, 'not-ready', 'Not ready', 'stops'));
    const second = await aNode(feed([{ cursor: 'c2' }, ...END], true));
    const events = await until('complete', clientOf(first, second).changes('carts', RESUMED));
    const kinds = ['cursor', 'reset', 'interrupted', 'cursor', 'reset', 'complete'];
    expect(events.map(({ kind }) => kind)).toEqual(kinds);
    expect([sinceOf(first), sinceOf(second)]).toEqual([['c0'], ['c1']]);
  });

  it('end with an error if the cursor is too long for every node, or for what is before it', async () => {
    const rejected = problem(413, 'value-too-large', 'Value too large', 'the body');
    const [first, second] = [await aNode(feed([{ cursor: 'c1' }]), rejected), await aNode(rejected)];
    const seen: string[] = [];
    const follow = async (): Promise<void> => {
      for await (const { kind } of clientOf(first, second).changes('carts', RESUMED)) seen.push(kind);
    };
    await expect(follow()).rejects.toMatchObject({ code: 'value-too-large' });
    expect([seen, feeds(second).length]).toEqual([['cursor', 'interrupted'], 1]);
  });

  it('are interrupted once, however long it takes to find a node', async () => {
    const cut: CannedAnswer = 'cut';
    const node = await aNode(feed([{ cursor: 'c1' }]), cut, cut, feed(END, true));
    const events = await until('complete', clientOf(node).changes('carts', RESUMED));
    expect(events.map(({ kind }) => kind)).toEqual(['cursor', 'interrupted', 'reset', 'complete']);
    expect(sinceOf(node)).toEqual(['c0', 'c1', 'c1', 'c1']);
  });

  it('come from another node if one says nothing more, although it is awake', async () => {
    const mute = await aNode(feed([{ cursor: 'c1' }], true));
    const other = await aNode(feed(END, true));
    const nodes = new FixedOrder([mute.address, other.address], async () => false);
    const timeouts = { silenceMs: 1000, hangMsMax: 1000, waitMsMax: 100 };
    const tried = { bucket: 'carts', target: '/v1/changes/carts', since: 'now', signal: undefined, deadlineMs: 65_000 };
    const events = await until('complete', changeFeed(tried, nodes, { headers: {} }, timeouts));
    expect(events[1]).toMatchObject({ error: { message: expect.stringContaining('the node stopped responding') } });
    expect(sinceOf(other)).toEqual(['c1']);
  });

  it('come from the first node again once it is ready, without an interruption', async () => {
    const [first, second] = [
      await aNode(feed([{ cursor: 'c3' }, ...END], true)),
      await aNode(feed([{ cursor: 'c1' }, { cursor: 'c2' }], true)),
    ];
    const urls = [second, first].map(({ address }) => `http://${address}`);
    const nodes = {
      urlsFor: () => urls,
      peersAmong: () => [],
      served: () => {},
      failed: () => {},
      hasFailed: () => false,
    };
    const tried = { bucket: 'carts', target: '/v1/changes/carts', since: 'now', signal: undefined, deadlineMs: 65_000 };
    const kinds: string[] = [];
    for await (const { kind } of changeFeed(tried, nodes, { headers: {} }, undefined, 0)) {
      if (kinds.push(kind) === 1) urls.reverse();
      if (kind === 'complete') break;
    }
    expect(kinds).toEqual(['cursor', 'cursor', 'reset', 'complete']);
    expect([sinceOf(second), sinceOf(first)]).toEqual([['now'], ['c1']]);
  });

  it('end without an error when the signal is aborted', async () => {
    const node = await aNode(feed([{ cursor: 'c1' }, { cursor: 'c2' }], true));
    const controller = new AbortController();
    const seen: FeedEvent[] = [];
    for await (const event of clientOf(node).changes('carts', { ...RESUMED, signal: controller.signal })) {
      seen.push(event);
      // No further event comes.
      if (seen.length === 2) setImmediate(() => controller.abort());
    }
    expect(seen).toHaveLength(2);
    for await (const _ of clientOf(node).changes('carts', { signal: controller.signal })) expect.unreachable();
    expect(feeds(node)).toHaveLength(1);
  });
});

describe('while the cluster is starting', () => {
  const STARTING = problem(503, 'not-ready', 'Not ready', 'it waits for the others');

  it('a feed waits as other calls do', async () => {
    const node = await aNode(STARTING, STARTING, STARTING, feed(END, true));
    expect((await until('complete', clientOf(node).changes('b', RESUMED))).map(({ kind }) => kind)).toEqual([
      'reset',
      'complete',
    ]);
  });

  it('a feed fails at the deadline of other calls', async () => {
    const client = new QuorateClient([(await aNode(STARTING)).address], { deadlineMs: 700 });
    await expect(client.changes('b').ready).rejects.toMatchObject({ code: 'not-ready' });
  });

  it('a feed that was ready reconnects like one that was iterated', async () => {
    const changes = clientOf(await aNode(feed([{ cursor: 'c1' }], true), 'cut', 'cut', 'cut', feed(END, true))).changes(
      'b',
    );
    await changes.ready;
    expect((await until('complete', changes)).map(({ kind }) => kind)).toEqual(['interrupted', 'reset', 'complete']);
  });
});

describe('a feed from now', () => {
  it('fetches a cursor before it is iterated, and continues there', async () => {
    const node = await aNode(feed([{ cursor: 'c1' }], true), feed(END, true));
    const changes = clientOf(node).changes('b');
    await changes.ready;
    expect(sinceOf(node)).toEqual(['now']);
    await until('complete', changes);
    expect(sinceOf(node)).toEqual(['now', 'c1']);
  });

  it('reports a failure by ready, and then starts when it is iterated', async () => {
    const node = await aNode(problem(403, 'forbidden', 'Refused', 'why'), feed(END, true));
    const changes = clientOf(node).changes('b');
    await expect(changes.ready).rejects.toMatchObject({ code: 'forbidden' });
    await until('complete', changes);
    expect(sinceOf(node)).toEqual(['now', 'now']);
  });

  it.each(['signal', 'return'])('stops waiting for its cursor when it is ended by %s', async (way) => {
    const controller = new AbortController();
    const changes = clientOf(await aNode('silence')).changes('b', { signal: controller.signal });
    if (way === 'signal') controller.abort();
    else await changes.return();
    await changes.ready;
    expect(await changes.next()).toMatchObject({ done: true });
  });
});

describe('loaded', () => {
  const BEGINNING = { since: 'beginning' };
  const change = (key: string, part: number) => ({ key, part, context: 'c' });

  /** The keys that a loop has handled when `loaded` resolves. */
  async function keysWhenLoaded(...nodes: readonly CannedServer[]): Promise<readonly string[]> {
    const end = new AbortController();
    const changes = clientOf(...nodes).changes('b', { ...BEGINNING, signal: end.signal });
    const keys: string[] = [];
    const loaded = changes.loaded.then(() => [...keys]).finally(() => end.abort());
    for await (const event of changes) {
      await new Promise((resolve) => setImmediate(resolve));
      if (event.kind === 'change') keys.push(event.key);
    }
    return loaded;
  }

  it('resolves when the loop has handled all keys, also from several nodes', async () => {
    const first = await aNode(feed([change('a', 0), { cursor: 'c1', loaded: false }]), 'cut');
    const second = await aNode(feed([change('b', 1), { cursor: 'c2', loaded: true }, change('later', 1)], true));
    expect(await keysWhenLoaded(first, second)).toEqual(['a', 'b']);
  });

  it('rejects with the error of the feed', async () => {
    const changes = clientOf(await aNode(problem(403, 'forbidden', 'Refused', 'why'))).changes('b', BEGINNING);
    await expect(changes.next()).rejects.toMatchObject({ code: 'forbidden' });
    // An unhandled rejection would be reported by now.
    await new Promise((resolve) => setImmediate(resolve));
    await expect(changes.loaded).rejects.toMatchObject({ code: 'forbidden' });
  });

  it.each(['signal', 'return', 'break'])('rejects if the feed is ended first, by %s', async (way) => {
    const controller = new AbortController();
    const node = await aNode(feed([{ cursor: 'c1', loaded: false }], true));
    const changes = clientOf(node).changes('b', { ...BEGINNING, signal: controller.signal });
    if (way === 'signal') controller.abort();
    else await (way === 'return' ? changes.return() : until('cursor', changes));
    await expect(changes.loaded).rejects.toMatchObject({ code: 'aborted' });
  });
});

describe('a feed fails', () => {
  it.each([
    [400, 'bad-parameter'],
    [401, 'unauthorized'],
    [403, 'forbidden'],
  ])('at once with %i, at the beginning and later', async (status, code) => {
    const rejection = problem(status, code, 'Refused', 'why');
    const other = await aNode(feed(END, true));
    await expect(until('complete', clientOf(await aNode(rejection), other).changes('b'))).rejects.toMatchObject({
      code,
    });
    const inFeed = { error: { status, code, title: 'Refused', detail: 'why' } };
    const node = await aNode(feed([{ cursor: 'c1' }, inFeed], true));
    await expect(until('complete', clientOf(node, other).changes('b'))).rejects.toMatchObject({ code });
    expect(feeds(other)).toEqual([]);
  });

  it('if no node takes it at the beginning', async () => {
    const old = await aNode(problem(404, 'not-found', 'Not found', 'there is no such route'));
    const client = new QuorateClient([old.address, await closedAddress()]);
    await expect(until('complete', client.changes('b', RESUMED))).rejects.toMatchObject({ code: 'not-found' });
    expect(feeds(old)).toHaveLength(2);
  });

  it('where no feed answers, with what is none', async () => {
    const node = await aNode({ status: 200, body: '<html>\n' });
    await expect(until('complete', clientOf(node).changes('b'))).rejects.toMatchObject({ code: 'bad-answer' });
  });

  it('before it begins, for options that are unknown', () => {
    const client = new QuorateClient(['127.0.0.1:1']);
    expect(() => client.changes('b', { sicne: 'now' } as object)).toThrow('did you mean "since"?');
    expect(() => client.changes('a/b')).toThrow('Bad bucket');
  });
});
