/** A member returns when all nodes that its cluster.yaml or its data folder names have left the cluster. */
import { beforeEach, expect, it } from 'vitest';
import { epoch, nodeId } from '../../../src/core/ids.ts';
import { GUEST_GRACE_MS } from '../../../src/replication/membership/joining/guest-search.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, nodeIn, writeFile } from '../../support/newcomers.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

let cluster: InProcessCluster;

async function replaceOtherFounders(): Promise<void> {
  for (const [former, id] of [
    ['n1', 'n4'],
    ['n3', 'n5'],
  ] as const) {
    writeFile(cluster, id, ['n2']);
    await cluster.launch(id);
    await cluster.until(() => cluster.node(id).membership.admission !== undefined, `${id} to wait`);
    await cluster.crash(former);
    await cluster.pass(3000);
    const { api, membership } = cluster.node('n2');
    await cluster.settle(api.changes.stage({ kind: 'replace', dead: nodeId(former), with: nodeId(id) }, 5000));
    await cluster.settle(api.changes.apply(membership.view?.epoch ?? epoch(0), 5000, true));
    await cluster.until(() => memberOf(cluster, former, 'n2') === undefined, `${former} to be gone`);
    await cluster.pass(3000);
  }
}

async function loseFolder(): Promise<void> {
  await cluster.crash('n2');
  cluster.wipe('n2');
  await cluster.launch('n2');
}

async function expectToServe(): Promise<void> {
  const { api, membership } = cluster.node('n2');
  await cluster.until(() => membership.servingState.mayCoordinate, 'n2 to have caught up');
  expect(valuesOf(await cluster.settle(api.keys.get(get('k', { r: 'all' }))))).toEqual(['v']);
}

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 2 });
  await cluster.start();
  await cluster.settle(cluster.node('n1').api.keys.write(put('k', 'v', { w: 'all' })));
});

it('is readmitted with an empty folder by the members that connect to it', async () => {
  await replaceOtherFounders();
  await loseFolder();
  await cluster.pass(GUEST_GRACE_MS - 2000);
  expect(cluster.node('n2').membership.view).toBeUndefined();
  await cluster.pass(2000);
  await expectToServe();
});

it('does not return to these members once another founder of a new cluster has replied', async () => {
  const founders = ['n2', 'n6', 'n7'].map((id) => {
    writeFile(cluster, id, []);
    return nodeIn(cluster.configs.get(id) ?? cluster.config, id);
  });
  for (const { id } of founders) cluster.configs.set(id, { ...cluster.config, nodes: founders });
  await loseFolder();
  await cluster.pass(5000);
  await cluster.launch('n6');
  await cluster.pass(3000);
  await cluster.crash('n6');
  await cluster.pass(2 * GUEST_GRACE_MS);
  expect(cluster.node('n2').membership.view).toBeUndefined();
});

it('names the missing majority if these members cannot readmit it', async () => {
  await replaceOtherFounders();
  await cluster.crash('n4');
  await loseFolder();
  await cluster.pass(GUEST_GRACE_MS + 10_000);
  expect(cluster.node('n2').api.notReady()).toContain('no leader');
  await cluster.launch('n4');
  await expectToServe();
});

it.each([
  ['an older copy of its folder', false],
  ['a folder that another one has replaced', true],
])('rejoins with %s', async (_, isReplaced) => {
  await cluster.crash('n2');
  const { log, state } = cluster.disk('n2');
  cluster.disk('n2').cutPower(() => 0);
  if (isReplaced) cluster.wipe('n2');
  await cluster.start(['n2']);
  await expectToServe();
  await cluster.pass(3000);
  await replaceOtherFounders();
  await cluster.crash('n2');
  Object.assign(cluster.disk('n2'), { log, state });
  await cluster.launch('n2');
  await expectToServe();
});
