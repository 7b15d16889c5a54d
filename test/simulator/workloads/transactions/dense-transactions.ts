import { drawFaults } from '../../planning/draw-faults.ts';
import { withMemberChanges } from '../../planning/draw-member-changes.ts';
import { drawShape } from '../../planning/draw-shape.ts';
import { withLateViews } from '../../planning/late-views.ts';
import type { ClusterShape, Fault, Plan } from '../../planning/plan.ts';
import { type Feature, type Features, seedOf } from '../../planning/swarm.ts';
import { Dice, roll } from '../../world/chance.ts';
import { withBackups } from '../backups/backup-plan.ts';
import { KEYS, type TransactionCall, withTransactions } from './transaction-plan.ts';

/** The share of the seeds that has each. With those of ordinary runs, so short a run would hardly commit anything. */
const SHARES: Partial<Record<Feature, number>> = {
  ...{ crash: 0.2, outage: 0.1, pause: 0.2, stutter: 0.1, cut: 0.3, lag: 0.2, weather: 0.4, reset: 0.3, clock: 0.08 },
  ...{ disk: 0.2, 'slow-disks': 0.5, 'filling-disks': 0.12, 'workload-rot': 0.08 },
  ...{ wipe: 0.1, 'old-folder': 0.08, snapshot: 0.05 },
  ...{ move: 0.25, 'member-changes': 0.08, 'late-views': 0.3, upgrade: 0.1, backups: 0.06 },
};
const GROUPS_MAX = 4;
/** Above those of the other calls. */
const FIRST_DELETE_ID = 1000;
/** Ordinary faults last for up to 6 s. */
const FAULT_SCALE = 1 / 5;

/** A short run of a small cluster, with nothing but transactions and the other requests for their keys. */
export function drawTransactionPlan(seed: number): Plan {
  const drawn = Object.entries(SHARES) as [Feature, number][];
  const features = new Set(drawn.filter(([name, share]) => roll(seedOf(seed, name)) < share).map(([name]) => name));
  const dice = new Dice(seedOf(seed, 'transactions') + 1);
  const empty: Plan = {
    ...{ seed, features: [...features], shape: drawSmallShape(seed, dice, features), healMs: dice.whole(1500, 3000) },
    ...{ isDense: true, hasLastingLinks: true, operations: [], faults: [] },
  };
  let plan = withTransactions({ ...empty, faults: drawFaults(empty, features).map(shortened) }, GROUPS_MAX);
  if (dice.chance(0.3)) plan = withFollower(plan, dice);
  if (features.has('member-changes')) plan = withMemberChanges(plan);
  if (features.has('late-views')) plan = withLateViews(plan);
  return features.has('backups') ? withBackups(plan) : plan;
}

/** A follower must also record deletes that find nothing. Those in a group of their own meet no other write. */
function withFollower(plan: Plan, dice: Dice): Plan {
  const { shape, healMs, transactionCalls = [] } = plan;
  const deletes = KEYS.map(
    (key): TransactionCall => ({
      ...{ id: FIRST_DELETE_ID + key, atMs: healMs * dice.next(), group: GROUPS_MAX, timeoutMs: 2000, retryMs: 0 },
      kind: 'single',
      items: [{ key, op: 'delete', by: 0 }],
      nodes: [dice.whole(0, shape.nodes - 1)],
    }),
  );
  return { ...plan, isFollowed: true, transactionCalls: [...transactionCalls, ...deletes] };
}

function drawSmallShape(seed: number, dice: Dice, features: Features): ClusterShape {
  const nodes = dice.pick([3, 3, 3, 4, 4, 5]);
  const offsetMs = dice.chance(0.1) ? 60_000 : 200;
  return {
    ...drawShape(seed, features),
    nodes,
    n: dice.pick([3, 3, 3, 3, 3, 3, nodes, 2, 1]),
    partitions: dice.pick([1, 2, 4, 4]),
    keys: 0,
    clocks: Array.from({ length: nodes }, () => ({
      rate: 1 + 0.001 * (2 * dice.next() - 1),
      offsetMs: dice.whole(-offsetMs, offsetMs),
    })),
  };
}

/** Slow disks stay so for the whole run. */
function shortened(fault: Fault): Fault {
  if ('liveMs' in fault) return { ...fault, liveMs: Math.ceil(FAULT_SCALE * fault.liveMs) };
  return 'forMs' in fault && fault.atMs > 0 ? { ...fault, forMs: Math.ceil(FAULT_SCALE * fault.forMs) } : fault;
}
