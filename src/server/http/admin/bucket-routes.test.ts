import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';

let http: TestServer;
beforeAll(async () => {
  http = await startHttp();
});
afterAll(() => http.server.close());

const JSON_TYPE = 'Content-Type: application/json';

describe('the properties of a bucket', () => {
  test('are the defaults where nothing is set', async () => {
    const response = await http.request('GET', '/v1/buckets/unset');
    expect([response.status, response.headers['content-type']]).toEqual([200, 'application/json']);
    expect(response.json()).toEqual({ r: 'quorum', w: 'quorum', conflict: 'siblings', valueBytes: 1024 * 1024 });
    expect((await http.request('HEAD', '/v1/buckets/unset')).headers['content-length']).toBe(
      String(response.body.length),
    );
  });

  test('are replaced as a whole, with levels in lower case, and listed', async () => {
    const first = await http.request('PUT', '/v1/buckets/a', [JSON_TYPE], '{"r":1,"w":"ALL","valueBytes":10}');
    expect([first.status, first.body.length]).toEqual([204, 0]);
    expect((await http.request('GET', '/v1/buckets/a')).json()).toMatchObject({ r: 1, w: 'all', valueBytes: 10 });
    await http.request('PUT', '/v1/buckets/a?timeout=1s', ['Content-Type: application/json; charset=utf-8'], '{"r":2}');
    expect((await http.request('GET', '/v1/buckets/a')).json()).toMatchObject({ r: 2, w: 'quorum' });
    expect((await http.request('GET', '/v1/buckets/a')).headers['quorate-properties']).toBe('{"r":2}');
    await http.request('PUT', '/v1/kv/a/k', [], 'v');
    await http.request('PUT', '/v1/kv/used/k', [], 'v');
    expect((await http.request('GET', '/v1/buckets')).json()).toEqual({
      buckets: [{ bucket: 'a', properties: { r: 2 } }],
      others: ['used'],
      complete: true,
      usage: [
        { bucket: 'a', keys: 1, bytes: 1, accuracy: 'exact' },
        { bucket: 'used', keys: 1, bytes: 1, accuracy: 'exact' },
      ],
      missingPartitions: 0,
    });
    expect((await http.request('GET', '/v1/buckets?after=a')).json()).toMatchObject({
      buckets: [],
      usage: [{ bucket: 'used' }],
    });
    expect((await http.request('GET', '/v1/buckets?after=a/b')).json()).toMatchObject({ status: 400, field: 'after' });
    expect((await http.request('GET', '/v1/buckets/used/usage')).json()).toMatchObject({ bucket: 'used', keys: 1 });
  });

  test('are changed one by one with PATCH, where null resets one', async () => {
    const patch = (body: string) => http.request('PATCH', '/v1/buckets/patched', [JSON_TYPE], body);
    expect((await patch('{"r":1,"ttl":"1h"}')).status).toBe(204);
    expect((await patch('{"r":null,"w":"ALL"}')).status).toBe(204);
    expect(http.store.ownProperties('patched')).toEqual({ ttl: '1h', w: 'all' });
    const detail = 'ttl: expected a time from 1s to 3650d, in s, m, h or d';
    expect((await patch('{"ttl":"1 day"}')).json()).toMatchObject({ status: 400, field: 'ttl', detail });
    expect((await patch('{"tll":null}')).json()).toMatchObject({ status: 400, field: 'tll' });
  });

  test('are patched in each type that Accept-Patch offers, and in no other kind of patch', async () => {
    const send = (method: string, type: string) =>
      http.request(method, '/v1/buckets/typed', [`Content-Type: ${type}`], '{"ttl":"1h"}');
    for (const type of ['text/plain', 'application/json-patch+json', 'application/merge-patch+jsonl']) {
      const { status, headers } = await send('PATCH', type);
      expect([status, headers['accept-patch']]).toEqual([415, 'application/merge-patch+json']);
    }
    expect((await send('PUT', 'application/merge-patch+json')).status).toBe(415);
    expect(http.store.ownProperties('typed')).toEqual({});
    for (const type of ['application/merge-patch+json', 'Application/Merge-Patch+JSON ; charset=utf-8'])
      expect((await send('PATCH', type)).status).toBe(204);
    expect(http.store.ownProperties('typed')).toEqual({ ttl: '1h' });
  });

  test('can be put back as they were read', async () => {
    const { body } = await http.request('GET', '/v1/buckets/back');
    expect((await http.request('PUT', '/v1/buckets/back', [JSON_TYPE], body)).status).toBe(204);
  });
});

test('a bucket is deleted with its keys and properties, once', async () => {
  await http.request('PUT', '/v1/buckets/gone', [JSON_TYPE], '{"r":1}');
  await http.request('PUT', '/v1/kv/gone/k', [], 'v');
  expect((await http.request('DELETE', '/v1/buckets/gone')).status).toBe(204);
  expect((await http.request('GET', '/v1/kv/gone/k')).status).toBe(404);
  expect((await http.request('DELETE', '/v1/buckets/gone')).json()).toMatchObject({ status: 404, code: 'not-found' });
});

