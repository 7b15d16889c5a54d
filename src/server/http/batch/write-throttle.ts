import type { Clock } from '../../../platform/contracts/ports.ts';
import { BULK_WAIT_MS_MAX } from '../../serving/admission/work-kinds.ts';

/** The longest time for which one reading of the rate holds: the end of a checkpoint lifts the limit at once. */
const INTERVAL_MS_MAX = 100;

export interface ThrottleWait {
  readonly waitMsMax?: number | undefined;
  /** Tells whether the request has ended while it waits. It then leaves the queue, which would otherwise grow. */
  readonly isAbandoned?: () => boolean;
}

interface Waiting {
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly isAbandoned: ThrottleWait['isAbandoned'];
  resolve(mayStart: boolean): void;
}

/**
 * Backpressure for batches, before the disk is so far behind that all writes are rejected. They queue behind each
 * other, so that together they keep to the store's rate, and none starts while that is 0. Single writes never wait.
 */
export class WriteThrottle {
  private waiting: Waiting[] = [];
  private nextMs = Number.NEGATIVE_INFINITY;
  private isDraining = false;

  constructor(
    private readonly clock: Clock,
    /** In bytes per second. */
    private readonly rate: () => number = () => Number.POSITIVE_INFINITY,
  ) {}

  /** Undefined if the batch may start now. Otherwise resolves to true when it may, or to false after `waitMsMax`. */
  take(bytes: number, { waitMsMax = BULK_WAIT_MS_MAX, isAbandoned }: ThrottleWait = {}): Promise<boolean> | undefined {
    const nowMs = this.clock.monotonicMs();
    if (this.waiting.length === 0) {
      if (this.tryTake(bytes, nowMs)) return undefined;
      this.pollLater(nowMs);
    }
    return new Promise((resolve) => this.waiting.push({ bytes, deadlineMs: nowMs + waitMsMax, isAbandoned, resolve }));
  }

  /** From now on no batch waits for longer than the next poll: the node is about to stop, and must respond first. */
  drain(): void {
    this.isDraining = true;
  }

  private tryTake(bytes: number, nowMs: number): boolean {
    if (nowMs < this.nextMs) return false;
    const rate = this.rate();
    this.nextMs = nowMs + Math.min(INTERVAL_MS_MAX, (1000 * bytes) / rate);
    return rate > 0;
  }

  private pollLater(nowMs: number): void {
    this.clock.after(this.nextMs - nowMs, () => this.poll());
  }

  private poll(): void {
    const nowMs = this.clock.monotonicMs();
    const left: Waiting[] = [];
    for (const batch of this.waiting) {
      if (this.isDraining || nowMs > batch.deadlineMs || batch.isAbandoned?.()) batch.resolve(false);
      else if (this.tryTake(batch.bytes, nowMs)) batch.resolve(true);
      else left.push(batch);
    }
    this.waiting = left;
    if (left.length > 0) this.pollLater(nowMs);
  }
}
