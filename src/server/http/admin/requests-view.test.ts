import { afterEach, describe, expect, it } from 'vitest';
import { startHttp, type TestServer } from '../../../../test/support/http-server.ts';
import { ManualClock } from '../../../../test/support/manual-clock.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { RequestHistory, type RequestsView } from '../../../admin/request-history.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { GetRequest, GetResult } from '../../../replication/coordinator/api.ts';
import { SlowBulkRequests } from '../../../replication/coordinator/slow-log.ts';

const JSON_TYPE = 'Content-Type: application/json';

/** The steps of its history end when the test advances the clock. */
class CountingStore extends MemoryNodeApi {
  readonly clock = new ManualClock();
  override readonly requests = new RequestHistory(this.clock);
  override readonly slowBulk = new SlowBulkRequests(this.clock);

  override async get(request: GetRequest): Promise<GetResult> {
    if (request.key === 'lost') throw new StoreError('quorum-impossible', 'too few owners');
    return super.get(request);
  }
}

describe('the requests of clients', () => {
  let http: TestServer;
  afterEach(() => http.server.close());

  it('are counted by what they do, and errors of the store as such', async () => {
    const store = new CountingStore();
    http = await startHttp(store, {}, { clock: store.clock });
    const ask = async (method: string, path: string, headers: readonly string[] = [], body?: string) =>
      (await http.request(method, path, headers, body)).status;
    const reads = ['k', 'none', 'k?r=0', 'lost'].map((key) => ask('GET', `/v1/kv/b/${key}`));
    expect(await Promise.all(reads)).toEqual([404, 404, 400, 503]);
    expect([await ask('PUT', '/v1/kv/b/k', [], 'v'), await ask('POST', '/v1/kv/b', [], 'v')]).toEqual([204, 201]);
    expect([await ask('GET', '/v1/kv/b'), await ask('GET', '/v1/cluster')]).toEqual([200, 200]);
    const items = ['k', 'lost'].map((key) => ({ op: 'get', key }));
    const batch = JSON.stringify({ items: [...items, { op: 'delete', key: 'k' }] });
    expect(await ask('POST', '/v1/batch/b', [JSON_TYPE], batch)).toBe(200);
    store.clock.advance(10_000);
    expect(store.requests.lastHour()).toMatchObject({
      reads: { count: [7], errors: [2] },
      writes: { count: [3], errors: [0] },
    });
  });

  it('include throttled buckets and slow batches, in fields of their own', async () => {
    const store = new CountingStore();
    http = await startHttp(store);
    const startedMs = store.clock.monotonicMs();
    store.clock.advance(250);
    store.requests.throttled.note('greedy', 'batches', 'delayed', 200);
    store.slowBulk.noteBatch('greedy', 1000, startedMs, 'overloaded');
    expect((await http.request('GET', '/v1/cluster/requests')).json()).toMatchObject({
      slow: [],
      slowBulk: [{ kind: 'batch', bucket: 'greedy', items: 1000, ms: 250, outcome: 'overloaded' }],
      throttled: [{ bucket: 'greedy', kind: 'batches', delayed: 1, rejected: 0, longestWaitMs: 200 }],
    });
  });

  it('are shown to operators', async () => {
    http = await startHttp();
    const shown = (await http.request('GET', '/v1/cluster/requests')).json() as RequestsView;
    expect(shown).toMatchObject({ node: 'n1', stepS: 10, reads: { count: [] }, writes: { p99Ms: [] }, slow: [] });
    expect(Date.parse(shown.from)).toBeLessThanOrEqual(Date.now());
  });
});
