import { describe, expect, it } from 'vitest';
import { DELETE } from '../../../src/core/key-change.ts';
import type { GetRequest, WriteRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

const write = (key: string, value: string | undefined, more: Partial<WriteRequest> = {}): WriteRequest => ({
  bucket: 'b',
  key,
  timeoutMs: 2000,
  change:
    value === undefined ? DELETE : { kind: 'put', value: Buffer.from(value), contentType: 'text/plain', meta: [] },
  context: undefined,
  returnValue: false,
  ...more,
});
const get = (key: string, more: Partial<GetRequest> = {}): GetRequest => ({
  bucket: 'b',
  key,
  timeoutMs: 2000,
  ...more,
});

describe('three nodes', () => {
  const cluster = new InProcessCluster();

  it('serve a value from any node', async () => {
    await cluster.start();
    for (const id of cluster.ids) {
      for (let i = 0; i < 10; i++) {
        const written = await cluster.settle(
          cluster.node(id).api.keys.write(write(`k${i}`, `${id}-${i}`, { w: 'all' })),
        );
        expect(written.quorum.owners).toBe(3);
        const read = await cluster.settle(cluster.node('n3').api.keys.get(get(`k${i}`, { r: 'all' })));
        expect(read.siblings.map(({ value }) => Buffer.from(value).toString())).toEqual([`${id}-${i}`]);
      }
    }
  });
});
