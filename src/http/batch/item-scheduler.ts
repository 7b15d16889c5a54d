import type { Clock, Timer } from '../../contracts/ports.ts';
import { Semaphore, type Work } from '../../core/semaphore.ts';

/** About 10 ms of writes, and as many as share one message to another node. */
const ITEMS_PER_TICK = 256;
/** After a tick this long, the node counts as short of processor time ... */
const SLOW_TICK_MS = 50;
/** ... for this long. */
const BUSY_MS = 1000;

/**
 * Starts the items of all batches in order: a limited number concurrently, and only some in each event-loop tick.
 * Thousands in one tick would starve checkpoints and other requests, and live long enough to burden garbage collection.
 *
 * A busy node, such as one whose code is not compiled yet, runs only one tick's items at a time: more would time out
 * together. Their latency is not the signal, or items that wait for a slow node would hold up all other batches.
 */
export class ItemScheduler {
  private readonly permits: Semaphore;
  /** Items that have a permit. */
  private readonly waiting: Work[] = [];
  private running = 0;
  private startedInTick = 0;
  /** Set while the node is busy. */
  private busyTimer: Timer | undefined;

  constructor(
    private readonly clock: Clock,
    concurrency: number,
    private readonly itemsPerTick = ITEMS_PER_TICK,
  ) {
    this.permits = new Semaphore(concurrency);
  }

  /** Starts the item, immediately or later. It must call {@link release} when it ends. */
  schedule(item: Work): void {
    this.permits.acquire({ start: () => this.waiting.push(item) });
    this.startWaiting();
  }

  release(): void {
    this.running--;
    this.permits.release();
    this.startWaiting();
  }

  private get mayStart(): boolean {
    return this.startedInTick < this.itemsPerTick && (this.busyTimer === undefined || this.running < this.itemsPerTick);
  }

  private startWaiting(): void {
    while (this.waiting.length > 0 && this.mayStart) {
      if (this.startedInTick++ === 0) setImmediate(this.endTick, this.clock.monotonicMs());
      this.running++;
      this.waiting.shift()?.start();
    }
  }

  private readonly endTick = (beganMs: number): void => {
    if (this.clock.monotonicMs() - beganMs > SLOW_TICK_MS) {
      this.busyTimer?.cancel();
      this.busyTimer = this.clock.after(BUSY_MS, this.endBusy);
    }
    this.startedInTick = 0;
    this.startWaiting();
  };

  private readonly endBusy = (): void => {
    this.busyTimer = undefined;
    this.startWaiting();
  };
}
