import type { BeforeAndAfter, Holding, PlanView } from '../../admin/api.ts';
import type { ClusterChange } from '../../client/admin/cluster-admin.ts';
import { readableSize } from '../../core/text/readable-size.ts';
import { table } from '../terminal.ts';

export function headlineOf({ epoch, changes, moves, bytes }: PlanView, label: 'staged' | 'applied' = 'staged'): string {
  const fetched = moves.reduce((sum, { to }) => sum + to.length, 0);
  const dropped = moves.reduce((sum, { from, to }) => sum + Math.max(0, from.length - to.length), 0);
  // A plan that only rebalances replicas can be applied as well.
  const none = label === 'staged' ? [[label, 'nothing']] : [];
  return table([
    ['epoch', epoch],
    ...(changes.length === 0 ? none : changes.map((change) => [label, describeChange(change)])),
    ['moves', fetched === 0 ? 'nothing' : `${replicaCount(fetched)}, about ${readableSize(bytes)}`],
    ...(dropped === 0 ? [] : [['drops', replicaCount(dropped)]]),
  ]);
}

const replicaCount = (count: number): string => `${count} ${count === 1 ? 'copy' : 'copies'}`;

export function describePlan(plan: PlanView): string {
  const { balance, zones, spread, machines, moves } = plan;
  const domains = [inGroups('in', spread, 'zone'), inGroups('on', machines, 'machine')];
  const parts = [
    headlineOf(plan),
    table([['MEMBER', 'PARTITIONS', 'SHARE'], ...holdings(balance)]),
    table([['ZONE', 'PARTITIONS', 'SHARE'], ...holdings(zones)]),
    `every partition has copies ${domains.join(', and ')}\n`,
  ];
  const space = Object.entries(plan.space).map(([id, { neededBytes, availableBytes }]) => [
    id,
    readableSize(neededBytes),
    availableBytes === null ? '?' : readableSize(availableBytes),
  ]);
  if (space.length > 0) parts.push(table([['DISK OF', 'NEEDED', 'AVAILABLE'], ...space]));
  if (moves.length > 0) {
    const rows = moves.map(({ partition, from, to, bytes }) => {
      const size = to.length === 0 ? '-' : bytes === null ? '?' : readableSize(bytes);
      return [partition, from.join(' ') || '-', to.join(' ') || '-', size];
    });
    parts.push(table([['PARTITION', 'FROM', 'TO', 'SIZE'], ...rows]));
  }
  return parts.join('\n');
}

function holdings(groups: Readonly<Record<string, BeforeAndAfter<Holding>>>): readonly (readonly string[])[] {
  return Object.entries(groups).map(([name, { before, after }]) => [
    name,
    changeOf({ before: before.partitions, after: after.partitions }, String),
    changeOf({ before: before.share, after: after.share }, (share) => `${Math.round(share * 1000) / 10}%`),
  ]);
}

function inGroups(preposition: string, counts: BeforeAndAfter<number>, group: string): string {
  return `${preposition} at least ${changeOf(counts, String)} ${counts.after === 1 ? group : `${group}s`}`;
}

function changeOf({ before, after }: BeforeAndAfter<number>, text: (value: number) => string): string {
  return before === after ? text(after) : `${text(before)} -> ${text(after)}`;
}

export function describeChange(change: ClusterChange): string {
  switch (change.kind) {
    case 'join':
    case 'leave':
      return `${change.kind} ${change.id}`;
    case 'replace':
      return `replace --dead ${change.dead} --with ${change.with}`;
    case 'weight':
      return `weight ${change.id} ${change.weight}`;
    case 'zone':
      return `zone ${change.id} ${change.zone}`;
    case 'replication':
      return `replication --n ${change.n}`;
  }
}
