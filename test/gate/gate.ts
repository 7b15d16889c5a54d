import { execFileSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { Inputs } from './inputs.ts';
import { appendResult, RESULTS, type Result, readResults, type StageState } from './results.ts';
import { runStep } from './run-step.ts';
import type { Stage, Step } from './stages.ts';

/** Runs the steps that have no result for the present code. A failure stands like a pass: no step is retried. */
export class Gate {
  private readonly fingerprints: ReadonlyMap<Step, string>;
  private readonly results: Result[];

  constructor(
    private readonly root: string,
    stages: readonly Stage[],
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
      appendResult(join(this.root, RESULTS), result);
    }
  }

  stateOf({ name, steps }: Stage): StageState {
    return { name, steps: steps.length, results: steps.flatMap((step) => this.resultOf(step) ?? []) };
  }

  /** If several clones have run the step, a pass in one does not hide a failure in another. */
  private resultOf(step: Step): Result | undefined {
    const found = this.results.filter(({ fingerprint }) => fingerprint === this.fingerprints.get(step));
    return found.find(({ passed }) => !passed) ?? found[0];
  }
}
