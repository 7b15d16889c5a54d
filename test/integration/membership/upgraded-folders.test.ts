/** Rule upgrade-before-data. */
import { expect, it } from 'vitest';
import { PROTOCOL_VERSION_MIN } from '../../../src/platform/rpc/protocol.ts';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import { storedIdentity } from '../../../src/replication/membership/joining/data-folder.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { put } from '../../support/requests.ts';

it('a node that has not upgraded its folder does so before it stores a write of an upgraded node', async () => {
  const cluster = new InProcessCluster();
  for (const id of cluster.ids) cluster.versions.set(id, { ...OWN_VERSIONS, latest: PROTOCOL_VERSION_MIN });
  await cluster.start();
  const formats = () => cluster.ids.map((id) => storedIdentity(cluster.store(id))?.format);
  expect(formats()).toEqual([5, 5, 5]);

  await cluster.stop('n3');
  cluster.versions.delete('n3');
  await cluster.start(['n3']);
  await cluster.settle(cluster.node('n3').api.keys.write({ ...put('k', 'v'), w: 'all' }));
  expect(formats()).toEqual([8, 8, 8]);
});
