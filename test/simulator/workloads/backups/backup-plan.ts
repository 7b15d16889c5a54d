import type { Plan } from '../../planning/plan.ts';
import { seedOf } from '../../planning/swarm.ts';
import { Dice } from '../../world/chance.ts';

/** Backups of all members, and a new cluster that is restored from them. */
export interface BackupRound {
  readonly id: number;
  readonly atMs: number;
  /** Each backup begins at some moment within this time, or as soon after it as its node can. */
  readonly forMs: number;
  /** About how long one backup takes, while its node goes on serving. */
  readonly copyMs: number;
  /** The new cluster has so many times more partitions. */
  readonly splitFactor: number;
  /** The node whose backup the new cluster does without. */
  readonly omitted?: number;
  /** The node that is also restored within its running cluster, so long after its backup. */
  readonly inPlace?: { readonly node: number; readonly afterMs: number };
}

/** Splitting more would make a run slow. */
const SPLIT_PARTITIONS_MAX = 16;

export function withBackups(plan: Plan): Plan {
  const { seed, shape, healMs } = plan;
  const dice = new Dice(seedOf(seed, 'backups'));
  const aNode = (): number => dice.whole(0, shape.nodes - 1);
  const backupRounds = Array.from({ length: dice.whole(1, 3) }, (_, id): BackupRound => {
    // Replicas differ most shortly before a fault ends.
    const lasting = plan.faults.flatMap((fault) => ('forMs' in fault ? fault.atMs + 0.8 * fault.forMs : []));
    const atMs = Math.min(healMs, lasting.length > 0 && dice.chance(0.5) ? dice.pick(lasting) : healMs * dice.next());
    return {
      id,
      atMs,
      forMs: (healMs - atMs) * dice.pick([0, 0.02, 0.3, 1]),
      copyMs: dice.pick([0, 30, 600]),
      splitFactor: shape.partitions > SPLIT_PARTITIONS_MAX ? 1 : dice.pick([1, 1, 2, 4]),
      ...(dice.chance(0.15) && { omitted: aNode() }),
      ...(dice.chance(0.2) && { inPlace: { node: aNode(), afterMs: dice.whole(0, 4000) } }),
    };
  });
  return { ...plan, backupRounds, ...(dice.chance(0.5) && { isFollowed: true }) };
}
