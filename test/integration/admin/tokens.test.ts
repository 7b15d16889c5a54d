import { expect, it } from 'vitest';
import { parseScope } from '../../../src/core/access/access-rules.ts';
import type { AccessToken } from '../../../src/core/cluster/access.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { errorOf } from '../../support/requests.ts';

const rules = { read: [parseScope('products')], write: [parseScope('carts/eu/')], metrics: true, admin: false };
const WEB: AccessToken = { id: '0a1b', name: 'web', digest: 'ab'.repeat(32), rules };

it('tokens are known to all nodes, survive their restart, and end everywhere but where nobody can tell', async () => {
  const cluster = new InProcessCluster();
  await cluster.start();
  const tokens = (id: string) => cluster.node(id).membership.view?.state.access.tokens;
  const known = (names: readonly string[], ids: readonly string[] = cluster.ids) =>
    cluster.until(() => ids.every((id) => String(tokens(id)?.map(({ name }) => name)) === String(names)), `${names}`);

  await cluster.settle(cluster.node('n1').api.addToken(WEB, 1000));
  await known(['web']);
  const again = await cluster.settle(errorOf(cluster.node('n2').api.addToken(WEB, 1000)));
  expect(again).toMatchObject({ code: 'conflict', message: 'there is a token web already' });

  for (const id of cluster.ids) await cluster.stop(id);
  await cluster.start();
  await known(['web']);
  expect(cluster.node('n3').api.tokens()).toEqual([WEB]);

  cluster.loses = (from, to) => from === 'n3' || to === 'n3';
  await cluster.until(
    () =>
      cluster.node('n3').api.cluster().problems.includes('a token that was removed meanwhile may still be accepted'),
    'n3 to notice',
  );
  await cluster.settle(cluster.node('n1').api.removeToken('web', 5000));
  await known([], ['n1', 'n2']);
  expect(tokens('n3')).toEqual([WEB]);
  cluster.loses = () => false;
  await known([]);
});
