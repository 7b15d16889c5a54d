import { expect, test } from 'vitest';
import { httpOptions } from '../../test/support/http-server.ts';
import { ManualClock } from '../../test/support/manual-clock.ts';
import { MemoryStore } from '../testing/memory-store.ts';
import { HttpContext } from './http-context.ts';
import { areaOf, isDataArea } from './request/request-target.ts';

test('when many requests are served, others for data wait, and those of operators do not', async () => {
  const options = { ...httpOptions(new MemoryStore()), clock: new ManualClock() };
  const http = new HttpContext(options);
  http.inFlight = 32;
  expect(http.admit(true)).toBeUndefined();
  for (const path of ['/v1/kv/b/k', '/v1/kv/b', '/v1/types/counters/b/k', '/v1/batch/b']) {
    http.inFlight++;
    expect(http.admit(isDataArea(areaOf(path)))).toBeInstanceOf(Promise);
  }
  for (const path of ['/v1/cluster', '/v1/cluster/settings', '/v1/buckets/b'])
    expect(http.admit(isDataArea(areaOf(path)))).toBeUndefined();
  http.concurrency.rejected = 4;
  expect(await options.metrics.metrics()).toContain('quorate_http_requests_refused_total{reason="late"} 4');
});
