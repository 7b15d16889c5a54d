/** Rule upgrade-before-data. */
import { expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { PROTOCOL_VERSION_MIN } from '../../../src/platform/rpc/protocol.ts';
import { OWN_VERSIONS } from '../../../src/platform/rpc/transport/handshake.ts';
import { storedIdentity } from '../../../src/storage/folder-format/identity.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft } from '../../support/messages.ts';
import { put } from '../../support/requests.ts';

it('a node that has not heard of the last upgrade raises its format before it stores a write of one that has', async () => {
  const cluster = new InProcessCluster();
  cluster.versions.set('n2', { ...OWN_VERSIONS, latest: PROTOCOL_VERSION_MIN });
  await cluster.start();
  const formats = () => cluster.ids.map((id) => storedIdentity(cluster.store(id))?.format);
  expect(formats()).toEqual([10, 10, 10]);

  await cluster.stop('n2');
  cluster.versions.delete('n2');
  cluster.loses = (from, to, message) => [from, to].includes(nodeId('n3')) && isRaft(message);
  await cluster.start(['n2']);
  await cluster.settle(cluster.node('n2').api.keys.write({ ...put('k', 'v'), w: 'all' }));
  expect(formats()).toEqual([11, 11, 11]);
});
