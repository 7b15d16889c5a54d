import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { epoch, nodeId } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';
import type { ReadExplanation, WriteExplanation } from '../../../replication/coordinator/explanation.ts';

const READ: ReadExplanation = {
  ...{ kind: 'read', coordinator: nodeId('n1'), epoch: epoch(1), required: 1 },
  ...{ replicas: [], quorumMs: 1.5, merged: [], writtenBack: [], repaired: [] },
};
const WRITE: WriteExplanation = {
  kind: 'write',
  epoch: epoch(1),
  required: 1,
  read: [],
  coordinators: [],
  replicas: [],
};

/** Explains requests that ask for it, and fails for the key `failing`. */
class ExplainingStore extends MemoryNodeApi {
  override async get(request: GetRequest): Promise<GetResult> {
    if (request.key === 'failing') throw new StoreError('deadline-exceeded', 'late', { explain: READ });
    const result = await super.get(request);
    return request.explain === true ? { ...result, explanation: READ } : result;
  }

  override async write(request: WriteRequest): Promise<WriteResult> {
    const result = await super.write(request);
    return request.explain === true ? { ...result, explanation: WRITE } : result;
  }
}

let http: TestServer;
beforeAll(async () => {
  http = await startHttp(new ExplainingStore());
});
afterAll(() => http.server.close());

describe('explain=true', () => {
  test('of a read is 200 with JSON instead of the value, or of the siblings', async () => {
    await http.request('PUT', '/v1/kv/b/k', ['Causal-Context: 0'], 'x');
    for (const body of ['y', 'z']) {
      const response = await http.request('GET', '/v1/kv/b/k?explain=true');
      expect([response.status, response.headers['content-type'], response.json()]).toEqual([
        200,
        'application/json',
        READ,
      ]);
      expect(response.headers).toMatchObject({
        'causal-context': expect.any(String),
        'quorate-quorum': expect.any(String),
      });
      expect(response.headers.etag).toBeUndefined();
      await http.request('PUT', '/v1/kv/b/k', ['Causal-Context: 0'], body);
    }
    expect((await http.request('GET', '/v1/kv/b/k')).status).toBe(300);
  });

  test('of HEAD has the same head', async () => {
    const response = await http.request('HEAD', '/v1/kv/b/k?explain=true');
    expect([response.status, response.headers['content-type']]).toEqual([200, 'application/json']);
    expect(response.headers['content-length']).toBe(String(JSON.stringify(READ).length));
  });

  test('of writes is 200 with JSON, also for a key made by the server', async () => {
    for (const [method, target, body] of [
      ['PUT', '/v1/kv/b/w?explain=true&returnvalue=true', 'x'],
      ['DELETE', '/v1/kv/b/w?explain=true', undefined],
      ['POST', '/v1/kv/b?explain=true', 'x'],
    ] as const) {
      const response = await http.request(method, target, [], body);
      expect([response.status, response.json()]).toEqual([200, WRITE]);
      expect(response.headers.location !== undefined).toBe(method === 'POST');
    }
  });

  test('of what fails, or finds nothing, goes with the problem', async () => {
    const absent = await http.request('GET', '/v1/kv/b/absent?explain=true');
    expect([absent.status, absent.headers['content-type']]).toEqual([404, 'application/problem+json']);
    expect(absent.json()).toMatchObject({ code: 'not-found', explain: READ });
    const failing = await http.request('GET', '/v1/kv/b/failing?explain=true');
    expect([failing.status, failing.json()]).toMatchObject([504, { code: 'deadline-exceeded', explain: READ }]);
  });

  test('of a batch goes with each item', async () => {
    await http.request('PUT', '/v1/kv/b/item', [], 'x');
    const items = [
      { op: 'get', key: 'item' },
      { op: 'put', key: 'item', value: 'y' },
      { op: 'get', key: 'absent' },
      { op: 'get', key: 'failing' },
    ];
    const response = await http.request(
      'POST',
      '/v1/batch/b?explain=true',
      ['Content-Type: application/json'],
      JSON.stringify({ items }),
    );
    const context = expect.any(String);
    expect(response.json()).toEqual({
      items: [
        { status: 200, context, explain: READ },
        { status: 200, context, explain: WRITE },
        { status: 404, context, error: expect.objectContaining({ code: 'not-found', explain: READ }) },
        { status: 504, error: expect.objectContaining({ code: 'deadline-exceeded', explain: READ }) },
      ],
    });
  });

  test('left out, nothing is told', async () => {
    expect((await http.request('GET', '/v1/kv/b/absent')).json()).not.toHaveProperty('explain');
  });
});
