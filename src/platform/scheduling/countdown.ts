import type { Clock } from '../contracts/ports.ts';

/** For steps that share one timeout: returns a function for the remaining time, which is at least 1 ms. */
export function countdown(clock: Pick<Clock, 'monotonicMs'>, timeoutMs: number): () => number {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  return () => Math.max(1, deadlineMs - clock.monotonicMs());
}
