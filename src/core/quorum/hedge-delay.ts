import { invariant } from '../invariant.ts';

/** A shorter delay would be below the resolution of timers, and a longer one would not help. */
export const HEDGE_MS_MIN = 1;
export const HEDGE_MS_MAX = 50;

const SAMPLES = 256;
/** The percentile is recomputed after this many replies, at less than 0.1 us for each. */
const SAMPLES_MIN = 64;
const QUANTILE = 0.95;

/**
 * How long a read waits before it queries one more replica: the 95th percentile of recent latencies. So one read in
 * twenty costs an extra message, and a slow replica hardly delays reads.
 *
 * 1. `HEDGE_MS_MIN <= delayMs <= HEDGE_MS_MAX`; the latter until {@link SAMPLES_MIN} replies were seen.
 * 2. Within these bounds, 95 % or more of the {@link SAMPLES} replies before its last change took at most `delayMs`.
 * 3. Replies that come after their read has ended count too. Otherwise the delay would be too short.
 *
 * All peers share one delay. A slow peer's own percentile would be as slow as the peer.
 *
 * Source: Dean and Barroso, "The Tail at Scale" (CACM 2013), hedged requests.
 */
export class HedgeDelay {
  private readonly samples = new Float64Array(SAMPLES);
  private count = 0;
  private delay = HEDGE_MS_MAX;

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
    const found = known[Math.ceil(known.length * QUANTILE) - 1] ?? HEDGE_MS_MAX;
    return Math.min(HEDGE_MS_MAX, Math.max(HEDGE_MS_MIN, found));
  }
}
