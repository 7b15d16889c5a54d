export interface Work {
  /** How many it takes. Default: 1. */
  readonly permits?: number | undefined;
  /** Called with its permits, which the work must {@link Semaphore.release} when it ends. */
  start(): void;
}

/** Limits how much work runs concurrently. The rest waits in FIFO order. */
export class Semaphore<Waiter extends Work = Work> {
  /** Work that is deleted from this set is cancelled. */
  readonly waiting = new Set<Waiter>();
  /** One iterator for all releases, because a new one would first have to skip all deleted entries. */
  private inOrder: Iterator<Waiter, undefined> | undefined;

  constructor(private freePermits: number) {}

  /** Starts the work, immediately or when a permit is free. It may need more than is free, so that none is too large. */
  acquire(work: Waiter): void {
    if (this.freePermits <= 0 || this.waiting.size > 0) this.waiting.add(work);
    else this.start(work);
  }

  release(permits = 1): void {
    this.freePermits += permits;
    while (this.freePermits > 0) {
      // An iterator that has reached its end ignores later entries, and an idle one keeps cancelled work in memory.
      this.inOrder = this.waiting.size === 0 ? undefined : (this.inOrder ?? this.waiting.values());
      const next = this.inOrder?.next().value;
      if (next === undefined) return;
      this.waiting.delete(next);
      this.start(next);
    }
  }

  private start(work: Waiter): void {
    this.freePermits -= work.permits ?? 1;
    work.start();
  }
}
