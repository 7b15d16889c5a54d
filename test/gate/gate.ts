import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { withSection } from '../../bench/docs.ts';
import { markdownTable } from '../../bench/report/table.ts';
import { EVIDENCE, Inputs } from './inputs.ts';
import { hasPassed, RESULTS, type Result, readResults, type StageState, tableOf, writeResults } from './results.ts';
import { runStep } from './run-step.ts';
import type { Stage, Step } from './stages.ts';

/** Runs the steps that have no result for the present code. A failure stands like a pass: no step is retried. */
export class Gate {
  private readonly fingerprints: ReadonlyMap<Step, string>;
  private readonly results: Result[];

  constructor(
    private readonly root: string,
    private readonly stages: readonly Stage[],
    private readonly say: (line: string) => void,
  ) {
    const inputs = new Inputs(root);
    this.fingerprints = new Map(stages.flatMap(({ steps }) => steps).map((step) => [step, inputs.fingerprint(step)]));
    this.results = readResults(join(root, RESULTS));
  }

  /** Rejects if it is aborted, if the installation fails, or if the code changes meanwhile. Finished steps are kept. */
  async run({ name, needs, steps }: Stage, signal: AbortSignal): Promise<void> {
    const due = [...this.fingerprints].filter(([step]) => steps.includes(step) && this.resultOf(step) === undefined);
    if (due.length > 0) execFileSync(resolve(this.root, '.ci/install'), needs, { cwd: this.root, stdio: 'inherit' });
    for (const [step, fingerprint] of due) {
      this.say(`\n=== ${name}, step ${steps.indexOf(step) + 1} of ${steps.length}`);
      const result = await runStep(this.root, step, fingerprint, signal);
      if (new Inputs(this.root).fingerprint(step) !== fingerprint)
        throw new Error('the code has changed during the run, so the last step does not count');
      this.results.push(result);
      this.save();
    }
  }

  stateOf({ name, steps }: Stage): StageState {
    return { name, steps: steps.length, results: steps.flatMap((step) => this.resultOf(step) ?? []) };
  }

  /** Writes the results that stand, and their table. */
  save(): void {
    const states = this.stages.map((stage) => this.stateOf(stage));
    writeResults(
      join(this.root, RESULTS),
      states.flatMap(({ results }) => results),
    );
    const verdict = `**This release has ${states.every(hasPassed) ? '' : 'not '}passed the gate.**`;
    const page = join(this.root, EVIDENCE);
    const section = `${verdict}\n\n${markdownTable(tableOf(states))}`;
    writeFileSync(page, withSection(readFileSync(page, 'utf8'), section, page, 'gate'));
  }

  private resultOf(step: Step): Result | undefined {
    return this.results.find(({ fingerprint }) => fingerprint === this.fingerprints.get(step));
  }
}
