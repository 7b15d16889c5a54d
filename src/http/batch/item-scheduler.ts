import { Semaphore, type Work } from '../../serving/load-limits.ts';

/** About 10 ms of writes, and as many as share one message to another node. */
const ITEMS_PER_TICK = 256;

/**
 * Starts the items of all batches in order: a limited number concurrently, and only some in each event-loop tick.
 * Thousands in one tick would starve checkpoints and other requests, and live long enough to burden garbage collection.
 */
export class ItemScheduler {
  private readonly running: Semaphore;
  private readonly waiting: Work[] = [];
  private startedInTick = 0;

  constructor(
    concurrency: number,
    private readonly itemsPerTick = ITEMS_PER_TICK,
  ) {
    this.running = new Semaphore(concurrency);
  }

  /** Starts the item, immediately or later. It must call {@link release} when it ends. */
  schedule(item: Work): void {
    this.running.acquire({ start: () => this.startOrDefer(item) });
  }

  release(): void {
    this.running.release();
  }

  private startOrDefer(item: Work): void {
    if (this.startedInTick === this.itemsPerTick) return void this.waiting.push(item);
    if (this.startedInTick++ === 0) setImmediate(this.beginTick);
    item.start();
  }

  private readonly beginTick = (): void => {
    this.startedInTick = 0;
    for (const item of this.waiting.splice(0, this.itemsPerTick)) this.startOrDefer(item);
  };
}
