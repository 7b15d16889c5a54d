const STEP_MS = 10_000;
const STEPS = 6;
/** A single bad case may be a pause, and a few at once a burst: neither is a symptom. */
const BAD_MIN = 3;
const BAD_STEPS_MIN = 2;
/** One case in this many must be bad. */
const BAD_OF = 10;

interface Step {
  /** The index of this step of the monotonic clock. */
  readonly number: number;
  cases: number;
  bad: number;
  worst: number;
}

/** Detects a symptom: in the last minute, one in ten cases was bad, at least three, and not all within ten seconds. */
export class RecentSymptom {
  /** The newest first. Steps without a case may be missing. */
  private steps: readonly Step[] = [];

  constructor(
    /** Cases with this value or a higher one are bad. */
    private readonly badFrom: number,
  ) {}

  note(value: number, nowMs: number): void {
    const step = this.stepAt(nowMs);
    step.cases++;
    if (value < this.badFrom) return;
    step.bad++;
    step.worst = Math.max(step.worst, value);
  }

  /** The worst value of the last minute; 0 without the symptom. */
  worst(nowMs: number): number {
    this.stepAt(nowMs);
    const bad = this.steps.filter((step) => step.bad > 0);
    const sum = (steps: readonly Step[], what: 'cases' | 'bad'): number =>
      steps.reduce((total, step) => total + step[what], 0);
    const isCommon = sum(bad, 'bad') >= Math.max(BAD_MIN, sum(this.steps, 'cases') / BAD_OF);
    return isCommon && bad.length >= BAD_STEPS_MIN ? Math.max(...bad.map(({ worst }) => worst)) : 0;
  }

  private stepAt(nowMs: number): Step {
    const number = Math.floor(nowMs / STEP_MS);
    const [current] = this.steps;
    if (current?.number === number) return current;
    const begun: Step = { number, cases: 0, bad: 0, worst: 0 };
    this.steps = [begun, ...this.steps.filter((step) => step.number > number - STEPS)];
    return begun;
  }
}
