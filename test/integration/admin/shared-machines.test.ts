import { beforeEach, describe, expect, it } from 'vitest';
import type { LocalApi } from '../../../src/admin/local-api.ts';
import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import { memberNumber } from '../../../src/core/ids.ts';
import { type OwnershipTable, planOwnership } from '../../../src/core/ring/planner.ts';
import { InProcessCluster } from '../../support/in-process-cluster.ts';
import { memberOf } from '../../support/newcomers.ts';

const TIMEOUT_MS = 5000;
const PARTITIONS = 32;

let cluster: InProcessCluster;
const api = (id = 'n1'): LocalApi => cluster.node(id).api;
const viewOf = (id = 'n1') => {
  const { view } = cluster.node(id).membership;
  if (view === undefined) throw new Error(`${id} does not know the cluster`);
  return view;
};

/** Six nodes, one or two per machine. */
async function start(machines: readonly string[], zones: readonly string[] = []): Promise<void> {
  cluster = new InProcessCluster({ nodes: 6, partitions: PARTITIONS });
  const nodes = cluster.config.nodes.map((node, i) => {
    return { ...node, zone: zones[i] ?? 'z', machine: machines[i] ?? 'm' };
  });
  for (const id of cluster.ids) cluster.configs.set(id, { ...cluster.config, nodes });
  await cluster.start();
  await cluster.until(() => memberOf(cluster, 'n6')?.machine === machines[5], 'the machines to be known');
}

/** Assigns the partitions as a release before 0.5.0 would: it took each node for a machine. */
async function ownAsBefore(): Promise<OwnershipTable> {
  const { state, epoch } = viewOf();
  const members = state.members.map(({ number, zone }) => ({ number, zone, machine: `${number}`, weight: 1 }));
  const table = planOwnership({ members, partitions: PARTITIONS, n: 3 });
  await cluster.settle(cluster.node('n1').membership.proposals.apply(epoch, table, TIMEOUT_MS));
  await atRest();
  return table;
}

const atRest = () => cluster.until(() => isOwnershipStable(viewOf().state), 'all copies to be in place');

describe('copies that share a machine', () => {
  beforeEach(() => start(['a', 'a', 'b', 'b', 'c', 'c']));

  it('are told of, and spread by a plan without any change', async () => {
    expect(api().cluster().sharedMachines).toBeUndefined();
    expect(api().health().summary).toBe('All is well.');
    const table = await ownAsBefore();
    const crowded = table.map((owners) =>
      [1, 3, 5].find((n) => owners.includes(memberNumber(n)) && owners.includes(memberNumber(n + 1))),
    );
    const lost = Math.max(...[1, 3, 5].map((machine) => crowded.filter((one) => one === machine).length));
    const partitions = crowded.filter((one) => one !== undefined).length;
    expect(api('n4').cluster().sharedMachines).toEqual({ partitions, withoutQuorum: lost, hasMixedZones: false });
    const { status, summary } = api('n4').health();
    // A rolling upgrade continues only when all is well.
    expect(status).toBe('ok');
    expect(summary).toBe(
      `All is well. Up to ${lost} of 32 partitions would lose their quorum with one machine: \`quorate plan\` shows which copies to move.`,
    );

    const plan = await cluster.settle(api().changes.plan());
    expect(plan).toMatchObject({ changes: [], spread: { before: 1, after: 1 }, machines: { before: 2, after: 3 } });
    expect(plan.moves).toHaveLength(partitions);
    await cluster.settle(api().changes.apply(plan.epoch, TIMEOUT_MS));
    expect(api().cluster().sharedMachines).toBeUndefined();
    await atRest();
    expect(api().cluster().sharedMachines).toBeUndefined();
    expect((await cluster.settle(api().changes.plan())).moves).toEqual([]);
    const again = cluster.settle(api().changes.apply(viewOf().epoch, TIMEOUT_MS));
    await expect(again).rejects.toMatchObject({ code: 'conflict' });
  });
});

it('says nothing where one machine has all nodes', async () => {
  await start(['a', 'a', 'a', 'a', 'a', 'a']);
  expect(api().cluster().sharedMachines).toBeUndefined();
  expect(api().health().summary).toBe('All is well.');
});

it('asks for one zone where the nodes of a machine are in several: these come before machines', async () => {
  await start(['a', 'a', 'b', 'b', 'c', 'c'], ['x', 'y', 'x', 'y', 'x', 'y']);
  expect(api().cluster().sharedMachines).toMatchObject({ hasMixedZones: true });
  expect(api().health().summary).toContain('give all nodes of a machine the same zone (`quorate zone ID ZONE`)');
});
