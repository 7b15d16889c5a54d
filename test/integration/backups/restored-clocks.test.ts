import { expect, it } from 'vitest';
import { backupOf, restoreFolders } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

it.each([
  [7_200_000, 'degraded'],
  [0, 'ok'],
])(
  'a cluster that is restored from backups %i ms ahead is %s, and accepts linearizable writes',
  async (aheadMs, status) => {
    const cluster = new InProcessCluster();
    for (const id of cluster.ids) cluster.wallAheadMs.set(id, aheadMs);
    await cluster.start();
    const api = () => cluster.node('n1').api;
    const write = (value: string) => cluster.settle(api().keys.write(put('k', value, { bucket: 'locks' })));
    await cluster.settle(api().putBucket('locks', { conflict: 'refuse' }, 5000));
    await write('before');
    const backups = [];
    for (const id of cluster.ids) backups.push(await backupOf(cluster, id));

    await restoreFolders(cluster, backups);
    cluster.wallAheadMs.clear();
    await cluster.start();
    await cluster.pass(10_000);
    for (const id of cluster.ids) {
      const health = cluster.node(id).api.health();
      expect([health.status, JSON.stringify(health).includes('expire 120 min late')]).toEqual([status, aheadMs > 0]);
    }
    await write('after');
    expect(valuesOf(await cluster.settle(api().keys.get(get('k', { bucket: 'locks' }))))).toEqual(['after']);
  },
);
