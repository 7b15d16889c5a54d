/** Backups with the locks of a transaction whose coordinator has died. */
import { describe, expect, it } from 'vitest';
import { keyOf } from '../../../src/core/ids.ts';
import { keyRange } from '../../../src/core/key-range.ts';
import { BackedUpKeys } from '../../../src/features/backups/backed-up-keys.ts';
import { BackupReader } from '../../../src/features/backups/backup-reader.ts';
import { loadHashes } from '../../../src/platform/system/hash.ts';
import { backupOf, restoreFolders, type TakenBackup } from '../../support/backups.ts';
import { add, check, drop, PRESENT, set, TransactionCluster } from '../../support/transactions.ts';

const ITEMS = [
  add('left/n', -1),
  add('right/n', 1),
  set('ledger/new', 'entry'),
  drop('ledger/old'),
  check('left/c', PRESENT),
];
const PATHS = ['left/n', 'right/n', 'ledger/new', 'ledger/old', 'left/c'];
const BEFORE = ['5', '5', undefined, '5', '5'];
const AFTER = ['4', '6', 'entry', undefined, '5'];

/** With three, every node would have every record, even in a wrong partition. */
const NODES = 5;

type Stage = 'locked' | 'committed' | 'half applied';

async function backedUpAt(stage: Stage) {
  const cluster = await TransactionCluster.started({ nodes: NODES });
  for (const path of PATHS) if (path !== 'ledger/new') await cluster.write('n2', set(path, '5'));
  cluster.begin('n1', ITEMS, { timeoutMs: 60_000 });
  await (stage === 'locked' ? cluster.untilLocked(ITEMS) : cluster.untilCommitted());
  await cluster.crash('n1');
  await cluster.start(['n1']);
  // A read settles only its own key.
  if (stage === 'half applied') await cluster.get('n2', 'left/n', { timeoutMs: 10_000 });
  const backups: TakenBackup[] = [];
  for (const id of cluster.ids) backups.push(await backupOf(cluster, id));
  expect(cluster.locks()).toEqual(expect.arrayContaining(['right/n', 'ledger/new', 'ledger/old']));
  return { cluster, backups };
}

describe.each([
  ['locked', BEFORE],
  ['committed', AFTER],
  ['half applied', AFTER],
] as const)('of a transaction that is %s', (stage, expected) => {
  it('a reader of the backup sees all writes or none', async () => {
    const [{ backups }, { checksum32 }] = await Promise.all([backedUpAt(stage), loadHashes()]);
    const keys = new BackedUpKeys(
      backups.map((one) => ({ ...one, source: BackupReader.ofTable(one.state, checksum32) })),
    );
    const texts = new Map<string, string>();
    for (const bucket of ['left', 'right', 'ledger']) {
      for (const { key, siblings } of keys.keysIn(keyRange(bucket, {}))) {
        expect(siblings).toMatchObject([{ fencingToken: expect.any(Number) }]);
        texts.set(`${bucket}/${keyOf(key)}`, String(Buffer.from(siblings[0]?.value ?? [])));
      }
    }
    expect(PATHS.map((path) => texts.get(path))).toEqual(expected);
  });

  it.each([8, 16, 64])('so does a restored cluster with %i partitions', async (partitions) => {
    const { cluster, backups } = await backedUpAt(stage);
    const restored = new TransactionCluster({ nodes: NODES, partitions, beside: cluster });
    await restoreFolders(restored, backups, partitions);
    await restored.start();
    expect(await restored.texts('n3', ...PATHS)).toEqual(expected);
  });
});
