import { printable } from './table.ts';
import { duration } from './units.ts';

export interface LiveOutput {
  readonly isTTY?: boolean;
  readonly columns?: number;
  write(text: string): unknown;
}

const REPORT_INTERVAL_S = 10;
const CLEAR_LINE = '\r\x1b[K';
let step = '';

/**
 * Says how long the run will take, and corrects that whenever the estimate has passed. A pipe also gets the current
 * step at intervals, until the process ends.
 */
export function announce(seconds: number, advice = '', output: LiveOutput = process.stderr): void {
  const unitS = seconds > 90 ? 60 : 10;
  const rounded = (valueS: number): number => unitS * Math.max(1, Math.round(valueS / unitS));
  const firstS = rounded(seconds);
  let totalS = firstS;
  output.write(`This takes about ${duration(totalS)}, depending on the machine.${advice && ` ${advice}`}\n`);
  const startMs = performance.now();
  const report = (): void => {
    const elapsedS = (performance.now() - startMs) / 1000;
    if (Math.round(elapsedS) > totalS) {
      // The remaining work is unknown. Doubling the delay keeps a small one small, and the corrections few.
      totalS = Math.max(totalS + Math.max(unitS, totalS - firstS), rounded(elapsedS + unitS));
      const correction = `This takes about ${duration(totalS)} in all, longer than first estimated.\n`;
      output.write(output.isTTY ? CLEAR_LINE + correction : correction);
      liveLine(step, output);
    }
    if (!output.isTTY && step !== '') output.write(`[${duration(elapsedS)} of about ${duration(totalS)}] ${step}\n`);
  };
  setInterval(report, 1000 * REPORT_INTERVAL_S).unref();
}

/** Sets the current step, which a terminal shows in one line that is written over. */
export function liveLine(text: string, output: LiveOutput = process.stderr): void {
  step = printable(text);
  // A line that wraps could not be written over.
  if (output.isTTY) output.write(CLEAR_LINE + step.slice(0, (output.columns ?? 80) - 1));
}
