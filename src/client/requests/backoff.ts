export interface Backoff {
  readonly firstMs: number;
  readonly maxMs?: number;
  /** A lower bound that overrides `maxMs`, such as a `Retry-After`. */
  readonly minMs?: number;
  /** The range of a random factor, applied last, so that clients that failed together do not retry together. */
  readonly jitter?: readonly [from: number, to: number];
}

/** Exponential backoff with jitter. */
export function backoffMs({ firstMs, maxMs = Infinity, minMs = 0, jitter = [1, 1] }: Backoff, doublings = 0): number {
  const [from, to] = jitter;
  return Math.max(minMs, Math.min(maxMs, firstMs * 2 ** doublings)) * (from + (to - from) * Math.random());
}
