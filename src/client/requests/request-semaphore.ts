const REQUESTS_MAX = 64;

export interface Waiter {
  /** It has a permit now, and must {@link RequestSemaphore.release} it. */
  start(): void;
}

/** Semaphore for the requests to a node. The others wait in FIFO order. */
export class RequestSemaphore<Request extends Waiter> {
  private free = REQUESTS_MAX;
  readonly waiting = new Set<Request>();
  /** A persistent iterator: a new one for each release would first skip all deleted entries. */
  private inOrder = this.waiting.values();

  acquire(request: Request): void {
    if (this.free === 0) this.waiting.add(request);
    else {
      this.free--;
      request.start();
    }
  }

  release(): void {
    let next = this.inOrder.next();
    if (next.done) {
      this.inOrder = this.waiting.values();
      next = this.inOrder.next();
    }
    if (next.done) this.free++;
    else {
      this.waiting.delete(next.value);
      next.value.start();
    }
  }
}
