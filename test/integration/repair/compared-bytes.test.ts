/** Whole nodes in this process, whose dot logs are lost: a partition is compared in full, and few values are sent. */
import { beforeEach, expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const VALUE_BYTES = 64 * 1024;
const KEYS = Array.from({ length: 20 }, (_, i) => `key-${i}`);
const large = (text: string): string => text.padEnd(VALUE_BYTES, '.');

let cluster: InProcessCluster;

const write = (request: Parameters<ReturnType<InProcessCluster['node']>['api']['keys']['write']>[0]) =>
  cluster.settle(cluster.node('n1').api.keys.write(request));

const held = async (key: string): Promise<readonly string[]> =>
  valuesOf(await cluster.settle(cluster.node('n3').api.keys.get(get(key, { r: 1 }))));

beforeEach(async () => {
  cluster = new InProcessCluster({ partitions: 1 });
  for (const id of cluster.ids) {
    const { limits } = cluster.config;
    cluster.configs.set(id, { ...cluster.config, limits: { ...limits, hintBytes: 1 } });
  }
  await cluster.start();
  for (const key of KEYS) await write(put(key, large('old'), { w: 3 }));
});

it('an owner that missed one write, and a delete, is sent about as many bytes as these have', async () => {
  await cluster.stop('n3');
  await write(put('key-7', large('new'), { w: 2 }));
  await write(remove('key-8', { w: 2 }));
  for (const id of ['n1', 'n2']) await cluster.crash(id);
  await cluster.start();
  const { antiEntropy, api } = cluster.node('n3');
  await cluster.until(() => api.sync().oldestMs === null && api.sync().unheard === 0, 'n3 to catch up');
  expect(antiEntropy.pulled.comparisons).toBeGreaterThan(0);
  expect(antiEntropy.pulled.bytes).toBeGreaterThan(VALUE_BYTES);
  expect(antiEntropy.pulled.bytes).toBeLessThan(1.1 * VALUE_BYTES);
  expect(await Promise.all(['key-6', 'key-7'].map(held))).toEqual([[large('old')], [large('new')]]);
  expect(await held('key-8')).toEqual([]);
});
