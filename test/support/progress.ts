import type { Reporter, TestModule, TestSpecification } from 'vitest/node';

const LINES = 5;
/** A run of fewer files is over before anybody waits for it. */
const FILES_MIN = 20;

/** Shows in a few lines that a run advances, in a terminal and in a log alike. */
export class Progress implements Reporter {
  private total = 0;
  private done = 0;
  private failed = 0;

  constructor(private readonly print = (line: string): unknown => process.stdout.write(`${line}\n`)) {}

  onTestRunStart({ length }: Pick<readonly TestSpecification[], 'length'>): void {
    [this.total, this.done, this.failed] = [length, 0, 0];
  }

  onTestModuleEnd(module: Pick<TestModule, 'ok'>): void {
    const { total } = this;
    const linesAt = (done: number): number => Math.ceil((done * LINES) / total);
    if (!module.ok()) this.failed++;
    this.done++;
    if (total >= FILES_MIN && linesAt(this.done) > linesAt(this.done - 1))
      this.print(` ${this.done} of ${total} test files done, ${this.failed} failed`);
  }
}
