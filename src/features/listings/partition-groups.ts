/** Partitions with the same owners are one group. A listing plans and counts by group. */

import { type Partition, partition } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { groupedBy, groupsBy, sum } from '../../core/lists.ts';
import { memoized } from '../../core/memoized.ts';
import type { OnSplit } from '../../replication/coordinator/queries/query-machine.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';

export type Group = readonly Partition[];

/** What a listing keeps for a group. */
export interface OfGroup<Self> {
  partitions: Group;
  /** A copy in the same state, for other partitions. */
  copyFor(partitions: Group): Self;
}

interface Grouping {
  readonly groups: readonly Group[];
  /** By partition: the names of its owners. */
  readonly owners: readonly string[];
}

const groupings = new WeakMap<MembershipView, Grouping>();

/** With three replicas, three nodes have one group, and five have at most ten. `only`: the partitions, if not all. */
export function groupsOf(view: MembershipView, only?: Group): readonly Group[] {
  if (only?.length === 1) return [only];
  const { groups, owners } = memoized(groupings, view, () => groupingOf(view));
  return only === undefined ? groups : groupsBy(only, (one) => owners[one]);
}

function groupingOf(view: MembershipView): Grouping {
  const all = partitionsOf(view);
  const owners = all.map(
    (one) =>
      `${view
        .servingOwnersOf(one)
        .map(({ id }) => id)
        .sort()}`,
  );
  return { groups: groupsBy(all, (one) => owners[one]), owners };
}

/** `count` partitions from `first` on. */
export const partitionsFrom = (first: number, count: number): Group =>
  Array.from({ length: count }, (_, at) => partition(first + at));

/** All partitions, or `only` one. */
export const partitionsOf = ({ state }: MembershipView, only?: Partition): Group =>
  only === undefined ? partitionsFrom(0, state.ownership.length) : [only];

/** It stands for its group wherever only the owners matter. */
export function firstOf([first]: Group): Partition {
  invariant(first !== undefined, 'an empty group is left out');
  return first;
}

export const partitionsIn = (groups: readonly { readonly partitions: Group }[]): Group =>
  ([] as Partition[]).concat(...groups.map(({ partitions }) => partitions));

/** Moves the chosen partitions out of the group, which may leave it empty. Undefined if there are none. */
export function takeFrom<G extends OfGroup<G>>(group: G, isChosen: (partition: Partition) => boolean): G | undefined {
  const parts = groupedBy(group.partitions, isChosen);
  const chosen = parts.get(true);
  if (chosen === undefined) return undefined;
  group.partitions = parts.get(false) ?? [];
  return group.copyFor(chosen);
}

/** Splits the groups of which an owner has served only some partitions, and returns both kinds of group. */
export function byService<G extends OfGroup<G>>(
  batch: readonly G[],
  partitions: readonly Partition[],
  onSplit: OnSplit<G>,
): { readonly served: readonly G[]; readonly omitted: readonly G[] } {
  if (partitions.length === sum(batch.map((group) => group.partitions.length))) return { served: batch, omitted: [] };
  const listed = new Set(partitions);
  const [served, omitted]: [G[], G[]] = [[], []];
  for (const group of batch) {
    const isWhole = group.partitions.every((one) => listed.has(one));
    (isWhole ? served : omitted).push(group);
    const part = isWhole ? undefined : takeFrom(group, (one) => listed.has(one));
    if (part === undefined) continue;
    served.push(part);
    onSplit(group, part);
  }
  return { served, omitted };
}
