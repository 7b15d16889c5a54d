import { type Hashes, loadHashes } from '../../src/platform/system/hash.ts';
import { checkLinearizableKeys, checkMetadata } from './checkers/agreement.ts';
import {
  checkDeadlines,
  checkExplanations,
  checkMonotonicReads,
  checkQuorums,
  checkShownValues,
} from './checkers/answers.ts';
import {
  checkHints,
  checkLiveness,
  checkLostFolders,
  checkPlacement,
  checkResources,
  checkRetirements,
} from './checkers/at-rest.ts';
import { checkChurnedKeys } from './checkers/churned-keys.ts';
import { checkCounts, checkRecounts } from './checkers/counts.ts';
import { checkDataTypes } from './checkers/data-types.ts';
import { checkLatency } from './checkers/latency.ts';
import { checkListings } from './checkers/listings.ts';
import { checkRaces } from './checkers/races.ts';
import { checkReads } from './checkers/reads.ts';
import { checkRemains } from './checkers/remains.ts';
import { checkRetries } from './checkers/retries.ts';
import { checkClocks, checkContents, checkMinting } from './checkers/stored-data.ts';
import { checkWriteContexts } from './checkers/write-contexts.ts';
import {
  checkAcknowledgedWrites,
  checkAcknowledgements,
  checkBlindWrites,
  checkRefusals,
  checkReplacements,
} from './checkers/writes.ts';
import { operationsOf, type Plan } from './planning/plan.ts';
import { type Draw, planOf } from './planning/plan-kinds.ts';
import { Simulation, type Violation } from './simulation.ts';
import { Tally } from './totals.ts';
import { type Trace, textOf } from './trace.ts';
import { RollbackRun } from './workloads/rollbacks/rollback-run.ts';

export interface RunResult {
  readonly seed: number;
  readonly violations: readonly Violation[];
  readonly hash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly operations: number;
  readonly faults: number;
  readonly tally: Tally;
}

/** What lies on the disks: looked at when the requests have ended, and again after the probes. */
const STATE_CHECKERS = [
  checkClocks,
  checkAcknowledgedWrites,
  checkAcknowledgements,
  checkReplacements,
  checkShownValues,
  checkLostFolders,
  checkCounts,
];

const CHECKERS = [
  checkLinearizableKeys,
  checkRaces,
  checkRetries,
  checkMinting,
  checkDeadlines,
  checkQuorums,
  checkReads,
  checkWriteContexts,
  checkBlindWrites,
  checkMonotonicReads,
  checkExplanations,
  checkRefusals,
  checkMetadata,
  checkLiveness,
  checkPlacement,
  checkListings,
  checkHints,
  checkContents,
  checkRecounts,
  checkRetirements,
  checkRemains,
  (simulation: Simulation) => simulation.buckets.check(),
  checkDataTypes,
  checkChurnedKeys,
  ...STATE_CHECKERS,
  checkLatency,
];

let hashes: Promise<Hashes> | undefined;

/** Runs the plan from its first event to the last check. */
export async function runPlan(plan: Plan, trace?: Trace): Promise<RunResult> {
  hashes ??= loadHashes();
  const tally = new Tally();
  for (const feature of plan.features ?? []) tally.note(`feature: ${feature}`);
  const simulation = new Simulation(plan, await hashes, tally, trace);
  const removeTraps = setTraps();
  const stray = (error: unknown): void => {
    simulation.violated('crash', `unhandled: ${textOf(error)}`);
  };
  process.on('unhandledRejection', stray);
  try {
    if (plan.rollback === undefined) await runAndCheck(simulation);
    else await new RollbackRun(simulation, plan.rollback).run().catch((error) => simulation.unreadable(error));
  } finally {
    process.off('unhandledRejection', stray);
    removeTraps();
  }
  return {
    seed: plan.seed,
    violations: simulation.violations,
    hash: simulation.world.hash,
    events: simulation.world.events,
    virtualMs: simulation.world.nowMs,
    operations: requestsIn(simulation),
    faults: plan.faults.length,
    tally,
  };
}

async function runAndCheck(simulation: Simulation): Promise<void> {
  await simulation.run(() => runCheckers(STATE_CHECKERS, simulation));
  // A dense run ends while nodes still make calls of their own accord.
  if (simulation.violations.length === 0)
    runCheckers([...CHECKERS, ...(simulation.plan.isDense ? [] : [checkResources])], simulation);
}

