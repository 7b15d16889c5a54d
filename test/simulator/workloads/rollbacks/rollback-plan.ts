import { drawShape } from '../../planning/draw-shape.ts';
import type { Plan } from '../../planning/plan.ts';
import { Dice, mix } from '../../world/chance.ts';

/** What happens in one period of a rollback, beside the clients' requests. */
export interface Period {
  /** These nodes are restarted, one after another. */
  readonly restarts: readonly number[];
  readonly bucketChanges: number;
  /** The period goes on for so long after that. */
  readonly forMs: number;
}

/** Data folders are copied at one moment, and put back later. The time in between is *lost*. */
export interface Rollback {
  /** Whose folders go back: all, or a majority of the voters. The other nodes are *intact*. */
  readonly nodes: readonly number[];
  /** The copies are snapshots of running nodes. */
  readonly isLive: boolean;
  /** How the intact nodes are kept away while the others start. */
  readonly absence: 'down' | 'cut off';
  /** This node's folder is emptied just before the intact nodes return, which may leave no side a majority. */
  readonly emptied?: number;
  readonly before: Period;
  readonly lost: Period;
  /** Until the intact nodes return. */
  readonly apart: Period;
  /** Once all nodes serve again. */
  readonly after: Period;
}

/** Incarnations count the seconds since 2026, where the simulated time begins. */
const YEAR_MS = 365 * 86_400_000;
/** Only the clocks tell the lost time from the one that replaces it, so they must be about right. */
const OFFSET_MS_MAX = 200;

export function drawRollbackPlan(seed: number): Plan {
  const dice = new Dice(mix(seed, 155));
  const drawn = drawShape(seed, new Set());
  const count = dice.pick([3, 3, 3, 4, 5, 5, 6]);
  const all = Array.from({ length: count }, (_, node) => node);
  const nodes = dice.chance(0.3) ? all : drawMajority(dice, all);
  const period = (among: readonly number[], changes: readonly number[]): Period => ({
    restarts: Array.from({ length: dice.pick([0, 0, 1, 2, 4]) }, () => dice.pick(among)),
    bucketChanges: dice.pick(changes),
    forMs: dice.whole(500, 4000),
  });
  const rollback: Rollback = {
    nodes,
    isLive: dice.chance(0.5),
    absence: dice.pick(['down', 'cut off'] as const),
    ...(nodes !== all && dice.chance(0.15) && { emptied: dice.pick(nodes) }),
    before: period(all, [0, 1]),
    lost: period(all, [0, 1, 3, 15]),
    apart: period(nodes, [0, 1, 1, 15]),
    after: period(all, [1]),
  };
  const clocks = all.map(() => ({ rate: 1, offsetMs: YEAR_MS + dice.whole(0, OFFSET_MS_MAX) }));
  const sizes = { nodes: count, n: 3, partitions: dice.pick([1, 2, 8]), keys: dice.pick([10, 40, 150]), siblings: 32 };
  const shape = { ...drawn, ...sizes, clocks, durability: 'flush' as const };
  return { seed, shape, rollback, operations: [], faults: [], healMs: 0, hasLastingLinks: true };
}

/** The first three or five nodes vote. At least one voter stays intact. */
function drawMajority(dice: Dice, all: readonly number[]): readonly number[] {
  const voters = all.length < 5 ? 3 : 5;
  const [first, majority] = [dice.whole(0, voters - 1), dice.whole((voters + 1) / 2, voters - 1)];
  return all.filter((node) => (node < voters ? (node + first) % voters < majority : dice.chance(0.5)));
}
