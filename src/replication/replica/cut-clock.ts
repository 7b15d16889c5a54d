import { NO_TIMESTAMP, type Timestamp, timestampAfter, timestampMs } from '../../core/causality/timestamp.ts';
import type { Clock } from '../../platform/contracts/ports.ts';

/**
 * Stamps the changes that a node records for backups. A change never has an earlier timestamp than one that has caused
 * it through messages between nodes. So all changes up to one timestamp, a *cut*, have no effect without its cause (rule
 * backups-are-cuts).
 *
 * It is the hybrid clock, with two differences:
 *
 * 1. It follows every timestamp that it receives. The hybrid clock ignores one that is far ahead, and so loses the order
 *    of all that passes through a node with a wrong clock. That is safe here, because no write gets these timestamps.
 * 2. It runs on when it is ahead of the time. The hybrid clock then almost stands still, and a cut would reach far.
 *
 * Messages carry its lead over the hybrid clock. There is none unless a node records, or has a wrong clock.
 */
export class CutClock {
  private highest = NO_TIMESTAMP;
  /** From the monotonic clock to this one. It only grows. */
  private offsetMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly hlc: { readonly last: Timestamp },
    private readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>,
  ) {}

  get last(): Timestamp {
    return Math.max(this.highest, this.hlc.last) as Timestamp;
  }

  observe(timestamp: Timestamp): void {
    if (timestamp > this.highest) this.highest = timestamp;
  }

  /** Of two results, the later one is ahead by at least the time between them, less 2 ms. */
  next(): Timestamp {
    const { clock, last } = this;
    const nowMs = clock.monotonicMs();
    this.offsetMs = Math.max(this.offsetMs, timestampMs(last) - nowMs, clock.wallMs() - nowMs);
    this.highest = timestampAfter(last, nowMs + this.offsetMs);
    return this.highest;
  }
}
