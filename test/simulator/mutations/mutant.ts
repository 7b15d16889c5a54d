import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { memoized } from '../../../src/core/memoized.ts';
import { Pool } from '../pool.ts';
import type { Job } from '../run-seed.ts';
import { scenarioNamed } from '../scenarios/scenarios.ts';
import type { Violation } from '../simulation.ts';
import { failingTests } from './mutant-test.ts';
import { isSimulated, type Mutation, mutated, type SimulatedMutation, type TestedMutation } from './mutation.ts';

/** Where `tsc` puts what it compiles; from the sources as well as from there. */
const DIST = new URL(import.meta.url.endsWith('.ts') ? '../../../dist/' : '../../../', import.meta.url);

const DRAWN: Readonly<Record<NonNullable<SimulatedMutation['among']>, Pick<Job, 'kind' | 'among'>>> = {
  'dense plans': { kind: 'races' },
  'retry plans': { kind: 'retries' },
  'bad-node plans': { kind: 'bad-node' },
  'rollback plans': { kind: 'rollbacks' },
  'transaction plans': { kind: 'transactions' },
  'raft schedules': { among: 'raft schedules' },
  'paxos schedules': { among: 'paxos schedules' },
};

const DEFAULT_FEATURES = ['keys'] as const;

export type Verdict =
  | { readonly kind: 'caught'; readonly seeds: number; readonly checker: string; readonly what: string }
  | { readonly kind: 'survived'; readonly seeds: number }
  /** Caught, but not by what should, or by what fails without the mutation too. */
  | { readonly kind: 'wrong'; readonly reason: string };

/** The compiled text of the file that the mutation changes. */
export function compiledText({ file }: Mutation): string {
  return readFileSync(fileURLToPath(new URL(`src/${file}`, DIST)), 'utf8');
}

/** Breaks the product, and runs seeds until a checker finds it. Mutations and their controls share processes, which get faster with each. */
export class Mutants {
  private readonly pool: Pool;
  /** What the unbroken product does in the same runs. Many mutations are caught by the same one. */
  private readonly controls = new Map<string, Promise<readonly Violation[]>>();
  private readonly testControls = new Map<string, ReturnType<typeof failingTests>>();

  constructor(processes: number) {
    this.pool = new Pool(processes);
  }

  close(): void {
    this.pool.close();
  }

  judge(mutation: Mutation): Promise<Verdict> {
    return isSimulated(mutation) ? this.simulate(mutation) : this.runTest(mutation);
  }

  private async runTest(mutation: TestedMutation): Promise<Verdict> {
    const { test, file } = mutation;
    const [failed] = await failingTests(test, { file, text: mutated(compiledText(mutation), mutation) });
    if (failed === undefined) return { kind: 'survived', seeds: 1 };
    const [unbroken] = await memoized(this.testControls, test, () => failingTests(test));
    if (unbroken === undefined) return { kind: 'caught', seeds: 1, checker: test, what: failed.title };
    const { title, failureMessages } = unbroken;
    return { kind: 'wrong', reason: `"${title}" fails without the mutation too: ${failureMessages.join('\n')}` };
  }

  private async simulate(mutation: SimulatedMutation): Promise<Verdict> {
    const { seedsMax, scenario, checkers } = mutation;
    const last = scenario === undefined ? seedsMax : 1;
    let other: Verdict | undefined;
    for (let seed = 1; seed <= last; seed++) {
      const violations = await this.violations(mutation, seed, true);
      if (violations.length === 0) continue;
      const expected = violations.find(({ checker }) => checkers.includes(checker));
      if (expected === undefined) {
        const found = [...new Set(violations.map(({ checker }) => checker))].join(', ');
        const reason = `found by ${found} after ${seed}, expected ${checkers.join(' or ')}: ${violations[0]?.what}`;
        // Which checker comes first depends on the schedules, which shift with most changes of the product.
        other ??= { kind: 'wrong', reason };
        continue;
      }
      if ((await this.control(mutation, seed)).length > 0)
        return { kind: 'wrong', reason: `seed ${seed} fails without the mutation too` };
      return { kind: 'caught', seeds: seed, checker: expected.checker, what: expected.what };
    }
    return other ?? { kind: 'survived', seeds: last };
  }

  private control(mutation: SimulatedMutation, seed: number): Promise<readonly Violation[]> {
    const name = mutation.scenario ?? `${mutation.among} ${mutation.features} ${seed}`;
    const known = this.controls.get(name) ?? this.violations(mutation, seed, false);
    this.controls.set(name, known);
    return known;
  }

  private async violations(
    { name, scenario, among, features = DEFAULT_FEATURES }: SimulatedMutation,
    seed: number,
    isBroken: boolean,
  ) {
    const plan = scenario === undefined ? {} : { plan: scenarioNamed(scenario) };
    const job = {
      seed,
      features,
      ...plan,
      twice: false,
      ...(among && DRAWN[among]),
      ...(isBroken && { mutation: name }),
    };
    return (await this.pool.run(job)).violations;
  }
}
