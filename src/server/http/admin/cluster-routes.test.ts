import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';

let http: TestServer;
beforeAll(async () => {
  http = await startHttp();
});
afterAll(() => http.server.close());

const JSON_TYPE = 'Content-Type: application/json';

async function codeOf(
  method: string,
  target: string,
  headers: readonly string[] = [],
  body?: string,
): Promise<unknown> {
  const response = await http.request(method, target, headers, body);
  return { status: response.status, allow: response.headers.allow, ...(response.json() as object) };
}

test('the cluster is shown as it is', async () => {
  const creation = expect.stringMatching(/^[\w-]{8}$/);
  expect((await http.request('GET', '/v1/cluster')).json()).toEqual({ ...http.store.cluster(), creation });
});

test('whether all is well is said', async () => {
  expect((await http.request('GET', '/v1/cluster/health')).json()).toEqual(http.store.health());
  expect(await codeOf('POST', '/v1/cluster/health')).toMatchObject({ status: 405, allow: 'GET, HEAD' });
});

describe('settings', () => {
  test('named in the body are changed, the others kept', async () => {
    expect((await http.request('PUT', '/v1/cluster/settings', [JSON_TYPE], '{"r":1,"durability":"os"}')).status).toBe(
      204,
    );
    expect(http.store.cluster().settings).toEqual({ r: 1, w: 'quorum', durability: 'os' });
  });

  const bad: readonly (readonly [body: string, code: string, field: string | undefined])[] = [
    ['{}', 'bad-body', undefined],
    ['{"n":3}', 'bad-body', 'n'],
    ['{"r":4}', 'bad-body', 'r'],
    ['{"w":"many"}', 'bad-body', 'w'],
    ['{"durability":"none"}', 'bad-body', 'durability'],
  ];
  test.each(bad)('%s is refused, naming the field', async (body, code, field) => {
    const before = http.store.cluster();
    const response = await codeOf('PUT', '/v1/cluster/settings', [JSON_TYPE], body);
    expect(response).toMatchObject({ status: 400, code, ...(field !== undefined && { field }) });
    expect(http.store.cluster()).toEqual(before);
  });

  test('are JSON', async () => {
    expect(await codeOf('PUT', '/v1/cluster/settings', [], '{"r":1}')).toMatchObject({ status: 415 });
  });
});

describe('what a node has to catch up with', () => {
  test('is shown', async () => {
    expect((await http.request('GET', '/v1/cluster/catch-up')).json()).toEqual(http.store.catchUp());
  });

  test('is not excepted from where there is nothing, or without a name', async () => {
    const except = (body: string) => codeOf('POST', '/v1/cluster/catch-up', [JSON_TYPE], body);
    expect(await except('{"except":"n2"}')).toMatchObject({ status: 409, code: 'conflict' });
    expect(await except('{"except":2}')).toMatchObject({ status: 400, code: 'bad-body', field: 'except' });
    expect(await except('{}')).toMatchObject({ status: 400, code: 'bad-body', field: 'except' });
    expect(await codeOf('DELETE', '/v1/cluster/catch-up')).toMatchObject({ status: 405, allow: 'GET, POST, HEAD' });
  });
});

test('a node that drains still serves, but is not ready, until it is told to stay', async () => {
  const drain = async (method: string) => (await http.request(method, '/v1/cluster/drain')).json();
  const ready = async () => (await http.request('GET', '/readyz')).status;
  expect([await drain('POST'), await ready()]).toEqual([{ node: 'n1', draining: true, waitsFor: [] }, 503]);
  expect((await http.request('GET', '/v1/cluster')).status).toBe(200);
  expect([await drain('DELETE'), await ready()]).toEqual([{ node: 'n1', draining: false, waitsFor: [] }, 200]);
  expect(await drain('GET')).toEqual({ node: 'n1', draining: false, waitsFor: [] });
  expect(await codeOf('POST', '/v1/cluster/drain', [JSON_TYPE], '{}')).toMatchObject({ status: 400 });
});

