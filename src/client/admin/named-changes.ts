import type { ClusterView } from '../../admin/api.ts';
import { nodesNamed } from '../../core/cluster/processes.ts';
import type { ClusterChange } from './cluster-admin.ts';

type Members = ClusterView['members'];
type State = Members[number]['state'];

const SUBJECTS: Readonly<Record<Exclude<ClusterChange['kind'], 'replace' | 'replication'>, readonly State[]>> = {
  join: ['waiting', 'leaving'],
  leave: ['active', 'joining'],
  weight: ['active', 'joining'],
  zone: ['active', 'joining'],
};

/** Expands a change of a machine or an entry into one per node. An unknown name is left for the cluster to reject. */
export function changesNamed(change: ClusterChange, members: Members): readonly ClusterChange[] {
  if (change.kind === 'replication') return [change];
  if (change.kind === 'replace') return replacements(change, members);
  const states = SUBJECTS[change.kind];
  const nodes = nodesNamed(members, change.id).filter(({ state }) => states.includes(state));
  return nodes.length === 0 ? [change] : nodes.map(({ id }) => ({ ...change, id }));
}

/** Pairs each lost node with a replacement. Too few replacements take over several each; surplus ones join. */
function replacements(
  change: Extract<ClusterChange, { readonly kind: 'replace' }>,
  members: Members,
): readonly ClusterChange[] {
  const lost = nodesNamed(members, change.dead).filter(({ state }) => state !== 'down' && state !== 'waiting');
  const others = nodesNamed(members, change.with).filter(({ state }) => state !== 'down' && state !== 'leaving');
  const [first] = others;
  if (lost.length === 0 || first === undefined) return [change];
  const rest = others.slice(lost.length).filter(({ state }) => state === 'waiting');
  return [
    ...lost.map(({ id }, index) => ({ ...change, dead: id, with: (others[index % others.length] ?? first).id })),
    ...rest.map(({ id }) => ({ kind: 'join' as const, id })),
  ];
}
