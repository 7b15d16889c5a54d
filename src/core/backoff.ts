export interface Backoff {
  readonly firstMs: number;
  readonly maxMs?: number;
  /** A lower bound that overrides `maxMs`, such as a `Retry-After`. */
  readonly minMs?: number;
}

export interface JitteredBackoff extends Backoff {
  /** The range of a random factor, applied after the limits. */
  readonly jitter: readonly [from: number, to: number];
}

/** Exponential backoff. */
export function backoffMs({ firstMs, maxMs = Infinity, minMs = 0 }: Backoff, doublings: number): number {
  return Math.max(minMs, Math.min(maxMs, firstMs * 2 ** doublings));
}

/** With jitter, so that callers that failed together do not retry together. `random` is in [0, 1). */
export function jitteredBackoffMs(backoff: JitteredBackoff, doublings: number, random: number): number {
  const [from, to] = backoff.jitter;
  return backoffMs(backoff, doublings) * (from + (to - from) * random);
}
