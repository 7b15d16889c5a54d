import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { METHOD } from '../../support/methods.ts';

it('serves each released method under its id and its metric label', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  const served = Array.from(cluster.node('n1').calls.methods, ([id, { name }]) => [name, id]);
  expect(Object.fromEntries(served)).toEqual(METHOD);
});
