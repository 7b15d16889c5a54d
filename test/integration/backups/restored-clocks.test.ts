import { describe, expect, it } from 'vitest';
import { timestampAt } from '../../../src/core/causality/timestamp.ts';
import { keyOf } from '../../../src/core/ids.ts';
import { keyRange } from '../../../src/core/key-range.ts';
import { BackedUpKeys } from '../../../src/features/backups/backed-up-keys.ts';
import { BackupReader } from '../../../src/features/backups/backup-reader.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { lastStampRecord } from '../../../src/replication/replica/hybrid-clock.ts';
import { backupOf, restoreFolders, restoreTo, type TakenBackup } from '../../support/backups.ts';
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

describe.each([7_200_000, -7_200_000])('backups of a cluster in which one clock is off by %i ms', (aheadMs) => {
  /** One lease is valid for a minute, and another has expired. */
  async function backedUp() {
    const cluster = new InProcessCluster();
    await cluster.start();
    await cluster.stop('n3');
    cluster.wallAheadMs.set('n3', aheadMs);
    await cluster.start(['n3']);
    await cluster.pass(3000);
    for (const [key, ttlMs] of Object.entries({ valid: 60_000, expired: 1000 }))
      await cluster.settle(cluster.node('n1').api.keys.write(put(key, 'x', { ttlMs, w: 'all' })));
    await cluster.pass(2000);
    const backups: TakenBackup[] = [];
    for (const id of cluster.ids) backups.push(await backupOf(cluster, id));
    return { cluster, backups };
  }

  async function keysIn(backups: readonly TakenBackup[]): Promise<readonly string[]> {
    const { checksum32 } = await loadHashes();
    const opened = backups.map((backup) => ({ ...backup, source: BackupReader.ofTable(backup.state, checksum32) }));
    return Array.from(new BackedUpKeys(opened).keysIn(keyRange('b', {})), ({ key }) => keyOf(key));
  }

  it('have the keys that the cluster served, together and alone', async () => {
    const { backups } = await backedUp();
    expect(await keysIn(backups)).toEqual(['valid']);
    for (const backup of backups) expect(await keysIn([backup])).toEqual(['valid']);
  });

  it("have them too if each has the time of its node's own clock, as before release 0.15.0", async () => {
    const { cluster, backups } = await backedUp();
    const earlier = backups.map((backup) => {
      const takenMs = cluster.clock.wallMs() + (backup.identity.node === 'n3' ? aheadMs : 0);
      return { ...backup, metadata: { ...backup.metadata, takenMs } };
    });
    expect(await keysIn(earlier)).toEqual(['valid']);
  });

  it.each(['the cluster', 'that node'])('restore %s with leases that expire on time', async (what) => {
    const { cluster, backups } = await backedUp();
    if (what === 'the cluster') await restoreFolders(cluster, backups);
    else {
      await cluster.stop('n3');
      for (const backup of backups) if (backup.identity.node === 'n3') await restoreTo(cluster, backup);
    }
    await cluster.start(what === 'the cluster' ? cluster.ids : ['n3']);
    const leases = async () => {
      const reads = cluster.ids.map((id) => cluster.node(id).api.keys.get(get('valid')));
      return (await cluster.settle(Promise.all(reads))).flatMap(valuesOf);
    };
    await cluster.pass(10_000);
    expect(await leases()).toEqual(['x', 'x', 'x']);
    await cluster.pass(50_000);
    expect(await leases()).toEqual([]);
  });
});