function requestsIn({ plan, stopwatch }: Simulation): number {
  return plan.spells === undefined ? operationsOf(plan).length : stopwatch.requests.length;
}

function runCheckers(checkers: readonly ((simulation: Simulation) => void)[], simulation: Simulation): void {
  for (const check of checkers) {
    try {
      check(simulation);
    } catch (error) {
      simulation.unreadable(error);
    }
  }
}

/** A run to make: of a seed, or of a plan that differs from its seed's. */
export interface Job extends Draw {
  readonly plan?: Plan;
  /** Twice, to see whether both runs are the same. */
  readonly twice: boolean;
  /** The mutation that breaks the product for this run. */
  readonly mutation?: string;
  /** The seed is of a schedule of Raft machines, or of the owners of one key. */
  readonly among?: 'raft schedules' | 'paxos schedules';
}

/** What came of it, fit to be sent between processes. */
export interface Report extends Required<Draw> {
  readonly violations: readonly Violation[];
  readonly hash: string;
  /** Of all runs of the job together. */
  readonly events: number;
  readonly virtualMs: number;
  /** Of one run. */
  readonly operations: number;
  readonly faults: number;
  readonly wasRepeated: boolean;
  readonly tally: readonly (readonly [string, number])[];
  /** Of this process, in ms. */
  readonly processorMs: number;
}

const VIOLATIONS_MAX = 20;

/** Runs the job. The same plan must give the same events: if not, something in it asks the real world. */
export async function runJob(job: Job): Promise<Report> {
  const { seed, kind = 'ordinary', features = [], plan = planOf(job), twice } = job;
  const before = process.cpuUsage();
  const first = await runPlan(plan);
  const runs = twice ? [first, await runPlan(plan)] : [first];
  const { user, system } = process.cpuUsage(before);
  const sum = (of: (run: RunResult) => number): number => runs.reduce((total, run) => total + of(run), 0);
  return {
    seed,
    kind,
    features,
    violations: [...first.violations, ...runs.slice(1).flatMap((second) => difference(first, second))].slice(
      0,
      VIOLATIONS_MAX,
    ),
    hash: first.hash,
    events: sum(({ events }) => events),
    virtualMs: sum(({ virtualMs }) => virtualMs),
    operations: first.operations,
    faults: first.faults,
    wasRepeated: twice,
    tally: first.tally.entries(),
    processorMs: (user + system) / 1000,
  };
}

/** Violations that no run of a cluster tells more of. */
export function reportOf(
  { seed, kind = 'ordinary', features = [], twice }: Job,
  violations: readonly Violation[],
): Report {
  return {
    ...{ seed, kind, features, violations, hash: '', tally: [], wasRepeated: twice },
    ...{ events: 0, virtualMs: 0, operations: 0, faults: 0, processorMs: 0 },
  };
}

function difference(first: RunResult, second: RunResult): readonly Violation[] {
  const ended = ({ hash, events, violations }: RunResult) =>
    `hash ${hash} after ${events} events, ${violations.length} violations`;
  if (ended(first) === ended(second)) return [];
  return [{ checker: 'determinism', what: `two runs of one seed differ: ${ended(first)}, and then ${ended(second)}` }];
}

/**
 * While a world runs, the real machine's time, chance and timers are out of reach: whoever asks for them instead of its
 * ports makes the run depend on the moment, and gets an error.
 */
const TRAPPED = ['setTimeout', 'setInterval', 'setImmediate', 'fetch'] as const;

/** Sets the traps; the result takes them away. */
function setTraps(): () => void {
  const kept = TRAPPED.map((name) => [name, globalThis[name]] as const);
  const { Date: date } = globalThis;
  const { random } = Math;
  const { now } = performance;
  for (const name of TRAPPED) Object.assign(globalThis, { [name]: trap(name) });
  globalThis.Date = new Proxy(date, {
    construct(target, args, newTarget) {
      if (args.length === 0) trap('new Date()')();
      return Reflect.construct(target, args, newTarget);
    },
    get: (target, name) => (name === 'now' ? trap('Date.now') : Reflect.get(target, name)),
  });
  Math.random = trap('Math.random');
  performance.now = trap('performance.now');
  return () => {
    for (const [name, original] of kept) Object.assign(globalThis, { [name]: original });
    globalThis.Date = date;
    Math.random = random;
    performance.now = now;
  };
}

function trap(name: string): () => never {
  return () => {
    throw new Error(`${name} was used in a simulated world: ask the port`);
  };
}
