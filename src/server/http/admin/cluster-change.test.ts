import { expect, it, onTestFinished } from 'vitest';
import { startHttp } from '../../../../test/support/http-server.ts';
import { MemoryNodeApi } from '../../../../test/support/memory-node-api.ts';
import { PartitionedStore } from '../../../../test/support/memory-node-apis.ts';

it.each(['/v1/buckets/b', '/v1/cluster/settings'])(
  'the response to PUT %s names the members that have not confirmed it, if there are any',
  async (path) => {
    for (const [store, names] of [
      [new MemoryNodeApi(), undefined],
      [new PartitionedStore(), 'n4, n5.2'],
    ] as const) {
      const http = await startHttp(store);
      onTestFinished(() => http.server.close());
      const { status, headers } = await http.request('PUT', path, ['Content-Type: application/json'], '{"r":"one"}');
      expect([status, headers['quorate-unconfirmed']]).toEqual([204, names]);
    }
  },
);
