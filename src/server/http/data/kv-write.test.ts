import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';

let http: TestServer;
beforeAll(async () => {
  http = await startHttp();
});
afterAll(() => http.server.close());

test('`Quorate-Quorum` shows the fallbacks of the read before a write that only owners have acknowledged', async () => {
  const api = new MemoryNodeApi();
  const write = api.keys.write.bind(api.keys);
  api.keys.write = (request) => write(request).then((one) => ({ ...one, quorum: { ...one.quorum, readFallbacks: 1 } }));
  const sloppy = await startHttp(api);
  onTestFinished(() => sloppy.server.close());
  const { headers } = await sloppy.request('PUT', '/v1/kv/b/k', [], 'v');
  expect(headers['quorate-quorum']).toBe('w=1/1; owners=1; fallbacks=1; durable=os');
});

describe('PATCH', () => {
  const PATH = '/v1/kv/b/session?expires=2131-05-01T12:00:00Z';

  test('changes the expiry of a value, and is 404 without one', async () => {
    expect((await http.request('PATCH', PATH)).json()).toMatchObject({ status: 404, code: 'not-found' });
    await http.request('PUT', '/v1/kv/b/session?ttl=1m', [], 'ann');
    expect((await http.request('PATCH', PATH)).status).toBe(204);
    const { text, headers } = await http.request('GET', '/v1/kv/b/session');
    expect([text, headers.expires]).toEqual(['ann', 'Tue, 01 May 2131 12:00:00 GMT']);
  });

  test.each([
    ['Causal-Context: AAAA', 'Causal-Context'],
    ['If-None-Match: *', 'If-None-Match'],
    ['Quorate-Meta-User: ann', 'Quorate-Meta-*'],
    ['If-Match: *', 'If-Match'],
  ])('does not ignore %s', async (header, field) => {
    expect((await http.request('PATCH', PATH, [header])).json()).toMatchObject({ field });
  });

  test('has no body but a patch, and names the types of those', async () => {
    const { status, headers } = await http.request('PATCH', PATH, [], '{"name":"ann"}');
    expect([status, headers['accept-patch']]).toEqual([
      415,
      'application/merge-patch+json, application/json-patch+json',
    ]);
  });
});

describe('a write', () => {
  test('is 204 and says what it proved', async () => {
    const response = await http.request('PUT', '/v1/kv/b/k', [], 'x');
    expect([response.status, response.body.length]).toEqual([204, 0]);
    expect(response.headers).toMatchObject({
      'quorate-quorum': 'w=1/1; owners=1; fallbacks=0; durable=os',
      'quorate-epoch': '1',
      'quorate-node': 'n1',
      'server-timing': 'n1;dur=0',
      'cache-control': 'no-cache',
      'x-content-type-options': 'nosniff',
    });
    expect(response.headers['causal-context']).toBeDefined();
    expect(response.headers['content-length']).toBeUndefined();
  });

  test('without a context replaces what is there', async () => {
    await http.request('PUT', '/v1/kv/b/blind', [], '1');
    await http.request('PUT', '/v1/kv/b/blind', [], '2');
    expect((await http.request('GET', '/v1/kv/b/blind')).text).toBe('2');
  });

  test('hands the context on as it was sent', async () => {
    const first = await http.request('PUT', '/v1/kv/b/ctx', [], '1');
    const second = await http.request(
      'PUT',
      '/v1/kv/b/ctx',
      [`Causal-Context: ${first.headers['causal-context']}`],
      '2',
    );
    expect(second.status).toBe(204);
    expect((await http.request('GET', '/v1/kv/b/ctx')).text).toBe('2');
  });

  test('with returnvalue answers like a read', async () => {
    const one = await http.request('PUT', '/v1/kv/b/rv?returnvalue=true', ['Content-Type: text/x'], 'v');
    expect([one.status, one.text, one.headers['content-type']]).toEqual([200, 'v', 'text/x']);
    expect(one.headers['quorate-quorum']).toMatch(/^w=1\/1;/);
    const two = await http.request(
      'PUT',
      '/v1/kv/b/rv?returnvalue=true',
      ['Causal-Context: 0', 'Accept: image/png'],
      'w',
    );
    expect([two.status, two.headers['content-type']]).toEqual([300, 'application/json']);
  });

  test('that deletes is 204, also for a key that was not there', async () => {
    await http.request('PUT', '/v1/kv/b/del', [], 'x');
    expect((await http.request('DELETE', '/v1/kv/b/del')).status).toBe(204);
    expect((await http.request('GET', '/v1/kv/b/del')).status).toBe(404);
    expect((await http.request('DELETE', '/v1/kv/b/never')).status).toBe(204);
  });
});

test('an operation on a counter has no metadata to be stored', async () => {
  const headers = ['Content-Type: application/json', 'Quorate-Meta-Unit: km'];
  const response = await http.request('POST', '/v1/types/counter/b/k', headers, '{"increment":1}');
  expect([response.status, response.json()]).toMatchObject([400, { code: 'bad-header', field: 'Quorate-Meta-unit' }]);
});

