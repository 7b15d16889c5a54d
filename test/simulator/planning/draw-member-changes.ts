import { roll } from '../world/chance.ts';
import type { Fault, Plan } from './plan.ts';

const SPARES = 2;

/**
 * The plan with nodes that join, leave and take the place of lost ones. These are cut off and end now and then, and
 * clients ask them too. The last spare is kept for a replacement.
 */
export function withMemberChanges(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const { nodes } = shape;
  const joining = nodes;
  const chance = (name: number, i = 0): number => roll(seed, 61, name, i);
  const several = <T>(most: number, name: number, draw: (i: number) => T): readonly T[] =>
    Array.from({ length: Math.floor((most + 1) * chance(name)) }, (_, i) => draw(i));
  const others = Array.from({ length: nodes }, (_, node) => node);
  const changes: readonly Fault[] = [
    { kind: 'join', atMs: chance(1) * healMs * 0.5, node: joining },
    ...several(2, 2, (i): Fault => {
      return { kind: 'leave', atMs: chance(3, i) * healMs, node: Math.floor((nodes + 1) * chance(4, i)) };
    }),
    ...several(1, 5, (): Fault => ({ kind: 'join', atMs: (0.5 + 0.5 * chance(6)) * healMs, node: joining })),
    ...several(1, 7, (): Fault => {
      return { kind: 'replace', atMs: chance(8) * healMs, node: Math.floor(nodes * chance(9)), by: nodes + 1 };
    }),
  ];
  const interruptions = several(4, 10, (i): Fault => {
    const [atMs, forMs] = [chance(11, i) * healMs, 50 + 3000 * chance(12, i) ** 2];
    const node = nodes + Math.floor(SPARES * chance(13, i));
    if (chance(14, i) < 0.5) {
      const links = others.flatMap((other) => [[node, other] as const, [other, node] as const]);
      return { kind: 'cut', atMs, forMs, flapMs: 0, links };
    }
    const moment = chance(15, i) < 0.5 ? 'now' : 'granted';
    const power = shape.durability === 'flush' && chance(16, i) < 0.5;
    return { kind: 'crash', atMs, node, moment, power, silent: chance(17, i) < 0.3, forMs };
  });
  return {
    ...plan,
    shape: { ...shape, spares: SPARES },
    operations: plan.operations.map((operation) =>
      chance(18, operation.id) < 0.2 ? { ...operation, node: nodes + (operation.id % SPARES) } : operation,
    ),
    // A metadata group is not founded anew from a folder that may not know of a member yet: that one would be refused
    // for good.
    faults: [...plan.faults.filter(({ kind }) => kind !== 'recover'), ...changes, ...interruptions].sort(
      (a, b) => a.atMs - b.atMs,
    ),
  };
}
