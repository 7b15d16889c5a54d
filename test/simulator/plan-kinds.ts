import { drawBadNodePlan } from './bad-node-plan.ts';
import { drawCollectionPlan } from './collection-plan.ts';
import { drawDensePlan } from './dense-plan.ts';
import { drawPlan } from './plan.ts';

/** What a seed can draw. Each kind but the first has an option of its name. */
export const PLAN_KINDS = {
  ordinary: drawPlan,
  dense: drawDensePlan,
  'bad-node': drawBadNodePlan,
  collections: drawCollectionPlan,
} as const;

export type PlanKind = keyof typeof PLAN_KINDS;
