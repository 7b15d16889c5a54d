import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Timer } from '../../../platform/contracts/ports.ts';
import { failureOf } from '../protocol/errors.ts';
import { Failure, NULL_ARRAY, type Reply } from '../protocol/reply.ts';

export interface Queue {
  changed(): void;
  leave(waiter: Waiter): void;
}

export interface WaiterOptions {
  readonly timeoutMs: number;
  readonly clock: Pick<Clock, 'after'>;
  /** Errors: StoreError if the client's permissions have been revoked. */
  readonly check: () => void;
  readonly onDone: () => void;
}

const hasItem = (reply: Reply): boolean => reply !== null && reply !== NULL_ARRAY && !(reply instanceof Failure);

/** A blocked client, which may wait for several keys. It gets one reply, from one of them. */
export class Waiter {
  readonly reply: Promise<Reply>;
  private queues: readonly Queue[] = [];
  /** What each key offered when the client arrived: the first with an item wins. Undefined once all are known. */
  private first: Map<Queue, Reply> | undefined = new Map();
  /** The first key that had an item. No other key may serve the client before it. */
  private chosen: Queue | undefined;
  private resolve: (reply: Reply) => void = () => {};
  private timer: Timer | undefined;
  /** An item is being taken for the client, which may fail. */
  private isServed = false;
  /** That item was there when the client arrived. If taking it fails, all keys must report again. */
  private isFirst = false;
  private isDone = false;
  /** The timeout has expired, and the client only waits for operations in flight. */
  private isTimedOut = false;
  private isGone = false;
  private onLeft: (() => void) | undefined;

  constructor(private readonly options: WaiterOptions) {
    this.reply = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  /** Whether it must also hear that a key has no item: to choose among its keys at first, or to end at its timeout. */
  get needsEmptyOffers(): boolean {
    return this.first !== undefined || this.chosen !== undefined || this.isTimedOut;
  }

  begin(queues: readonly Queue[]): void {
    const { clock, timeoutMs } = this.options;
    this.queues = queues;
    if (timeoutMs !== Number.POSITIVE_INFINITY) this.timer = clock.after(timeoutMs, () => this.onTimeout());
    for (const queue of queues) queue.changed();
  }

  /** Whether the client accepts the offer. If so, call {@link serve}, {@link release} or {@link end} next. */
  offer(queue: Queue, reply: Reply): boolean {
    if (this.isDone || this.isServed) return false;
    if (this.chosen !== undefined) return queue === this.chosen && this.offerChosen(reply);
    if (this.first === undefined) {
      if (hasItem(reply)) return this.accept();
      if (this.isTimedOut) this.end(NULL_ARRAY);
      return false;
    }
    this.first.set(queue, reply);
    if (this.first.size < this.queues.length) return false;
    const { first } = this;
    this.first = undefined;
    const found = this.queues.find((one) => hasItem(first.get(one) ?? null) || first.get(one) instanceof Failure);
    const given = found && first.get(found);
    if (given instanceof Failure) this.end(given);
    else if (found !== undefined) {
      this.chosen = found;
      if (found === queue) return this.offerChosen(reply);
      found.changed();
    } else if (this.isTimedOut) this.end(NULL_ARRAY);
    return false;
  }

  private offerChosen(reply: Reply): boolean {
    this.chosen = undefined;
    this.isFirst = true;
    if (hasItem(reply)) return this.accept();
    this.release();
    return false;
  }

  /** Returns false if the client has disconnected, so that the items can be put back. */
  serve(reply: Reply): boolean {
    if (this.isGone && this.onLeft !== undefined) this.abandon(this.onLeft);
    else this.end(reply);
    return !this.isGone;
  }

  /** Ends an attempt in which nothing could be taken for the client. */
  release(): void {
    this.isServed = false;
    if (this.isFirst) this.first = new Map();
    this.isFirst = false;
    if (this.onLeft !== undefined) return this.abandon(this.onLeft);
    if (this.isTimedOut) return this.end(NULL_ARRAY);
    for (const queue of this.queues) queue.changed();
  }

  /**
   * The client stays blocked through temporary errors, until its timeout. It also stays while an item of another key is
   * being taken for it, which would otherwise be lost.
   */
  onKeyFailed(failure: Failure): void {
    const isTransient = failure.code === 'TRYAGAIN' || failure.code === 'LOADING';
    if (!this.isServed && (isTransient ? this.isTimedOut : this.needsEmptyOffers)) this.end(failure);
  }

  /** Replies without having taken an item. */
  end(reply: Reply): void {
    if (this.isDone) return;
    this.leaveQueues();
    this.resolve(reply);
  }

  /** Stops waiting. Calls `onLeft` unless a reply is still in flight. `isGone`: the client has disconnected. */
  leave(isGone: boolean, onLeft: () => void): void {
    if (this.isDone) return;
    this.isGone ||= isGone;
    this.onLeft = onLeft;
    if (!this.isServed) this.abandon(onLeft);
  }

  private accept(): boolean {
    try {
      this.options.check();
      this.isServed = true;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.end(failureOf(error, false));
    }
    return this.isServed;
  }

  /** Handles the timeout. An operation in flight may still yield an item. */
  private onTimeout(): void {
    this.isTimedOut = true;
    if (!this.isServed && this.first === undefined) this.end(NULL_ARRAY);
  }

  private abandon(onLeft: () => void): void {
    this.leaveQueues();
    onLeft();
  }

  private leaveQueues(): void {
    if (this.isDone) return;
    this.isDone = true;
    this.timer?.cancel();
    for (const queue of this.queues) queue.leave(this);
    this.options.onDone();
  }
}
