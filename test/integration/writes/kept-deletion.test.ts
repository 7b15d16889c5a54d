import { expect, it } from 'vitest';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { get, put, remove, valuesOf } from '../../support/requests.ts';

const EXCHANGES: readonly unknown[] = [METHOD.sync, METHOD.missing, METHOD.compare, METHOD.hint];

it('a deletion seen by a read of two owners and a fallback stays visible, although only the fallback had it (monotonic-reads)', async () => {
  const cluster = new InProcessCluster({ nodes: 5, n: 3, partitions: 1, sloppy: true });
  await cluster.start();
  const api = (node: string) => cluster.node(node).api;
  const { owners } = api('n1').ringOf('b', 'k');
  const [first = '', second = '', third = ''] = owners;
  const [fallback = '', idle = ''] = cluster.ids.filter((id) => !owners.includes(id));
  const empty = await cluster.settle(api(third).keys.get(get('k', { r: 3 })));
  await cluster.pass(5000);

  // Only the third owner has the value, and only the fallback its delete.
  cluster.loses = (_, __, message) => [...EXCHANGES, METHOD.replicate].includes(requestMethod(message));
  await cluster.settle(api(third).keys.write(put('k', 'v', { w: 1, context: empty.context })));
  const seen = await cluster.settle(api(third).keys.get(get('k', { r: 1 })));
  expect(valuesOf(seen)).toEqual(['v']);
  await cluster.pass(2500);
  await cluster.stop(idle);
  for (const owner of owners) cluster.cut(fallback, owner);
  await cluster.pass(1500);
  await cluster.settle(api(fallback).keys.write(remove('k', { w: 1, context: seen.context })));

  await cluster.stop(third);
  for (const owner of [first, second]) cluster.mend(fallback, owner);
  await cluster.pass(1500);
  cluster.loses = (from, _, message) =>
    EXCHANGES.includes(requestMethod(message)) || (from === fallback && requestMethod(message) === METHOD.replicate);
  const gone = await cluster.settle(api(first).keys.get(get('k', { r: 3, pr: 2 })));
  expect([valuesOf(gone), gone.quorum.fallbacks]).toEqual([[], 1]);

  await cluster.start([third]);
  await cluster.stop(first);
  await cluster.pass(1500);
  expect(valuesOf(await cluster.settle(api(second).keys.get(get('k', { r: 2, sloppy: false }))))).toEqual([]);
});
