import type { RequestSteps } from '../../admin/request-history.ts';
import { digits, ms, percent } from '../format.ts';

/** A single step is too short for a rate. */
const SPAN_S = 60;

/**
 * Summarizes the last minute. Quantiles of steps cannot be merged exactly. So p50 is the median of the steps' medians,
 * weighted by their requests, and the worst p99 is shown as the upper bound that it is.
 */
export function lastMinute({ count, errors, p50Ms, p99Ms }: RequestSteps, stepS: number): string {
  const steps = count
    .map((requests, i) => ({ requests, errors: errors[i] ?? 0, p50Ms: p50Ms[i] ?? 0, p99Ms: p99Ms[i] ?? 0 }))
    .slice(-Math.max(1, Math.round(SPAN_S / stepS)));
  const all = steps.reduce((sum, { requests }) => sum + requests, 0);
  const spanS = steps.length * stepS;
  if (spanS === 0) return 'not counted yet';
  const period = spanS < SPAN_S ? `last ${spanS} s` : 'last minute';
  if (all === 0) return `${period}: none`;
  const failed = steps.reduce((sum, { errors }) => sum + errors, 0);
  let passed = 0;
  const median = steps
    .toSorted((a, b) => a.p50Ms - b.p50Ms)
    .find(({ requests }) => {
      passed += requests;
      return passed >= all / 2;
    });
  return [
    `${period}: ${digits(all / spanS)}/s`,
    failed === 0 ? 'no errors' : `${percent(failed / all)} errors`,
    `p50 about ${ms(median?.p50Ms ?? 0)}`,
    `p99 up to ${ms(Math.max(...steps.map(({ p99Ms }) => p99Ms)))}`,
  ].join(', ');
}
