import { expect, it } from 'vitest';
import type { StagedChange } from '../../../src/core/cluster/cluster-state.ts';
import { type NodeId, nodeId } from '../../../src/core/ids.ts';
import type { GetRequest } from '../../../src/replication/coordinator/api.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { requestMethod } from '../../support/messages.ts';
import { METHOD } from '../../support/methods.ts';
import { errorOf, get, put, valuesOf } from '../../support/requests.ts';

interface Case {
  readonly what: string;
  readonly nodes: number;
  readonly n: number;
  readonly change: StagedChange;
  readonly read?: Partial<GetRequest>;
  /** An owner on both sides is down, and a fallback replaces it. */
  readonly isOneDown?: true;
}

const leave: StagedChange = { kind: 'leave', id: nodeId('n2') };
const CASES: readonly Case[] = [
  { what: 'the only owner of a key changes', nodes: 3, n: 1, change: leave },
  { what: 'one owner is to be left of three', nodes: 3, n: 3, change: { kind: 'replication', n: 1 } },
  {
    what: 'an owner changes and another is down',
    ...{ nodes: 6, n: 3, change: leave, read: { r: 'all', pr: 2 }, isOneDown: true },
  },
];

it.each(CASES)('while $what, a read returns nothing that the next owner lacks (monotonic-reads)', async (one) => {
  const cluster = new InProcessCluster({ ...one, sloppy: one.isOneDown === true });
  await cluster.start();
  const { api, membership } = cluster.node('n2');
  const keys = Array.from({ length: 40 }, (_, i) => `key-${i}`);
  const partitionOf = (key: string) => api.ringOf('b', key).partition;
  const owned = keys.filter((key) => api.ringOf('b', key).owners.includes(nodeId('n2')));
  // Owners that were asked in an earlier stage keep serving it for a second, and the next stage waits for that.
  for (const key of owned) await cluster.settle(api.keys.write(put(key, 'earlier', { w: 'all' })));
  await cluster.settle(api.changes.stage(one.change, 5000));
  await cluster.settle(api.changes.apply(api.cluster().epoch, 5000));
  const nextOwners = (key: string): readonly NodeId[] =>
    membership.view?.transitionOwnersOf(partitionOf(key)).map(({ id }) => id) ?? [];
  const isMoving = (key: string): boolean => nextOwners(key).length > 0 && !nextOwners(key).includes(nodeId('n2'));
  await cluster.until(() => owned.some(isMoving), 'the change to begin');
  const key = owned.find(isMoving) ?? '';
  const { owners } = api.ringOf('b', key);
  const next = nextOwners(key).find((id) => !owners.includes(id)) ?? nextOwners(key)[0];

  const { context } = await cluster.settle(api.keys.get(get(key)));
  if (one.isOneDown) {
    const down = owners.find((id) => nextOwners(key).includes(id)) ?? '';
    await cluster.crash(down);
    const isDown = () => api.cluster().members.some(({ id, seenAs }) => id === down && seenAs === 'down');
    await cluster.until(isDown, 'the loss to be noticed');
  }
  const lost: readonly (number | undefined)[] = [METHOD.replicate, METHOD.read];
  cluster.loses = (_, to, message) => to === next && lost.includes(requestMethod(message));
  const written = api.keys.write(put(key, 'v', { context, timeoutMs: 200, w: 'all' }));
  expect(await errorOf(cluster.settle(written))).toMatchObject({ code: 'quorum-not-met' });
  const shown = api.keys.get(get(key, { timeoutMs: 200, ...one.read }));
  expect(await errorOf(cluster.settle(shown))).toMatchObject({ code: 'deadline-exceeded' });

  cluster.loses = () => false;
  expect(valuesOf(await cluster.settle(api.keys.get(get(key, one.read))))).toEqual(['v']);
  expect(nextOwners(key)).toContain(next);
});
