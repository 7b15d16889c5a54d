import type { Mutation } from './mutation.ts';

const FAIR = { rule: 'fair-admission', test: 'src/server/serving/admission/admission-control.test.ts' } as const;
const TICKS = { rule: 'short-ticks', test: 'src/platform/scheduling/tick-budget.test.ts' } as const;

/** What keeps one client's work from holding up that of others. */
export const ADMISSION_MUTATIONS: readonly Mutation[] = [
  {
    name: 'all buckets share one flow',
    file: 'server/serving/admission/admission-control.js',
    find: '?? kind} ${bucket}`',
    replace: '?? kind}`',
    ...FAIR,
  },
  {
    name: 'flows take turns only in rounds',
    file: 'server/serving/admission/turns.js',
    find: 'this.leadOfRounds > 0 ? this.oldest() : this.nextInRound()',
    replace: 'this.nextInRound()',
    ...FAIR,
  },
  {
    name: 'flows take turns only by arrival',
    file: 'server/serving/admission/turns.js',
    find: 'this.leadOfRounds > 0 ? this.oldest() : this.nextInRound()',
    replace: 'this.oldest()',
    ...FAIR,
  },
  {
    name: 'a turn costs the same for all work',
    file: 'server/serving/admission/admission-control.js',
    find: 'level.turns.charge(flow, this.costOf(demand, flow))',
    replace: 'level.turns.charge(flow, 1)',
    ...FAIR,
  },
  {
    name: 'a flow does not pay for what its work turns out to cost',
    file: 'server/serving/admission/admission-control.js',
    find: 'flow?.measuredCost ?? 0',
    replace: '0',
    ...FAIR,
  },
  {
    name: 'an overloaded flow serves its oldest request first',
    file: 'server/serving/admission/flow.js',
    find: 'this.requests.pop()',
    replace: 'this.requests.shift()',
    ...FAIR,
  },
  {
    name: 'bulk work gives way in full to a trickle',
    file: 'server/serving/admission/contention.js',
    find: '(this.cancelled / FULL_COST) ** 3',
    replace: 'Number(this.cancelled > 0.1)',
    ...FAIR,
  },
  {
    name: 'bulk work never gives way',
    file: 'server/serving/admission/contention.js',
    find: 'this.cancelled += Math.min(cost, this.lead);',
    replace: '',
    ...FAIR,
  },
  {
    name: 'a large value waits for only half of its timeout',
    file: 'server/serving/admission/work-kinds.js',
    find: '2 * durationMs',
    replace: 'timeoutMs',
    ...FAIR,
  },
  {
    name: 'a tick runs a step of every job',
    file: 'platform/scheduling/tick-budget.js',
    find: ' && !this.isSpent)',
    replace: ')',
    ...TICKS,
  },
  {
    name: 'a new job waits until all others have ended',
    file: 'platform/scheduling/tick-budget.js',
    find: '(isOverdue && !this.lastStepBeganJob)',
    replace: 'false',
    ...TICKS,
  },
  {
    name: 'no tick is left to requests',
    file: 'platform/scheduling/tick-budget.js',
    find: 'this.runAfter(FREE_TICKS,',
    replace: 'this.runAfter(0,',
    ...TICKS,
  },
];