const BAD: readonly (readonly [body: string, code: string, field: string | undefined])[] = [
  ['', 'bad-body', undefined],
  ['{', 'bad-body', undefined],
  ['[]', 'bad-body', undefined],
  ['null', 'bad-body', undefined],
  ['"x"', 'bad-body', undefined],
  ['{"x":1}', 'bad-body', 'x'],
  ['{"r":0}', 'bad-body', 'r'],
  ['{"r":4}', 'bad-body', 'r'],
  ['{"r":1.5}', 'bad-body', 'r'],
  ['{"r":"2"}', 'bad-body', 'r'],
  ['{"w":"most"}', 'bad-body', 'w'],
  ['{"w":null}', 'bad-body', 'w'],
  ['{"valueBytes":0}', 'bad-body', 'valueBytes'],
  ['{"valueBytes":1048577}', 'bad-body', 'valueBytes'],
  ['{"valueBytes":"1MiB"}', 'bad-body', 'valueBytes'],
  ['{"writeR":0}', 'bad-body', 'writeR'],
  ['{"sloppy":"false"}', 'bad-body', 'sloppy'],
  ['{"quotaBytes":0}', 'bad-body', 'quotaBytes'],
  ['{"quotaBytes":"1GiB"}', 'bad-body', 'quotaBytes'],
  ['{"conflict":"latest"}', 'bad-body', 'conflict'],
  ['{"ttl":"1 day"}', 'bad-body', 'ttl'],
  ['{"ttl":3600}', 'bad-body', 'ttl'],
  ['{"r":{"toString":1}}', 'bad-body', 'r'],
  ['{"w":["local_quorum"]}', 'bad-body', 'w'],
];

describe('a change of a bucket', () => {
  test.each(BAD)('%s is refused, naming the field', async (body, code, field) => {
    const response = await http.request('PUT', '/v1/buckets/bad', [JSON_TYPE], body);
    expect([response.status, response.json()]).toMatchObject([400, { code, ...(field !== undefined && { field }) }]);
    expect((await http.request('GET', '/v1/buckets/bad')).json()).toMatchObject({ r: 'quorum', w: 'quorum' });
  });

  test('has no conditions', async () => {
    const response = await http.request('PUT', '/v1/buckets/bad', [JSON_TYPE, 'If-Match: "1"'], '{"r":1}');
    expect(response.json()).toMatchObject({ status: 409, code: 'conditional-unsupported', field: 'If-Match' });
    expect((await http.request('GET', '/v1/buckets/bad')).json()).toMatchObject({ r: 'quorum' });
    expect((await http.request('GET', '/v1/buckets/bad', ['If-Match: "1"'])).json()).toMatchObject({
      code: 'not-supported',
    });
  });

  test('must be JSON in UTF-8 of at most 64 KiB', async () => {
    const put = async (headers: readonly string[], body: string | Buffer): Promise<unknown[]> => {
      const response = await http.request('PUT', '/v1/buckets/bad', headers, body);
      return [response.status, (response.json() as { readonly code: string }).code];
    };
    expect(await put([], '{}')).toEqual([415, 'unsupported-media-type']);
    expect(await put(['Content-Type: text/json'], '{}')).toEqual([415, 'unsupported-media-type']);
    expect(await put(['Content-Type: application/jsonx'], '{}')).toEqual([415, 'unsupported-media-type']);
    expect(await put([JSON_TYPE, 'Content-Encoding: gzip'], '{}')).toEqual([415, 'unsupported-encoding']);
    expect(await put([JSON_TYPE], Buffer.from([0x22, 0xff, 0x22]))).toEqual([400, 'bad-body']);
    expect(await put([JSON_TYPE], `{}${' '.repeat(65_536)}`)).toEqual([413, 'value-too-large']);
  });
});

test.each([
  [
    'PUT',
    '/v1/buckets/b',
    '{"ttll":"1h"}',
    'ttll: there is no such field: expected r, w, writeR, sloppy, conflict, ttl, valueBytes, quotaBytes',
  ],
  ['POST', '/v1/types/set/b/k', '{"ad":["x"]}', 'ad: there is no such field: expected add, remove'],
  [
    'POST',
    '/v1/types/map/b/k',
    '{"update":{"f":1e400}}',
    'update.f: expected JSON of at most 100 levels, with finite numbers',
  ],
  ['POST', '/v1/batch/b', '[{"op":"get","key":"k"}]', 'the body: expected {"items":[...]}'],
  ['POST', '/v1/batch/b?r=4', '{"items":[]}', expect.stringMatching(/^r: expected 1\.\.3 /)],
  ['PUT', '/v1/buckets/b?w=1', '{}', 'the query parameter "w" is unknown here: expected timeout'],
])('%s %s %s is told what was expected', async (method, target, body, detail) => {
  expect((await http.request(method, target, [JSON_TYPE], body)).json()).toMatchObject({ status: 400, detail });
});

test('names, parameters and methods are checked', async () => {
  const ask = async (method: string, target: string): Promise<unknown[]> => {
    const response = await http.request(method, target);
    return [response.status, (response.json() as { readonly code: string }).code];
  };
  expect(await ask('GET', '/v1/buckets/a%20b')).toEqual([400, 'bad-bucket']);
  expect(await ask('GET', '/v1/buckets/..')).toEqual([400, 'bad-bucket']);
  expect(await ask('GET', '/v1/buckets/a?x=1')).toEqual([400, 'bad-parameter']);
  expect(await ask('GET', '/v1/buckets?x=1')).toEqual([400, 'bad-parameter']);
  expect(await ask('PUT', '/v1/buckets/a?r=1')).toEqual([400, 'bad-parameter']);
  expect(await ask('POST', '/v1/buckets/a')).toEqual([405, 'method-not-allowed']);
  expect(await ask('POST', '/v1/buckets')).toEqual([405, 'method-not-allowed']);
});

test('`linearizable` is stored and returned as `refuse`', async () => {
  const response = await http.request('PUT', '/v1/buckets/alias', [JSON_TYPE], '{"conflict":"linearizable"}');
  expect(response.status).toBe(204);
  expect(http.store.buckets()).toContainEqual({ bucket: 'alias', properties: { conflict: 'refuse' } });
  expect((await http.request('GET', '/v1/buckets/alias')).json()).toMatchObject({ conflict: 'refuse' });
});
