import { invariant } from '../invariant.ts';

/** The delay is `factor` times a `quantile` of recent latencies, within bounds. */
export interface HedgePolicy {
  readonly quantile: number;
  readonly factor: number;
  readonly minMs: number;
  readonly maxMs: number;
}

/** A shorter delay would be below the resolution of timers, and a longer one would not help. */
export const HEDGE_MS_MIN = 1;
export const HEDGE_MS_MAX = 50;

/** One read in twenty costs an extra message, and a slow replica hardly delays reads. */
const READS: HedgePolicy = { quantile: 0.95, factor: 1, minMs: HEDGE_MS_MIN, maxMs: HEDGE_MS_MAX };
/** A hedged write may be stored twice, so it waits until its node is clearly slow. */
export const WRITES: HedgePolicy = { quantile: 0.5, factor: 3, minMs: 10, maxMs: 500 };

const SAMPLES = 256;
/** The percentile is recomputed after this many replies, at less than 0.1 us for each. */
const SAMPLES_MIN = 64;

/**
 * How long a request waits for a node before it turns to one more.
 *
 * 1. `minMs <= delayMs <= maxMs`. It is {@link HEDGE_MS_MAX} until {@link SAMPLES_MIN} replies were seen.
 * 2. Within these bounds, it follows the policy for the {@link SAMPLES} replies before its last change.
 * 3. Replies that come after their request has ended count too. Otherwise the delay would be too short.
 *
 * All peers share one delay. A slow peer's own percentile would be as slow as the peer.
 *
 * Source: Dean and Barroso, "The Tail at Scale" (CACM 2013), hedged requests.
 */
export class HedgeDelay {
  private readonly samples = new Float64Array(SAMPLES);
  private count = 0;
  private delay = HEDGE_MS_MAX;

  constructor(private readonly policy = READS) {}

  get delayMs(): number {
    return this.delay;
  }

  record(ms: number): void {
    invariant(ms >= 0, 'an answer comes after its question');
    this.samples[this.count % SAMPLES] = ms;
    this.count++;
    if (this.count % SAMPLES_MIN === 0) this.delay = this.quantile();
  }

  private quantile(): number {
    const known = this.samples.slice(0, Math.min(this.count, SAMPLES)).sort();
    const { quantile, factor, minMs, maxMs } = this.policy;
    const found = known[Math.ceil(known.length * quantile) - 1] ?? maxMs;
    return Math.min(maxMs, Math.max(minMs, factor * found));
  }
}
