/**
 * Admission control and backpressure, so that a node finishes the work that it has accepted:
 *
 * - {@link ConcurrencyLimit}: an adaptive limit of concurrent data requests. Others are queued briefly, then rejected.
 * - {@link Semaphore}: for items of batches, and snapshots of change feeds. They are queued, and never rejected.
 * - {@link BodyBudget}: a memory budget for the bodies of requests and responses.
 *
 * `HttpContext#admit` enforces `limits.requests`, and changes-route.ts has a limit for change feeds.
 */

import { StoreError } from '../contracts/errors.ts';
import type { Clock } from '../contracts/ports.ts';
import type { Semaphore } from '../core/semaphore.ts';

/** The interval of checking the delay of the event loop, and the queue. */
const POLL_MS = 10;
/** A request waits for the event loop about five times, so its latency is a few times this delay. */
const LATE_MS = 25;
/** A longer interval between two checks does not count in full: the process was paused. */
const WORK_MS_MAX = 100;
/** How long a request may be queued: half of the usual timeout of clients. */
const QUEUE_TIMEOUT_MS = 1000;
/** The same, once requests have been rejected after {@link QUEUE_TIMEOUT_MS}. */
const SHORT_QUEUE_TIMEOUT_MS = 20;
/** The event loop counts as steady this long after the last late check but one. */
const STEADY_MS = 500;
/** Enough to keep a processor busy, and never to reject a few dozen clients that send one request at a time. */
const LIMIT_MIN = 32;
const SHRINK = 0.8;
/** Growth after a punctual check soon after late ones: the limit grows only if under one check in 20 is late. */
const GROWTH = 1.01;

interface Waiting {
  /** In working time, which excludes pauses of the process. */
  readonly sinceMs: number;
  begin(): void;
  reject(error: StoreError): void;
}

/**
 * An adaptive limit of concurrent data requests: without one, an overloaded node finishes little before its deadline
 * (Little's law). It follows the delay of the event loop, which neither a slow disk nor another node causes, like TCP
 * congestion control: a multiplicative decrease, then slow growth, and doubling once the loop is steady.
 */
export class ConcurrencyLimit {
  rejected = 0;
  /** The current limit, which may be a fraction. */
  private window: number;
  private readonly waiting: Waiting[] = [];
  private isPolling = false;
  private hasNewRequests = false;
  private polledMs = 0;
  /** The working time so far, without pauses of the process. */
  private workedMs = 0;
  private lateMs = Number.NEGATIVE_INFINITY;
  /** The last late check but one, since a single one may be a mere pause. */
  private lateBeforeMs = Number.NEGATIVE_INFINITY;
  /** Whether a request has been rejected after waiting, and no check has found the queue empty since. */
  private isOverloaded = false;

  /** `inFlight`: the number of requests being served or queued, including the one to be admitted. */
  constructor(
    private readonly clock: Clock,
    private readonly max: number,
    private readonly inFlight: () => number,
  ) {
    this.window = Math.min(LIMIT_MIN, max);
  }

  /** Above this number of requests, some are rejected. */
  get limit(): number {
    return this.isOverloaded ? Math.floor(this.window) : this.max;
  }

  /** Undefined if the request may start immediately; otherwise resolves when it may. Rejects with `overloaded`. */
  admit(): Promise<void> | undefined {
    this.hasNewRequests = true;
    if (!this.isPolling) this.schedulePoll();
    if (this.inFlight() - this.waiting.length <= this.window) return undefined;
    return new Promise((begin, reject) => this.waiting.push({ sinceMs: this.workedMs, begin, reject }));
  }

  /** Call it when a request has ended. */
  admitWaiting(): void {
    while (this.waiting.length > 0 && this.inFlight() - this.waiting.length < Math.floor(this.window)) {
      this.waiting.shift()?.begin();
    }
  }

  private schedulePoll(): void {
    this.isPolling = true;
    this.hasNewRequests = false;
    this.polledMs = this.clock.monotonicMs();
    this.clock.after(POLL_MS, () => this.poll());
  }

