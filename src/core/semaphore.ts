export interface Work {
  /** Called with a permit, which the work must {@link Semaphore.release} when it ends. */
  start(): void;
}

/** Limits how much work runs concurrently. The rest waits in FIFO order. */
export class Semaphore<Waiter extends Work = Work> {
  /** Work that is deleted from this set is cancelled. */
  readonly waiting = new Set<Waiter>();
  /** One iterator for all releases, because a new one would first have to skip all deleted entries. */
  private inOrder: Iterator<Waiter, undefined> | undefined;

  constructor(private freePermits: number) {}

  /** Starts the work, immediately or when a permit is released. */
  acquire(work: Waiter): void {
    if (this.freePermits === 0) this.waiting.add(work);
    else {
      this.freePermits--;
      work.start();
    }
  }

  release(): void {
    // An iterator that has reached its end ignores later entries, and an idle one keeps cancelled work in memory.
    this.inOrder = this.waiting.size === 0 ? undefined : (this.inOrder ?? this.waiting.values());
    const next = this.inOrder?.next().value;
    if (next === undefined) this.freePermits++;
    else {
      this.waiting.delete(next);
      next.start();
    }
  }
}
