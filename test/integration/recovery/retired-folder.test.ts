/**
 * A folder that is restored after the actors that wrote to it were retired by owners which had not seen all of their
 * writes (rules agreed-retirement, loss-is-noticed).
 */

import { expect, it } from 'vitest';
import { memberNumber, objectKey } from '../../../src/core/ids.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

const KEYS = Array.from({ length: 100 }, (_, i) => `k${i}`);

interface Setting {
  readonly cluster: InProcessCluster;
  readonly key: string;
}

/**
 * A key is written on all nodes, and overwritten on n3 only. Then n3's folder is lost, the actor that wrote there is
 * retired, other keys of the partition are written, and the folder is restored. Resolves once it has caught up.
 */
async function putBack(): Promise<Setting> {
  const cluster = new InProcessCluster({ partitions: 4, retirementMs: 400 });
  await cluster.start();
  const { api } = cluster.node('n1');
  const whole = () => cluster.until(() => cluster.node('n3').membership.servingState.mayCoordinate, 'n3 to be whole');
  const [key = ''] = KEYS;
  const isNeighbour = (each: string) => api.ringOf('b', each).partition === api.ringOf('b', key).partition;
  const neighbour = KEYS.find((each) => each !== key && isNeighbour(each)) ?? '';
  await cluster.settle(cluster.node('n3').api.keys.write(put(key, 'acknowledged', { w: 'all' })));

  const brings: readonly unknown[] = [METHOD.replicate, METHOD.sync, METHOD.missing, METHOD.compare];
  cluster.loses = (_, __, message) => brings.includes(requestMethod(message));
  const error = await errorOf(cluster.settle(cluster.node('n3').api.keys.write(put(key, 'unknown', { w: 2 }))));
  expect(error.details.outcome).toBe('unknown');
  await cluster.stop('n3');
  const folder = cluster.disk('n3').copy();
  cluster.wipe('n3');
  cluster.loses = () => false;
  await cluster.launch('n3');
  await whole();

  const retirements = () => cluster.node('n1').membership.view?.state.retirements;
  await cluster.until(() => retirements()?.has(memberNumber(3)) === true, 'the actor that was lost to be retired');
  await cluster.settle(cluster.node('n3').api.keys.write(put(neighbour, 'later', { w: 'all' })));
  await cluster.pass(5000);
  await cluster.crash('n3');
  cluster.restore('n3', folder);
  await cluster.launch('n3');
  await whole();
  return { cluster, key };
}

function isHeldBy({ cluster, key }: Setting, id: string): boolean {
  const { partition } = cluster.node('n1').api.ringOf('b', key);
  const stored = cluster.store(id).read(partition, objectKey('b', key)) ?? [];
  return Buffer.from(stored).includes('acknowledged');
}

it('an old data folder that is put back erases no write that all other owners acknowledged', async () => {
  const setting = await putBack();
  const { cluster, key } = setting;
  expect(cluster.ids.map((id) => isHeldBy(setting, id))).toEqual([true, true, true]);
  expect(valuesOf(await cluster.settle(cluster.node('n1').api.keys.get(get(key, { r: 3 }))))).toContain('acknowledged');
});

it('reads do not permanently erase an acknowledged write after an old data folder is put back', async () => {
  const setting = await putBack();
  const { cluster, key } = setting;
  await cluster.settle(cluster.node('n1').api.keys.get(get(key, { r: 3 })));
  await cluster.pass(60_000);
  expect(cluster.ids.map((id) => isHeldBy(setting, id))).toEqual([true, true, true]);
});
