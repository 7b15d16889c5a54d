import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import type { GetRequest, GetResult, WriteRequest, WriteResult } from '../../../replication/coordinator/api.ts';

const TRACE = '0af7651916cd43dd8448eb211c80319c';
const VALID = `00-${TRACE}-b7ad6b7169203331-01`;

/** Records the trace of the last request. */
class TracedStore extends MemoryNodeApi {
  traceparent: string | undefined;

  override get(request: GetRequest): Promise<GetResult> {
    this.traceparent = request.traceparent;
    if (request.key === 'bug') throw new Error('a bug');
    return super.get(request);
  }

  override write(request: WriteRequest): Promise<WriteResult> {
    this.traceparent = request.traceparent;
    return super.write(request);
  }
}

describe('traceparent', () => {
  const store = new TracedStore();
  let http: TestServer;
  beforeAll(async () => {
    http = await startHttp(store);
  });
  afterAll(() => http.server.close());

  const heard = async (...values: readonly string[]): Promise<string | undefined> => {
    const headers = values.map((value) => `traceparent: ${value}`);
    expect((await http.request('GET', '/v1/kv/b/k', headers)).status).toBe(404);
    return store.traceparent;
  };

  it('goes with reads and writes, and is returned nowhere', async () => {
    expect(await heard(VALID)).toBe(VALID);
    store.traceparent = undefined;
    const { status, headers } = await http.request('PUT', '/v1/kv/b/written', [`Traceparent: ${VALID}`], 'x');
    expect([status, store.traceparent]).toEqual([204, VALID]);
    expect(JSON.stringify(headers)).not.toContain(TRACE);
  });

  it('goes with each item of a batch', async () => {
    for (const item of [{ op: 'get' }, { op: 'put', value: 'v' }]) {
      store.traceparent = undefined;
      const headers = [`traceparent: ${VALID}`, 'Content-Type: application/json'];
      await http.request('POST', '/v1/batch/b', headers, JSON.stringify({ items: [{ ...item, key: 'item' }] }));
      expect(store.traceparent).toBe(VALID);
    }
  });

  it('of a later version counts as far as it is known', async () => {
    expect(await heard(`cc-${VALID.slice(3)}`)).toBe(`cc-${VALID.slice(3)}`);
    expect(await heard(`cc-${VALID.slice(3)}-what-comes-later`)).toBe(`cc-${VALID.slice(3)}`);
  });

  it.each([
    '',
    'x',
    VALID.toUpperCase(),
    VALID.slice(0, -1),
    `${VALID}-more`,
    `${VALID}0`,
    `ff-${VALID.slice(3)}`,
    `cc-${VALID.slice(3)}.more`,
    `00-${'0'.repeat(32)}-b7ad6b7169203331-01`,
    `00-${TRACE}-${'0'.repeat(16)}-01`,
    `00-${TRACE}-b7ad6b7169203331-0g`,
  ])('is ignored if it is not valid: %s', async (value) => {
    expect(await heard(value)).toBeUndefined();
  });

  it('is ignored if there are two', async () => {
    expect(await heard(VALID, VALID)).toBeUndefined();
  });

  it('is in the log line of a request that failed', async () => {
    expect((await http.request('GET', '/v1/kv/b/bug', [`traceparent: ${VALID}`])).status).toBe(500);
    expect(http.errors).toEqual([expect.objectContaining({ fields: expect.objectContaining({ traceparent: VALID }) })]);
  });
});
