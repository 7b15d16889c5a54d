import { drawRollbackPlan } from '../workloads/rollbacks/rollback-plan.ts';
import { drawTransactionPlan } from '../workloads/transactions/dense-transactions.ts';
import { drawBadNodePlan } from './bad-node-plan.ts';
import { drawDensePlan, drawRacePlan } from './dense-plan.ts';
import { drawPlan } from './draw-plan.ts';
import type { Plan } from './plan.ts';
import { drawRetryPlan } from './retry-plan.ts';
import type { Feature } from './swarm.ts';

/** What a seed can draw. Each kind but the first has an option of its name. */
const PLAN_KINDS = {
  ordinary: drawPlan,
  dense: drawDensePlan,
  races: drawRacePlan,
  retries: drawRetryPlan,
  'bad-node': drawBadNodePlan,
  rollbacks: drawRollbackPlan,
  transactions: drawTransactionPlan,
} as const;

export type PlanKind = keyof typeof PLAN_KINDS;

/** Everything that decides a plan. */
export interface Draw {
  readonly seed: number;
  /** Default: `ordinary`. */
  readonly kind?: PlanKind;
  /** What an ordinary plan has in any case. */
  readonly features?: readonly Feature[];
}

export const planOf = ({ seed, kind = 'ordinary', features }: Draw): Plan => PLAN_KINDS[kind](seed, features);
