import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { get, put, valuesOf } from '../../support/requests.ts';

it('recognises the retry of a map update whose number an earlier release has rounded', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  const { keys } = cluster.node('n1').api;
  const assign = async (json: string, idempotencyKey: string) => {
    const operation = { type: 'map', steps: [{ kind: 'assign', field: 'price', json }] } as const;
    await cluster.settle(keys.write(put('k', '', { change: { kind: 'operate', operation }, idempotencyKey })));
    return valuesOf(await cluster.settle(keys.get(get('k'))));
  };
  expect(await assign('19.9', 'first')).toEqual(['{"price":19.9}']);
  expect(await assign('19.90', 'first')).toEqual(['{"price":19.9}']);
  expect(await assign('2.0', 'second')).toEqual(['{"price":2.0}']);
});
