import type { Fault, Plan } from '../../planning/plan.ts';
import type { Dice } from '../../world/chance.ts';

/** A shorter fault ends before a change of settings or an expiry takes effect. */
const ABSENCE_MS_MIN = 2000;
const ABSENCES_MAX = 2;

/** A time in which a node may miss changes. Requests that are spread evenly over a plan rarely span one. */
export interface Absence {
  readonly node: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** The longest ones of the plan. */
export function absencesIn({ faults, healMs }: Plan): readonly Absence[] {
  return faults
    .flatMap((fault) => {
      if (fault.kind !== 'pause' && fault.kind !== 'crash' && fault.kind !== 'cut') return [];
      const node = fault.kind === 'cut' ? mostIsolated(fault) : fault.node;
      return { node, fromMs: fault.atMs, toMs: Math.min(healMs, fault.atMs + fault.forMs) };
    })
    .filter((absence) => lengthOf(absence) >= ABSENCE_MS_MIN)
    .sort((a, b) => lengthOf(b) - lengthOf(a))
    .slice(0, ABSENCES_MAX);
}

/** A request during the absence or just at its end, mostly to the absent node. */
export function drawVisit(dice: Dice, { shape }: Plan, absence: Absence) {
  return {
    atMs: absence.toMs + (dice.chance(0.3) ? dice.skewed(0, 100) : -dice.skewed(0, lengthOf(absence))),
    node: dice.chance(0.7) ? absence.node : dice.whole(0, shape.nodes - 1),
  };
}

const lengthOf = ({ fromMs, toMs }: Absence): number => toMs - fromMs;

function mostIsolated({ links }: Extract<Fault, { kind: 'cut' }>): number {
  const ends = links.flat();
  const cutsAt = (node: number): number => ends.filter((end) => end === node).length;
  return ends.toSorted((a, b) => cutsAt(b) - cutsAt(a))[0] ?? 0;
}
