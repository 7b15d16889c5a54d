/** A cluster for tests of touches, with the bucket `b`. */

import type { BucketProperties } from '../../src/core/cluster/bucket-properties.ts';
import { objectKey } from '../../src/core/ids.ts';
import { TOUCH } from '../../src/core/key-change.ts';
import type { GetRequest, WriteRequest } from '../../src/replication/coordinator/api.ts';
import { InProcessCluster, type InProcessOptions } from './in-process-cluster.ts';
import { get, put } from './requests.ts';

export const touch = (key: string, ttlMs: number | undefined, more: Partial<WriteRequest> = {}): WriteRequest =>
  put(key, '', { change: TOUCH, ttlMs, ...more });

export async function startWithBucket(properties: BucketProperties, options: InProcessOptions = {}) {
  const cluster = new InProcessCluster({ partitions: 2, ...options });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  await cluster.settle(api('n1').putBucket('b', properties, 5000));
  await cluster.pass(500);
  return {
    cluster,
    api,
    write: (request: WriteRequest, node = 'n1') => cluster.settle(api(node).keys.write(request)),
    read: (key: string, node = 'n1', more: Partial<GetRequest> = {}) =>
      cluster.settle(api(node).keys.get(get(key, more))),
    /** The record of the key at each of its owners, which must be running. */
    records(key: string): readonly (Uint8Array | undefined)[] {
      const { partition, owners } = api('n1').ringOf('b', key);
      return owners.map((owner) => cluster.store(owner).read(partition, objectKey('b', key)));
    },
  };
}
