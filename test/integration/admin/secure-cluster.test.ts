import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf } from '../../support/requests.ts';

const TIMEOUT_MS = 1000;

it('securing a cluster without a majority fails after one timeout', async () => {
  const cluster = new InProcessCluster();
  cluster.security = { setSecured() {}, isEncrypted: () => true };
  await cluster.start();
  for (const id of ['n2', 'n3']) cluster.pause(id);
  const failure = errorOf(cluster.node('n1').api.secureCluster(TIMEOUT_MS));
  expect(await cluster.settle(failure, 1.5 * TIMEOUT_MS)).toMatchObject({ code: 'no-leader' });
});