describe('a key made by the server', () => {
  test('is 201 with a Location that can be read', async () => {
    const response = await http.request('POST', '/v1/kv/b', ['Content-Type: text/x'], 'made');
    expect([response.status, response.headers['content-length']]).toEqual([201, '0']);
    expect(response.headers.location).toMatch(/^\/v1\/kv\/b\/[0-9a-z]{26}$/);
    expect((await http.request('GET', response.headers.location ?? '')).text).toBe('made');
  });

  test('is another one each time', async () => {
    const first = await http.request('POST', '/v1/kv/b', [], 'x');
    const second = await http.request('POST', '/v1/kv/b', [], 'x');
    expect(first.headers.location).not.toBe(second.headers.location);
  });

  test('is the same for a request that comes again with its Idempotency-Key', async () => {
    const post = async (name: string) =>
      (await http.request('POST', '/v1/kv/b', [`Idempotency-Key: ${name}`], 'x')).headers.location;
    const first = await post('order 7');
    expect(first).toMatch(/^\/v1\/kv\/b\/[0-9a-z]{26}$/);
    expect(await post('order 7')).toBe(first);
    expect(await post('order 8')).not.toBe(first);
  });

  test('with returnvalue answers like a read, with the Location', async () => {
    const response = await http.request('POST', '/v1/kv/b?returnvalue=true', [], 'made');
    expect([response.status, response.text]).toEqual([200, 'made']);
    expect(response.headers.location).toMatch(/^\/v1\/kv\/b\//);
  });
});

describe('headers of a write', () => {
  const rejected: readonly (readonly [header: string, status: number, code: string])[] = [
    ['If-Match: "x"', 409, 'conditional-unsupported'],
    ['If-None-Match: *', 409, 'conditional-unsupported'],
    ['Content-Range: bytes 0-0/10', 400, 'bad-header'],
    ['If-Unmodified-Since: Fri, 20 Nov 2026 18:46:58 GMT', 409, 'conditional-unsupported'],
    ['Content-Encoding: gzip', 415, 'unsupported-encoding'],
    ['Idempotency-Key:', 400, 'bad-header'],
    ['Idempotency-Age: 1s', 400, 'bad-header'],
    [`Idempotency-Key: ${'1'.repeat(65)}`, 400, 'bad-header'],
    ['Causal-Context: no/token', 400, 'bad-context'],
    ['Causal-Context:', 400, 'bad-context'],
    ['Causal-Context: damaged', 400, 'bad-context'],
    [`Causal-Context: ${'1'.repeat(4097)}`, 400, 'bad-context'],
    [`Content-Type: text/${'x'.repeat(300)}`, 400, 'bad-header'],
    [`Quorate-Meta-A: ${'x'.repeat(2048)}`, 400, 'bad-header'],
    ['Quorate-Meta-: x', 400, 'bad-header'],
  ];
  test.each(rejected)('%.40s is refused with %i', async (header, status, code) => {
    for (const method of ['PUT', 'DELETE']) {
      const response = await http.request(method, '/v1/kv/b/refused', [header], method === 'PUT' ? 'x' : undefined);
      expect([response.status, response.json()]).toMatchObject([status, { code }]);
      expect(response.headers['content-type']).toBe('application/problem+json');
    }
    expect((await http.request('GET', '/v1/kv/b/refused')).status).toBe(404);
    expect(await http.stillServes()).toBe(true);
  });

  test('If-Modified-Since says nothing of a write', async () => {
    const header = 'If-Modified-Since: Fri, 20 Nov 2026 18:46:58 GMT';
    expect((await http.request('PUT', '/v1/kv/b/since', [header], 'x')).status).toBe(204);
    expect((await http.request('DELETE', '/v1/kv/b/since', [header])).status).toBe(204);
  });

  test('text is stored and returned byte for byte, whatever its encoding', async () => {
    const headers = ['Content-Type: text/caf\u00c3\u00a9', 'Quorate-Meta-Latin: \u00e9'];
    await http.request('PUT', '/v1/kv/b/text', headers, 'x');
    const response = await http.request('GET', '/v1/kv/b/text');
    expect(response.headers).toMatchObject({ 'content-type': 'text/caf\u00c3\u00a9', 'quorate-meta-latin': '\u00e9' });
  });

  test('metadata of 2 KiB together is taken', async () => {
    const headers = [`Quorate-Meta-A: ${'x'.repeat(1000)}`, `Quorate-Meta-B: ${'y'.repeat(1046)}`];
    expect((await http.request('PUT', '/v1/kv/b/meta', headers, 'x')).status).toBe(204);
    const response = await http.request('GET', '/v1/kv/b/meta');
    expect(response.headers).toMatchObject({ 'quorate-meta-a': 'x'.repeat(1000), 'quorate-meta-b': 'y'.repeat(1046) });
  });
});

test('methods that take no body refuse one', async () => {
  for (const method of ['GET', 'HEAD', 'DELETE']) {
    const response = await http.request(method, '/v1/kv/b/k', [], 'x');
    expect(response.status).toBe(400);
    if (method !== 'HEAD') expect(response.json()).toMatchObject({ code: 'bad-body' });
  }
});

test('methods that a path does not have are 405 with Allow', async () => {
  const allow = async (method: string, path: string): Promise<unknown[]> => {
    const response = await http.request(method, path);
    return [response.status, response.headers.allow];
  };
  expect(await allow('POST', '/v1/kv/b/k')).toEqual([405, 'GET, HEAD, PUT, PATCH, DELETE']);
  expect(await allow('OPTIONS', '/v1/kv/b/k')).toEqual([405, 'GET, HEAD, PUT, PATCH, DELETE']);
  expect(await allow('PUT', '/v1/kv/b')).toEqual([405, 'GET, HEAD, POST']);
});
