import { roll } from '../world/chance.ts';
import type { Fault, Plan } from './plan.ts';

const CHANGES_OF_OWNERS: readonly Fault['kind'][] = ['move', 'join', 'leave', 'replace'];

/** The plan in which a node learns late of each change of owners: mostly after the owners have begun to reject it. */
export function withLateViews(plan: Plan): Plan {
  const { seed, shape, faults } = plan;
  const lateViews = faults
    .filter(({ kind }) => CHANGES_OF_OWNERS.includes(kind))
    .map(({ atMs }, index): Fault => {
      const chance = (name: number): number => roll(seed, 67, name, index);
      return { kind: 'late-view', atMs, node: Math.floor(shape.nodes * chance(1)), forMs: 800 + 3000 * chance(2) };
    });
  return { ...plan, faults: [...faults, ...lateViews].sort((a, b) => a.atMs - b.atMs) };
}
