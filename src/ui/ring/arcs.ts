/** The geometry of the ring: which runs of partitions a node owns, and where they lie on a circle. */

import type { RingView } from '../../admin/api.ts';
import { memoized } from '../../core/memoized.ts';

/** Consecutive partitions. `end` is exclusive. */
export type Run = [start: number, end: number];

export interface Arcs {
  /** All partitions of which the node is an owner. */
  readonly owned: Run[];
  /** Those of which it is the first owner. */
  readonly first: Run[];
  /** Those that are moving to it. */
  readonly incoming: Run[];
}

export const noArcs = (): Arcs => ({ owned: [], first: [], incoming: [] });

export function arcsByNode(partitions: RingView['partitions']): ReadonlyMap<string, Arcs> {
  const all = new Map<string, Arcs>();
  const add = (node: string, kind: keyof Arcs, partition: number): void => {
    const arcs = memoized(all, node, noArcs);
    const last = arcs[kind].at(-1);
    if (last?.[1] === partition) last[1]++;
    else arcs[kind].push([partition, partition + 1]);
  };
  for (const { partition, owners, next } of partitions) {
    for (const node of owners) add(node, 'owned', partition);
    for (const node of owners.slice(0, 1)) add(node, 'first', partition);
    for (const node of next ?? []) if (!owners.includes(node)) add(node, 'incoming', partition);
  }
  return all;
}

export const lengthOf = (runs: readonly Run[]): number => runs.reduce((sum, [start, end]) => sum + end - start, 0);

/** The share of the circle that stays open at the top, for the names of the nodes. */
const GAP = 0.15;

/** The point at a share of the hash space, which runs clockwise from the gap. The centre is at 0, 0. */
export function pointAt(share: number, radius: number): { readonly x: number; readonly y: number } {
  const angle = 2 * Math.PI * (GAP / 2 + share * (1 - GAP));
  const rounded = (value: number): number => Math.round(value * 100) / 100;
  return { x: rounded(radius * Math.sin(angle)), y: rounded(-radius * Math.cos(angle)) };
}

/** An SVG path with an arc for each run. */
export function pathOf(runs: readonly Run[], partitions: number, radius: number): string {
  const arcs = runs.map(([start, end]) => {
    const [from, to] = [pointAt(start / partitions, radius), pointAt(end / partitions, radius)];
    const isLarge = ((end - start) / partitions) * (1 - GAP) > 0.5;
    return `M${from.x} ${from.y}A${radius} ${radius} 0 ${Number(isLarge)} 1 ${to.x} ${to.y}`;
  });
  return arcs.join('');
}
