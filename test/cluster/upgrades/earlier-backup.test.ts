import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { quorate } from '../../support/command-line.ts';
import { releasedProgram } from '../../support/releases.ts';
import { KIND_BUCKETS, writeEveryKind } from '../support/every-kind-of-value.ts';
import { RealCluster } from '../support/real-cluster.ts';

const released = await releasedProgram();

it('dumps the backups that the release before has made, without a cluster', async () => {
  const cluster = await RealCluster.create({ main: released });
  onTestFinished(() => cluster.remove());
  await cluster.start();
  await writeEveryKind(cluster, ['']);
  const backups = join(cluster.folder, 'backups');
  for (const id of cluster.ids) await cluster.run(['backup', join(backups, id), '--url', cluster.url(id)]).finish();
  const dumps = async (...source: string[]) => {
    const all = await Promise.all(KIND_BUCKETS.map((bucket) => quorate(['dump', bucket, ...source])));
    return all.map(({ stdout }) => String(stdout));
  };
  const expected = await dumps('--url', cluster.url('n1'));
  await cluster.kill();
  expect(expected).not.toContain('');
  expect(await dumps('--from', backups)).toEqual(expected);
});
