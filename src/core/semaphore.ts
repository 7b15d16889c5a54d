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
  /** The work that is next, unless it was cancelled. */
  private first: Waiter | undefined;

  constructor(private freePermits: number) {}

  /** Starts the work, immediately or when enough permits are released. It must not need more than there are. */
  acquire(work: Waiter): void {
    if (this.waiting.size > 0 || !this.isFreeFor(work)) this.waiting.add(work);
    else this.start(work);
  }

  release(permits = 1): void {
    this.freePermits += permits;
    for (let next = this.peek(); next !== undefined && this.isFreeFor(next); next = this.peek()) {
      this.waiting.delete(next);
      this.first = undefined;
      this.start(next);
    }
  }

  private peek(): Waiter | undefined {
    if (this.first !== undefined && this.waiting.has(this.first)) return this.first;
    // An iterator that has reached its end ignores later entries, and an idle one keeps cancelled work in memory.
    this.inOrder = this.waiting.size === 0 ? undefined : (this.inOrder ?? this.waiting.values());
    this.first = this.inOrder?.next().value;
    return this.first;
  }

  private isFreeFor({ permits = 1 }: Waiter): boolean {
    return permits <= this.freePermits;
  }

  private start(work: Waiter): void {
    this.freePermits -= work.permits ?? 1;
    work.start();
  }
}