  private poll(): void {
    const tookMs = this.clock.monotonicMs() - this.polledMs;
    this.workedMs += Math.min(tookMs, WORK_MS_MAX);
    this.adapt(tookMs > POLL_MS + LATE_MS);
    this.admitWaiting();
    if (this.waiting.length === 0) this.isOverloaded = false;
    else this.rejectOverdue();
    if (this.hasNewRequests || this.waiting.length > 0 || this.isOverloaded) this.schedulePoll();
    else this.isPolling = false;
  }

  private adapt(isLate: boolean): void {
    if (isLate) {
      [this.lateBeforeMs, this.lateMs] = [this.lateMs, this.workedMs];
      return this.set(this.window * SHRINK);
    }
    const isSteady = this.workedMs - this.lateBeforeMs > STEADY_MS;
    if (this.waiting.length > 0) this.set(this.window * (isSteady ? 2 : GROWTH));
    // An unused limit decays, so that it does not admit a burst later.
    else this.set(Math.max(this.window / GROWTH, this.inFlight()));
  }

  private rejectOverdue(): void {
    const timeoutMs = this.isOverloaded ? SHORT_QUEUE_TIMEOUT_MS : QUEUE_TIMEOUT_MS;
    const found = this.waiting.findIndex(({ sinceMs }) => this.workedMs - sinceMs < timeoutMs);
    for (const { reject } of this.waiting.splice(0, found < 0 ? this.waiting.length : found)) {
      this.rejected++;
      reject(OVERLOADED);
      this.isOverloaded = true;
    }
  }

  private set(window: number): void {
    this.window = Math.min(this.max, Math.max(LIMIT_MIN, window));
  }
}

/** Made once: its stack would take a fifth of the time of a rejection, and rejections must be cheap. */
const OVERLOADED = new StoreError('overloaded', 'this node is overloaded: it cannot serve more requests in time');

/** A permit that is held for longer is released, so that others can start. */
const PERMIT_MS_MAX = 500;

/** Acquires a permit, and resolves with the function that releases it. */
export async function acquirePermit(semaphore: Semaphore, clock: Clock): Promise<() => void> {
  await new Promise<void>((start) => semaphore.acquire({ start }));
  let isDone = false;
  const release = (): void => {
    timer.cancel();
    if (!isDone) semaphore.release();
    isDone = true;
  };
  const timer = clock.after(PERMIT_MS_MAX, release);
  return release;
}

export interface Holder {
  heldBytes: number;
}

/** Bodies up to this size may use a reserved share of the budget, so that slow readers do not block most writes. */
export const SMALL_BYTES = 64 * 1024;
const LARGE_SHARE = 15 / 16;

/**
 * A memory budget for request bodies, until they have a response, and for responses, until they are read. A single body
 * may exceed it while nothing else is held, so that a key's siblings remain readable. When it is exhausted, responses
 * to stalled clients are aborted first, and only then is the new body rejected.
 */
export class BodyBudget {
  rejected = 0;
  /** Aborts the response that has been stalled for longest. False if all clients are reading. */
  evictSlowest: () => boolean = () => false;
  private bodyBytes = 0;

  constructor(private readonly bytesMax: number) {}

  get heldBytes(): number {
    return this.bodyBytes;
  }

  /** `share`: the part of the budget that may be used, this body included. Errors: `overloaded`. */
  take(holder: Holder, bytes: number, share = bytes > SMALL_BYTES ? LARGE_SHARE : 1): void {
    while (this.bodyBytes > 0 && this.bodyBytes + bytes > share * this.bytesMax) {
      if (this.evictSlowest()) continue;
      this.rejected++;
      throw new StoreError(
        'overloaded',
        'too many bytes of requests, and of answers that are not read, are being held',
      );
    }
    this.bodyBytes += bytes;
    holder.heldBytes += bytes;
  }

  /** Sets the bytes held for the request whatever the budget is, because its response has already been started. */
  hold(holder: Holder, bytes: number): void {
    this.bodyBytes += bytes - holder.heldBytes;
    holder.heldBytes = bytes;
  }

  release(holder: Holder): void {
    this.hold(holder, 0);
  }

  /** Evicts clients until the bytes that could not be rejected fit into the budget. */
  enforceLimit(): void {
    while (this.bodyBytes > this.bytesMax && this.evictSlowest());
  }
}
