import type { Clock } from '../../platform/contracts/ports.ts';
import { PauseMeter } from '../../platform/scheduling/pause-meter.ts';

const STALLED_AFTER_MS = 1000;
/** A flush that takes this long is slow. A healthy disk needs about 5 ms. */
const SLOW_MS = 200;
/** The disk counts as slow after this many slow flushes in a row. Fewer may come from a burst of writes. */
const SLOW_IN_A_ROW = 3;
const PEAK_MS = 1000;
/** Flushes older than this are ignored, since the disk may have recovered. */
const FRESH_MS = 2500;

/**
 * How long the steps of the log wait for the disk. Pauses of the process do not count: the disk may have finished long
 * before the process could notice.
 */
export class FlushTimes {
  private readonly pauses: PauseMeter;
  /** When the current step began, on a clock that stands still during pauses. */
  private beganMs: number | undefined;
  private flushedMs = Number.NEGATIVE_INFINITY;
  private peakMs = 0;
  private peakAtMs = Number.NEGATIVE_INFINITY;
  private slowInARow = 0;
  private lastMs = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs' | 'after'>) {
    this.pauses = new PauseMeter(clock, () => this.beganMs !== undefined);
  }

  begin(): void {
    const nowMs = this.clock.monotonicMs();
    this.beganMs = nowMs - this.pauses.pausedMs(nowMs);
    this.pauses.start();
  }

  /** A step without a flush only writes to the page cache, and says nothing about the disk. */
  end(hasFlushed: boolean): void {
    const nowMs = this.clock.monotonicMs();
    const tookMs = this.currentMs(nowMs);
    this.beganMs = undefined;
    if (!hasFlushed) return;
    this.flushedMs = nowMs;
    this.lastMs = tookMs;
    this.slowInARow = tookMs >= SLOW_MS ? this.slowInARow + 1 : 0;
    if (tookMs < this.peakMs && nowMs - this.peakAtMs < PEAK_MS) return;
    this.peakMs = tookMs;
    this.peakAtMs = nowMs;
  }

  stop(): void {
    this.pauses.stop();
  }

  /** See `Store.stalled`. */
  get isStalled(): boolean {
    return this.beganMs !== undefined && this.currentMs(this.clock.monotonicMs()) > STALLED_AFTER_MS;
  }

  /** See `Store.slowWritesMs`. */
  get slowMs(): number {
    const isFresh = this.beganMs !== undefined || this.sinceFlushMs < FRESH_MS;
    return isFresh && this.slowInARow >= SLOW_IN_A_ROW ? this.lastMs : 0;
  }

  /** See `StoreStats.flushMs`. */
  get recentMs(): number {
    return Math.max(this.sinceFlushMs < FRESH_MS ? this.peakMs : 0, this.currentMs(this.clock.monotonicMs()));
  }

  get sinceFlushMs(): number {
    return this.clock.monotonicMs() - this.flushedMs;
  }

  private currentMs(nowMs: number): number {
    return this.beganMs === undefined ? 0 : Math.max(0, nowMs - this.pauses.pausedMs(nowMs) - this.beganMs);
  }
}
