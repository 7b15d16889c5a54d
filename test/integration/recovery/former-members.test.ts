/** Rule agreed-retirement, for a member that was replaced. */
import { expect, it } from 'vitest';
import { nodeId } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf, writeFile } from '../../support/newcomers.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

it('a deleted key leaves nothing, although its context names a write that was lost with its member', async () => {
  const cluster = new InProcessCluster({ partitions: 1, retirementMs: 1000 });
  await cluster.start();
  const keysAt = (id: string) => cluster.node(id).api.keys;
  await cluster.settle(keysAt('n3').write(put('kept', 'v', { w: 'all' })));
  for (const id of ['n1', 'n2']) cluster.cut('n3', id);
  const { context } = await cluster.settle(keysAt('n3').write(put('gone', 'v', { w: 1, r: 1 })));
  await cluster.crash('n3');
  await cluster.settle(keysAt('n1').write(remove('gone', { context })));
  expect(cluster.node('n1').replicas.unstrippedCount).toBe(1);

  writeFile(cluster, 'n4');
  await cluster.launch('n4');
  await cluster.until(() => cluster.node('n4').membership.admission !== undefined, 'n4 to wait');
  const { api } = cluster.node('n1');
  await cluster.settle(api.changes.stage({ kind: 'replace', dead: nodeId('n3'), with: nodeId('n4') }, 5000));
  await cluster.settle(api.changes.apply(api.cluster().epoch, 5000));
  await cluster.until(() => memberOf(cluster, 'n3') === undefined, 'n3 to be gone');
  await cluster.pass(30_000);
  for (const id of ['n1', 'n2', 'n4']) {
    expect(cluster.node(id).replicas.unstrippedCount).toBe(0);
    expect(valuesOf(await cluster.settle(keysAt(id).get(get('kept', { r: 1 }))))).toEqual(['v']);
  }
  expect(cluster.log.filter((line) => line.includes('retired the clock entries'))).toHaveLength(1);
});
