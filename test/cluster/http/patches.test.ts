/** Patches over HTTP, in batches and in the client. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type BatchItem, QuorateClient } from '../../../src/quorate.ts';
import { RealCluster } from '../support/real-cluster.ts';

const [MERGE, PATCH] = ['application/merge-patch+json', 'application/json-patch+json'];
const PAY = { op: 'increment', path: '/gold', value: -30, min: 0 } as const;

let cluster: RealCluster;
let client: QuorateClient;

beforeAll(async () => {
  cluster = await RealCluster.create({ nodes: 3 });
  await cluster.start();
  client = new QuorateClient([cluster.url('n1')]);
  await client.bucket('players').configure({ conflict: 'linearizable' });
});
afterAll(() => cluster.remove());

function send(target: string, type: string, body: string | Buffer = '', headers: Record<string, string> = {}) {
  const request = { method: 'PATCH', headers: { 'content-type': type, ...headers }, body };
  return fetch(`${cluster.url('n2')}/v1/kv/${target}`, request);
}

const textAt = (key: string) => client.get('players', key).then((read) => read.kind === 'value' && read.text());

describe('over HTTP', () => {
  it('both formats keep the digits of numbers, and return the new version', async () => {
    const { etag = '' } = await client.put('players', 'ada', '{"id":12345678901234567890,"title":"Dr","gold":40}');
    const merged = await send('players/ada', `${MERGE}; charset=utf-8`, '{"title":null,"tax":0.10}', {
      'if-match': etag,
    });
    expect([merged.status, merged.headers.has('quorate-fence')]).toEqual([204, true]);
    expect((await send('players/ada', MERGE, '{}', { 'if-match': etag })).status).toBe(412);
    const paid = await send('players/ada?returnvalue=true', PATCH, JSON.stringify([PAY]));
    expect(await paid.text()).toBe('{"id":12345678901234567890,"gold":10,"tax":0.10}');
    expect(paid.headers.get('etag')).toBe((await client.get('players', 'ada')).etag);
  });

  it.each([MERGE, PATCH, 'text/plain'])('a request of %s without a body is a touch', async (type) => {
    await client.put('plain', 'session', 'no JSON');
    expect((await send('plain/session?ttl=1h', type)).status).toBe(204);
    expect(await client.get('plain', 'session')).toMatchObject({ expires: expect.any(String) });
  });

  it.each([
    ['players/poor', PATCH, JSON.stringify([PAY]), { status: 409, code: 'patch-failed', operation: 0 }],
    ['players/nobody', MERGE, '{}', { status: 404, code: 'not-found', outcome: 'not_applied' }],
    ['plain/poor', MERGE, '{}', { status: 409, code: 'conditional-unsupported' }],
    ['players/poor', 'application/json', '{}', { status: 415, detail: expect.stringContaining(MERGE) }],
    ['players/poor', MERGE, JSON.stringify([PAY]), { status: 400, detail: expect.stringContaining(PATCH) }],
    ['players/poor', MERGE, JSON.stringify('{"gold":1}'), { status: 400, detail: expect.stringContaining('twice') }],
    ['players/poor', MERGE, '[]', { status: 400, detail: expect.stringContaining('send {}') }],
    ['players/poor', MERGE, 'null', { status: 400, detail: expect.stringContaining('send {}') }],
    ['players/poor', PATCH, '[{"op":"add","path":"gold","value":1}]', { code: 'bad-body', field: '0.path' }],
    ['players/poor', MERGE, '{"gold":', { code: 'bad-body' }],
    ['players/poor', MERGE, Buffer.from([34, 0xff, 34]), { code: 'bad-body' }],
    ['players/poor', MERGE, JSON.stringify({ a: 'x'.repeat(65_536) }), { status: 413 }],
  ])('refuses %s with %s (%#)', async (target, type, body, problem) => {
    await client.put('players', 'poor', '{"gold":29}');
    expect(await (await send(target, type, body)).json()).toMatchObject(problem);
    expect(await textAt('poor')).toBe('{"gold":29}');
  });

  it.each(['application/json', 'application/x-ndjson'])(
    'an item of a batch in %s has its patch as text',
    async (type) => {
      await client.put('players', 'exact', '{}');
      const item = { op: 'merge', key: 'exact', patch: '{"id":12345678901234567890}' };
      const body = JSON.stringify(type === 'application/json' ? { items: [item] } : item);
      const request = { method: 'POST', headers: { 'content-type': type }, body };
      expect(await (await fetch(`${cluster.url('n3')}/v1/batch/players`, request)).text()).toContain('"status":204');
      expect(await textAt('exact')).toBe(item.patch);
    },
  );

  it.each(['[]', 'null'])('a batch and a stream refuse %s as a merge patch', async (patch) => {
    await client.put('players', 'kept', '{"gold":1}');
    const item = { op: 'merge', key: 'kept', patch };
    for (const [type, sent] of Object.entries({ json: { items: [item] }, 'x-ndjson': item })) {
      const request = {
        method: 'POST',
        headers: { 'content-type': `application/${type}` },
        body: JSON.stringify(sent),
      };
      expect(await (await fetch(`${cluster.url('n3')}/v1/batch/players`, request)).text()).toContain('send {}');
    }
    expect(await textAt('kept')).toBe('{"gold":1}');
  });

  it('a stream refuses a list as a merge patch, and serves the large patches around it', async () => {
    await client.put('players', 'streamed', '{}');
    const large = JSON.stringify({ text: 'x'.repeat(40_000) });
    const patches = [large, large, JSON.stringify([PAY]), large, '{"text":null,"last":1}'];
    const body = patches.map((patch) => JSON.stringify({ op: 'merge', key: 'streamed', patch })).join('\n');
    const request = { method: 'POST', headers: { 'content-type': 'application/x-ndjson' }, body };
    const lines = await (await fetch(`${cluster.url('n3')}/v1/batch/players`, request)).text();
    expect(lines.match(/(?<="status":)\d+/g)).toEqual(['204', '204', '400', '204', '204']);
    expect(await textAt('streamed')).toBe('{"last":1}');
  });

  it('a late retry says that its value is lost, also in a batch', async () => {
    await client.put('players', 'late', '{}');
    const retry = (query: string) => send(`players/late${query}`, MERGE, '{"a":1}', { 'idempotency-key': 'a' });
    const first = await retry('?returnvalue=true');
    await client.merge('players', 'late', { a: 2 });
    const responses = [first, await retry('?returnvalue=true'), await retry('')];
    const seen = responses.map(({ status, headers }) => `${status} ${headers.get('quorate-value-lost')}`);
    expect(seen).toEqual(['200 null', '204 true', '204 null']);
    const body = JSON.stringify({ items: [{ op: 'merge', key: 'late', patch: '{"a":1}', idempotencyKey: 'a' }] });
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    const batch = await fetch(`${cluster.url('n3')}/v1/batch/players?returnvalue=true`, request);
    expect(await batch.json()).toMatchObject({ items: [{ status: 204, valueLost: true }] });
  });
});

describe('the client', () => {
  it('returns the new value, and after a late retry only the ETag and fence', async () => {
    await client.put('players', 'bob', { json: { gold: 100 } });
    const first = await client.patch('players', 'bob', [PAY], { idempotencyKey: 'sword' });
    expect(first.kind === 'value' && first.json()).toEqual({ gold: 70 });
    await client.merge('players', 'bob', { name: 'Bob', title: undefined }, first);
    const retry = await client.patch('players', 'bob', [PAY], { idempotencyKey: 'sword' });
    expect(retry).toMatchObject({ kind: 'written', etag: first.etag, fence: first.fence });
    expect(await textAt('bob')).toBe('{"gold":70,"name":"Bob"}');
    await expect(client.merge('players', 'bob', {}, first)).rejects.toMatchObject({ code: 'precondition-failed' });
  });

  it('reports each item of a batch, and a missing key as a failure', async () => {
    await client.put('players', 'eve', { json: { gold: 40 } });
    const pay = { op: 'patch', key: 'eve', patch: [PAY] } as const;
    const items: BatchItem[] = [pay, pay, { op: 'merge', key: 'eve', patch: { a: 1 } }, { ...pay, key: 'nobody' }];
    expect(await client.batch('players', items)).toMatchObject([
      { kind: 'written', etag: expect.any(String), fence: expect.any(Number) },
      { kind: 'failed', error: { problem: { code: 'patch-failed', operation: 0 } } },
      { kind: 'written' },
      { kind: 'failed', error: { code: 'not-found' } },
    ]);
    expect(await textAt('eve')).toBe('{"gold":10,"a":1}');
  });
});

describe('an empty list', () => {
  it('changes nothing in a set or map, and leaves the other fields to be applied', async () => {
    const [map, set] = [client.map('plain', 'profile'), client.merged('set', 'plain', 'tags')];
    await map.update({ badges: { add: [], remove: [] } });
    await set.operate({ add: [] });
    expect([(await client.get('plain', 'profile')).kind, (await set.get()).kind]).toEqual(['missing', 'missing']);
    await map.update({ xp: { increment: 5 }, badges: { add: [] } }, { ttl: '1h' });
    const expiry = () => client.get('plain', 'profile').then((read) => read.kind === 'value' && read.expires);
    const before = await expiry();
    await map.update({ badges: { add: [] } });
    expect([await map.get(), await expiry()]).toEqual([{ xp: 5 }, before]);
  });
});