describe('the ring', () => {
  test('is shown as a whole, or for one key', async () => {
    expect((await http.request('GET', '/v1/cluster/ring')).json()).toEqual(http.store.ring());
    const one = await http.request('GET', '/v1/cluster/ring?bucket=b&key=a%2Fb');
    expect(one.json()).toEqual(http.store.ringOf('b', 'a/b'));
    const blank = await http.request('GET', '/v1/cluster/ring?bucket=b&key=a+b%2B');
    expect(blank.json()).toEqual(http.store.ringOf('b', 'a b+'));
  });

  test('wants both halves of the name, each by its own rules', async () => {
    const ring = (query: string): Promise<unknown> => codeOf('GET', `/v1/cluster/ring?${query}`);
    expect(await ring('bucket=b')).toMatchObject({ status: 400, code: 'bad-parameter', field: 'key' });
    expect(await ring('key=k')).toMatchObject({ status: 400, code: 'bad-parameter', field: 'bucket' });
    expect(await ring('bucket=b&key=k&x=1')).toMatchObject({ status: 400, code: 'bad-parameter', field: 'x' });
    expect(await ring('bucket=%20&key=k')).toMatchObject({ status: 400, code: 'bad-bucket' });
    expect(await ring('bucket=b&key=')).toMatchObject({ status: 400, code: 'bad-key' });
    expect(await ring('bucket=b&key=%ff')).toMatchObject({ status: 400, code: 'bad-key' });
    expect(await ring(`bucket=b&key=${'k'.repeat(1025)}`)).toMatchObject({ status: 414, code: 'key-too-long' });
  });
});

describe('hints', () => {
  test('are told per node that is away', async () => {
    const response = await http.request('GET', '/v1/cluster/hints');
    expect([response.status, response.json()]).toEqual([
      200,
      {
        bytes: 900,
        bytesMax: 1_048_576,
        refused: 0,
        damaged: 0,
        targets: [{ target: 'n2', count: 3, bytes: 900, oldestMs: 1500 }],
      },
    ]);
    expect(await codeOf('GET', '/v1/cluster/hints?x=1')).toMatchObject({ status: 400, code: 'bad-parameter' });
    expect(await codeOf('PUT', '/v1/cluster/hints')).toMatchObject({ status: 405 });
  });
});

describe('a change of members and owners', () => {
  const bad: readonly (readonly [path: string, body: string, field: string | undefined])[] = [
    ['plan', '{"kind":"wait","id":"n1"}', 'kind'],
    ['plan', '{"kind":"join"}', 'id'],
    ['plan', '{"kind":"join","id":"n1","zone":"a"}', 'zone'],
    ['plan', '{"kind":"replace","dead":"n1"}', 'with'],
    ['plan', '{"kind":"weight","id":"n1","weight":-1}', 'weight'],
    ['plan', '{"kind":"weight","id":"n1","weight":1.5}', 'weight'],
    ['plan', '{"kind":"zone","id":"n1","zone":"a b"}', 'zone'],
    ['plan', '{"kind":"replication","n":17}', 'n'],
    ['plan', '[]', undefined],
    ['apply', '{}', 'epoch'],
    ['apply', '{"epoch":"7"}', 'epoch'],
    ['apply', '{"epoch":7,"acceptQuorumLoss":1}', 'acceptQuorumLoss'],
    ['discard', '{"kind":"leave"}', 'id'],
  ];
  test.each(bad)('%s %s is refused, naming the field', async (path, body, field) => {
    const response = await codeOf('POST', `/v1/cluster/${path}`, [JSON_TYPE], body);
    expect(response).toMatchObject({ status: 400, code: 'bad-body', ...(field !== undefined && { field }) });
  });

  test('that the cluster does not take is a conflict', async () => {
    const stage = (type: readonly string[]) => codeOf('POST', '/v1/cluster/plan', type, '{"kind":"join","id":"n2"}');
    expect(await stage([JSON_TYPE])).toMatchObject({ status: 409, code: 'conflict' });
    expect(await stage([])).toMatchObject({ status: 415 });
  });

  test('has routes of its own', async () => {
    expect((await http.request('GET', '/v1/cluster/transfers')).json()).toEqual({ transfers: [] });
    expect(await codeOf('PUT', '/v1/cluster/plan')).toMatchObject({ status: 405, allow: 'GET, POST, DELETE, HEAD' });
    expect(await codeOf('GET', '/v1/cluster/apply')).toMatchObject({ status: 405, allow: 'POST' });
    expect(await codeOf('DELETE', '/v1/cluster/plan', [], '{}')).toMatchObject({ status: 400, code: 'bad-body' });
  });
});

