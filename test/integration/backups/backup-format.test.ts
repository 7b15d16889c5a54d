import { beforeEach, describe, expect, it } from 'vitest';
import { BackupReader } from '../../../src/features/backups/backup-reader.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { identityRecord, type StoreIdentity, storedIdentity } from '../../../src/storage/folder-format/identity.ts';
import { backupOf, restoreFolders, restoreTo, type TakenBackup } from '../../support/backups.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';

describe('the format of a restored folder', () => {
  let cluster: InProcessCluster;
  /** Of n1, in formats 5 and 11, and of n2 in format 5. */
  let before: TakenBackup;
  let after: TakenBackup;
  let other: TakenBackup;

  beforeEach(async () => {
    cluster = new InProcessCluster({ partitions: 8 });
    await cluster.start();
    after = await backupOf(cluster, 'n1');
    before = await backupInFormat5('n1');
    other = await backupInFormat5('n2');
  });

  const identityOf = (id: string) => storedIdentity(cluster.store(id)) as StoreIdentity;

  function backupInFormat5(id: string): Promise<TakenBackup> {
    cluster.store(id).applyMeta([identityRecord({ ...identityOf(id), format: 5, readFrom: '0.6.0' })]);
    return backupOf(cluster, id);
  }

  async function formatOf(id: string): Promise<readonly unknown[]> {
    const { checksum32 } = await loadHashes();
    const identity = storedIdentity(BackupReader.ofTable(cluster.disk(id).state, checksum32));
    return [identity?.format, identity?.readFrom];
  }

  it('is that of its backup, and is raised when its node joins upgraded ones', async () => {
    await cluster.crash('n1');
    await restoreTo(cluster, after);
    expect(await formatOf('n1')).toEqual([11, '0.16.0']);
    await restoreTo(cluster, before);
    expect(await formatOf('n1')).toEqual([5, '0.6.0']);
    await cluster.launch('n1');
    await cluster.until(() => identityOf('n1').format === 11, 'n1 to raise its format');
  });

  it('is the latest among the backups of a new cluster, because it gets data of all', async () => {
    const formatsFrom = async (backups: readonly TakenBackup[]) => {
      await restoreFolders(cluster, backups);
      return [await formatOf('n1'), await formatOf('n2')];
    };
    expect(await formatsFrom([before, other])).toEqual(Array(2).fill([5, '0.6.0']));
    expect(await formatsFrom([other, after])).toEqual(Array(2).fill([11, '0.16.0']));
    expect(await formatsFrom([after, other])).toEqual(Array(2).fill([11, '0.16.0']));
  });
});
