import { expect, it } from 'vitest';
import { timestampAt } from '../../../src/core/causality/timestamp.ts';
import { lastStampRecord } from '../../../src/replication/replica/hybrid-clock.ts';
import { backupOf, restoreFolders, restoreTo } from '../../support/backups.ts';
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

it.each(['the cluster', 'one node'])(
  'a key from one fast clock delays no expiry after a restore of %s',
  async (what) => {
    const cluster = new InProcessCluster();
    await cluster.start();
    cluster.store('n1').applyMeta([lastStampRecord(timestampAt(cluster.clock.wallMs() + 7_200_000))]);
    await cluster.stop('n1');
    await cluster.start(['n1']);
    await cluster.pass(3000);
    await cluster.settle(cluster.node('n1').api.keys.write(put('ahead', 'x', { w: 'all' })));
    const backups = [];
    for (const id of cluster.ids) backups.push(await backupOf(cluster, id));

    if (what === 'the cluster') await restoreFolders(cluster, backups);
    else {
      await cluster.stop('n2');
      for (const backup of backups) if (backup.identity.node === 'n2') await restoreTo(cluster, backup);
    }
    await cluster.start(what === 'the cluster' ? cluster.ids : ['n2']);
    await cluster.pass(10_000);
    const { keys } = cluster.node('n2').api;
    await cluster.settle(keys.write(put('session', 'x', { ttlMs: 5000 })));
    expect(valuesOf(await cluster.settle(keys.get(get('session'))))).toEqual(['x']);
    await cluster.pass(7000);
    expect(valuesOf(await cluster.settle(keys.get(get('session'))))).toEqual([]);
  },
);
