/**
 * Earlier releases wrote these data folders, each of three nodes that were then stopped. The expected
 * contents were read with those releases.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createClient } from '@redis/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { QuorateClient } from '../../../src/client/quorate-client.ts';
import { releasedData } from '../../support/releases.ts';
import { type Answer, headerOf, jsonOf, send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

/** What a release answered. `siblings`: their values. */
interface Read {
  readonly path: string;
  readonly status: number;
  readonly body?: string;
  readonly hex?: string;
  readonly type?: string;
  readonly color?: string;
  readonly siblings?: readonly string[];
  readonly etag?: string;
  readonly fence?: string;
}

interface Facts {
  readonly reads: readonly Read[];
  readonly commands: readonly { readonly redis: readonly (string | number)[]; readonly reply: unknown }[];
  /** What has changed since a cursor that a program has kept. */
  readonly feeds: readonly {
    readonly cursor: string;
    readonly keys: readonly string[];
    readonly gone: readonly string[];
  }[];
}

const LAST_WITH_OLD_CURSORS = '0.3.0';

function factsIn(file: string): Facts {
  const all = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : factsOf010();
  const having = (name: string) => all.filter((fact: object) => name in fact);
  return { reads: having('path'), commands: having('redis'), feeds: having('feed') };
}

/** Every key in `plain` was written up to three times, and some were deleted at last. */
function factsOf010(): readonly Read[] {
  const plain = Array.from({ length: 120 }, (_, i): Read => {
    const path = `/v1/kv/plain/k${i}`;
    if (i % 6 === 1 || i % 12 === 2) return { path, status: 404 };
    return { path, status: 200, body: `${i % 9 === 0 ? 'third' : i % 3 === 0 ? 'second' : 'first'} ${i}` };
  });
  const twins = Array.from({ length: 10 }, (_, i): Read => {
    return { path: `/v1/kv/twins/t${i}`, status: 300, siblings: ['left', 'right'] };
  });
  const odd = { path: '/v1/kv/odd/a%2Fb%20%C3%A9', status: 200, hex: '00ff01fe', type: 'application/x-odd' };
  return [...plain, ...twins, odd, { path: '/v1/kv/odd/empty', status: 200, body: '' }];
}

/** In the form of the fact that it should be. */
function found(fact: Read, answer: Answer): Read {
  const { headers, body, status } = answer;
  const siblings = status === 300 ? (jsonOf(answer).siblings as readonly { value: string }[]) : [];
  const facts: Partial<Record<keyof Read, unknown>> = {
    ...{ path: fact.path, status, body: body.toString(), hex: body.toString('hex') },
    ...{ type: headers['content-type'], color: headers['quorate-meta-color'] },
    ...{ siblings: siblings.map(({ value }) => value), etag: headers.etag, fence: headers['quorate-fence'] },
  };
  return Object.fromEntries(Object.keys(fact).map((name) => [name, facts[name as keyof Read]])) as unknown as Read;
}

describe.each(releasedData())('data folders of %s', (release, file) => {
  let cluster: RealCluster;
  let facts: Facts;
  beforeAll(async () => {
    cluster = await RealCluster.create({ name: 'rig', timeouts: { drainNotice: '0ms' } });
    execFileSync('tar', ['-xzf', file, '-C', cluster.folder]);
    facts = factsIn(join(cluster.folder, 'facts.json'));
    await cluster.start();
  });
  afterAll(() => cluster.remove());

  it('have every value, and nothing that was deleted', async () => {
    // From a majority or from all owners; one copy alone may lack the latest write for a moment.
    const ways = cluster.ids.map((id) => [cluster.httpPort(id), `?r=${id === 'n2' ? 'all' : '2'}`] as const);
    for (const fact of facts.reads)
      for (const answer of await Promise.all(ways.map(([port, query]) => send(port, `${fact.path}${query}`))))
        expect(found(fact, answer)).toEqual(fact);
  });

  it('have the properties of buckets', async () => {
    const { buckets } = jsonOf(await send(cluster.httpPort('n1'), '/v1/buckets'));
    expect(buckets).toContainEqual({ bucket: 'props', properties: { r: 1, w: 'all' } });
  });

  it('can be written to, with the contexts and ETags of what was there', async () => {
    const path = '/v1/kv/twins/t0';
    const context = headerOf(await send(cluster.httpPort('n1'), path), 'causal-context');
    const merged = { method: 'PUT', body: 'merged', headers: { 'Causal-Context': context } };
    expect((await send(cluster.httpPort('n2'), `${path}?w=all`, merged)).status).toBe(204);
    for (const id of cluster.ids) expect((await send(cluster.httpPort(id), path)).body.toString()).toBe('merged');
    for (const { path: name, etag, fence } of facts.reads.filter((one) => one.etag !== undefined).slice(0, 5)) {
      const next = { method: 'PUT', body: 'next', headers: { 'If-Match': etag ?? '' } };
      const written = await send(cluster.httpPort('n3'), name, next);
      expect([written.status, Number(headerOf(written, 'quorate-fence')) > Number(fence)]).toEqual([204, true]);
      expect((await send(cluster.httpPort('n1'), name, next)).status).toBe(412);
    }
  });

  it('have counters that count on', async () => {
    const increment = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '{"increment":1}' };
    for (const { path } of facts.reads.filter(
      (one) => one.path.startsWith('/v1/types/counter/') && one.status === 200,
    )) {
      const before = Number(String((await send(cluster.httpPort('n1'), `${path}?r=all`)).body));
      const { status } = await send(cluster.httpPort('n2'), path, increment);
      const after = Number(String((await send(cluster.httpPort('n3'), `${path}?r=all`)).body));
      expect([path, status, after]).toEqual([path, 204, before + 1]);
    }
  });

  it('answer Redis commands', async () => {
    const client = createClient({ url: `redis://127.0.0.1:${cluster.httpPort('n2')}`, RESP: 2 }).on('error', () => {});
    if (facts.commands.length > 0) await client.connect();
    for (const { redis, reply } of facts.commands)
      expect([redis, await client.sendCommand(redis.map(String))]).toEqual([redis, reply]);
    client.destroy();
  });

  it('tell what has changed since a cursor that a program has kept, unless it has an old form', async () => {
    for (const { cursor, keys, gone } of facts.feeds) {
      if (release === LAST_WITH_OLD_CURSORS) {
        const refusal = await send(cluster.httpPort('n3'), `/v1/changes/plain?since=${cursor}`);
        expect([refusal.status, jsonOf(refusal)]).toMatchObject([400, { code: 'bad-parameter', field: 'since' }]);
        continue;
      }
      const left = keys.filter((key) => !gone.includes(key));
      const present = new Set<string>();
      for await (const event of new QuorateClient([cluster.url('n3')]).changes('plain', { since: cursor })) {
        if (event.kind === 'change' && !event.deleted) present.add(event.key);
        if (event.kind === 'change' && event.deleted) present.delete(event.key);
        if (event.kind === 'cursor' && left.every((key) => present.has(key))) break;
      }
      expect(gone.filter((key) => present.has(key))).toEqual([]);
    }
  });
});
