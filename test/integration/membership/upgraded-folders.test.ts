/** Rule upgrade-before-data. */
import { beforeEach, expect, it } from 'vitest';
import { storedIdentity } from '../../../src/membership/joining/data-folder.ts';
import { PROTOCOL_VERSION_MIN } from '../../../src/rpc/protocol.ts';
import { OWN_VERSIONS } from '../../../src/rpc/transport/handshake.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { isRaft } from '../../support/messages.ts';
import { memberOf } from '../../support/newcomers.ts';
import { put } from '../../support/requests.ts';

const PREVIOUS = { ...OWN_VERSIONS, latest: PROTOCOL_VERSION_MIN };

let cluster: InProcessCluster;
beforeEach(async () => {
  cluster = new InProcessCluster();
  cluster.versions.set('n3', PREVIOUS);
  await cluster.start();
});

const formatOf = (id: string) => storedIdentity(cluster.store(id))?.format;

async function upgrade(id: string): Promise<void> {
  if (cluster.isRunning(id)) await cluster.stop(id);
  cluster.versions.delete(id);
  await cluster.start([id]);
}

it('no folder is upgraded before the last member is', async () => {
  await cluster.pass(2000);
  expect(cluster.ids.map(formatOf)).toEqual([5, 5, 5]);
  await upgrade('n3');
  await cluster.until(() => cluster.ids.every((id) => formatOf(id) === 6), 'all folders to be upgraded');
});

it('a node whose cluster state is behind upgrades its folder before it stores a write of an upgraded node', async () => {
  cluster.loses = (from, to, message) => (from === 'n1' || to === 'n1') && isRaft(message);
  await upgrade('n3');
  await cluster.settle(cluster.node('n3').api.keys.write({ ...put('k', 'v'), w: 'all' }));
  expect([memberOf(cluster, 'n3', 'n1')?.protocol, formatOf('n1')]).toEqual([PROTOCOL_VERSION_MIN, 6]);
});

it('a node that was downgraded while the last one was upgraded is rejected, until it is upgraded again', async () => {
  await cluster.stop('n3');
  cluster.versions.delete('n3');
  await cluster.stop('n1');
  await cluster.start(['n3']);
  cluster.versions.set('n1', PREVIOUS);
  await cluster.launch('n1');
  await cluster.pass(2000);
  expect(cluster.ids.map(formatOf)).toEqual([5, 6, 6]);
  expect(cluster.node('n1').api.notReady()).toBeDefined();
  const { problems } = cluster.node('n2').api.health();
  expect(problems.map(({ problem }) => problem)).toContainEqual(
    expect.stringContaining('n1 runs a release before 0.8.0'),
  );

  await upgrade('n1');
  expect(formatOf('n1')).toBe(6);
});