describe('routes', () => {
  test('have methods of their own', async () => {
    expect(await codeOf('GET', '/v1/batch/b')).toMatchObject({ status: 405, allow: 'POST' });
    expect(await codeOf('PUT', '/v1/cluster/sync')).toMatchObject({ status: 405, allow: 'GET, HEAD' });
    expect(await codeOf('GET', '/v1/cluster/settings')).toMatchObject({ status: 405, allow: 'PUT' });
    expect(await codeOf('POST', '/v1/cluster')).toMatchObject({ status: 405, allow: 'GET, HEAD' });
  });
});

describe('the operator', () => {
  test('is told health, readiness and version', async () => {
    expect((await http.request('GET', '/healthz')).json()).toEqual({ status: 'ok' });
    expect((await http.request('GET', '/readyz')).json()).toEqual({ status: 'ready' });
    expect((await http.request('GET', '/v1/version')).json()).toEqual({ version: '1.2.3' });
    expect(await codeOf('GET', '/healthz?x=1')).toMatchObject({ status: 400, code: 'bad-parameter', field: 'x' });
    expect(await codeOf('POST', '/metrics')).toMatchObject({ status: 405, allow: 'GET, HEAD' });
  });

  test('sees requests counted by method and status', async () => {
    const count = async (): Promise<number> => {
      const { text } = await http.request('GET', '/metrics');
      return Number(/quorate_http_requests_total\{method="DELETE",status="204"\} (\d+)/.exec(text)?.[1] ?? 0);
    };
    const before = await count();
    await http.request('DELETE', '/v1/kv/b/k');
    await http.request('DELETE', '/v1/kv/b/k');
    expect(await count()).toBe(before + 2);
    const { text, headers } = await http.request('GET', '/metrics');
    expect(headers['content-type']).toMatch(/^text\/plain; version=0\.0\.4/);
    expect(text).toMatch(/quorate_http_request_seconds_bucket\{method="DELETE",le="\+Inf"\} \d+\n/);
  });

  test('sees the time of requests as a histogram', async () => {
    await http.request('PUT', '/v1/kv/b/k', [], 'x');
    const { text } = await http.request('GET', '/metrics');
    const values = (part: string): number[] =>
      [...text.matchAll(new RegExp(`^quorate_http_request_seconds_${part}\\{method="PUT".*\\} (\\S+)$`, 'gm'))].map(
        ([, value]) => Number(value),
      );
    expect(text).toContain('\n# TYPE quorate_http_request_seconds histogram\n');
    const buckets = values('bucket');
    expect(buckets).toEqual(buckets.toSorted((a, b) => a - b));
    expect(values('count')).toEqual([buckets.at(-1)]);
    expect(values('count')[0]).toBeGreaterThan(0);
    expect(values('sum')[0]).toBeGreaterThan(0);
  });

  test('sees errors counted by their code', async () => {
    const count = async (): Promise<number> => {
      const { text } = await http.request('GET', '/metrics');
      return Number(/quorate_http_errors_total\{code="bad-parameter"\} (\d+)/.exec(text)?.[1] ?? 0);
    };
    const before = await count();
    await http.request('GET', '/v1/kv/b/k?r=x');
    expect(await count()).toBe(before + 1);
  });
});
