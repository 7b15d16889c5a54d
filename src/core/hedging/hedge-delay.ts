import { invariant } from '../invariant.ts';

/** The delay is {@link FACTOR} times the median of recent latencies, within bounds. */
export interface HedgePolicy {
  readonly initialMs: number;
  readonly minMs: number;
  readonly maxMs: number;
}

/** A shorter delay would mistake a node's garbage collection for a fault, and a longer one would not help. */
export const HEDGE_MS_MIN = 5;
export const HEDGE_MS_MAX = 50;

/** A node that serves few reads keeps the initial delay for long, so that must be short enough to hide a bad node. */
export const READS: HedgePolicy = { initialMs: 20, minMs: HEDGE_MS_MIN, maxMs: HEDGE_MS_MAX };
/** A hedged write may be stored twice, so it waits longer than a read. */
export const WRITES: HedgePolicy = { initialMs: 20, minMs: 10, maxMs: 500 };
/** A proposer must turn to another acceptor before its request turns to another proposer, which would preempt it. */
export const PROMISES: HedgePolicy = { initialMs: HEDGE_MS_MIN, minMs: HEDGE_MS_MIN, maxMs: 500 };

/** A high percentile would hedge a fixed share of requests on a calm cluster, and would grow with a node's stutter. */
export const FACTOR = 3;
const SAMPLES = 256;
/** The median is recomputed after this many replies, at less than 0.1 us for each. */
const SAMPLES_MIN = 64;

/**
 * How long a request waits for a node before it turns to one more.
 *
 * 1. `minMs <= delayMs <= maxMs`. It is `initialMs` until {@link SAMPLES_MIN} replies were seen.
 * 2. Within these bounds, it follows the policy for the {@link SAMPLES} replies before its last change.
 * 3. Replies that come after their request has ended count too. Otherwise the delay would be too short.
 *
 * All peers share one delay. A slow peer's own median would be as slow as the peer.
 *
 * Source: Dean and Barroso, "The Tail at Scale" (CACM 2013), hedged requests.
 */
export class HedgeDelay {
  private readonly samples = new Float64Array(SAMPLES);
  private count = 0;
  private delay: number;

  constructor(private readonly policy = READS) {
    this.delay = policy.initialMs;
  }

  get delayMs(): number {
    return this.delay;
  }

  record(ms: number): void {
    invariant(ms >= 0, 'a reply comes after its request');
    this.samples[this.count % SAMPLES] = ms;
    this.count++;
    if (this.count % SAMPLES_MIN === 0) this.delay = this.fromSamples();
  }

  private fromSamples(): number {
    const known = this.samples.slice(0, Math.min(this.count, SAMPLES)).sort();
    const { minMs, maxMs } = this.policy;
    const median = known[known.length / 2 - 1] ?? maxMs;
    return Math.min(maxMs, Math.max(minMs, FACTOR * median));
  }
}
