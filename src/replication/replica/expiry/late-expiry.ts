/**
 * Tells operators that new values expire late, because the hybrid clock is ahead of the agreed time. A `ttl` counts
 * from the hybrid clock, which stands still after the time was set back, until that has caught up.
 *
 * Why not count from the agreed time? The nodes follow a step at different moments. One that still has the old time
 * would drop a new value at once, or free a lock early.
 */

import { timestampMs } from '../../../core/causality/timestamp.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import type { HybridClock } from '../hybrid-clock.ts';

type ClockLead = Pick<HybridClock, 'last' | 'leadMs' | 'isAhead'>;

/** A smaller lead is ordinary: peers' timestamps and a leap second each add up to a second, and NTP's steps less. */
const LEAD_MS_MAX = 5000;

export const expiresLate = ({ leadMs }: ClockLead): boolean => leadMs > LEAD_MS_MAX;

/** Logs one warning for each step back of the time, and one line once the time has caught up. */
export class LateExpiryLog {
  /** The smallest lead since the last warning. Undefined while no warning holds. */
  private leastLeadMs: number | undefined;

  constructor(
    private readonly hlc: ClockLead,
    private readonly logger: Logger,
  ) {}

  poll(): void {
    const { hlc, logger, leastLeadMs } = this;
    const { leadMs } = hlc;
    if (leadMs > (leastLeadMs ?? 0) + LEAD_MS_MAX) {
      this.leastLeadMs = leadMs;
      const fields = { lateMs: leadMs, untilMs: timestampMs(hlc.last) };
      logger.warn(fields, 'the time was set back: new values and locks expire late, until it has caught up');
    } else if (leastLeadMs !== undefined) {
      this.leastLeadMs = hlc.isAhead ? Math.min(leastLeadMs, leadMs) : undefined;
      if (this.leastLeadMs === undefined) logger.info({}, 'new values and locks expire on time again');
    }
  }
}
