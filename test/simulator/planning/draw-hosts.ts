import { roll } from '../world/chance.ts';
import type { Fault, Plan } from './plan.ts';

const HOSTS = 3;

/** The plan on three hosts with two or three nodes each. One after another is lost, some with their disks. */
export function withHosts(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const chance = (name: number, i = 0): number => roll(seed, 64, name, i);
  // The faults of the plan name nodes that it has.
  const nodes = Math.max(shape.nodes, 2 * HOSTS + Math.floor((HOSTS + 1) * chance(1)));
  const losses = Array.from({ length: 1 + Math.floor(3 * chance(2)) }, (_, i): Fault => {
    const power = shape.durability === 'flush' && chance(3, i) < 0.7;
    const [atMs, forMs] = [0.9 * healMs * chance(4, i), 50 + 4000 * chance(5, i) ** 2];
    return { kind: 'host', atMs, host: Math.floor(HOSTS * chance(6, i)), power, isEmptied: chance(7, i) < 0.5, forMs };
  });
  return {
    ...plan,
    shape: {
      ...shape,
      ...{ nodes, hosts: HOSTS, zones: 1, n: chance(8) < 0.8 ? 3 : 5, partitions: Math.min(8, shape.partitions) },
      clocks: Array.from(
        { length: nodes },
        (_, i) => shape.clocks[i % shape.clocks.length] ?? { rate: 1, offsetMs: 0 },
      ),
    },
    operations: plan.operations.map((operation) => ({
      ...operation,
      node: Math.floor(nodes * chance(9, operation.id)),
    })),
    // Where owners are drawn, or copies become fewer while some are away, they may share a host.
    faults: [...plan.faults.filter(({ kind }) => !['move', 'fewer', 'recover'].includes(kind)), ...losses].sort(
      (a, b) => a.atMs - b.atMs,
    ),
  };
}
