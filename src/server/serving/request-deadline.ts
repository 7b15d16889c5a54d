import { StoreError } from '../../platform/contracts/errors.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { NEGLIGIBLE_WAIT_MS } from './socket-backlog.ts';

interface Client {
  /** How much of the time since `fromMs` the client is known to have waited for its response. */
  clientWaitedMs(fromMs: number): number;
}

/**
 * Says how much of its timeout a request has left (rule no-late-writes).
 *
 * 1. The timeout of a change counts from the earliest time at which its client may have sent it.
 * 2. The default timeout of a batch or large value is extended by its wait for admission, but only while the client is
 *    known to be waiting. A timeout that the client has sent is never extended.
 * 3. A late read does no harm: over HTTP, only its wait for admission counts, and only against the client's timeout.
 */
export class RequestDeadline {
  private readonly headSentMs: number;
  private queuedSinceMs = 0;
  /** The sum of its finished waits for admission. */
  private queuedMs = 0;
  private extensionMs = 0;

  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    /** The earliest time at which the client may have sent the latest part of the request. */
    private sentMs: number,
    /** When this process read the first part. */
    readonly readMs: number,
  ) {
    this.headSentMs = sentMs;
  }

  /** Call it for each further part of a body: the time of an upload does not count. */
  notePart(sentMs: number): void {
    this.sentMs = sentMs;
  }

  /** How long the request may have waited in its socket. */
  get inSocketMs(): number {
    return unlessNegligible(this.readMs - this.headSentMs);
  }

  /** How long the request may have waited so far, in its socket or here. */
  waitedMs(): number {
    return this.elapsedMs(this.sentMs);
  }

  /** Call it last, just before the change begins. `timeoutMs`: the client's, if it has sent one. Errors: not-ready. */
  leftForChange(timeoutMs: number | undefined, defaultMs: number): number {
    return timeLeft(timeoutMs ?? defaultMs + this.extensionMs, this.waitedMs());
  }

  leftForRead(timeoutMs: number | undefined, defaultMs: number): number {
    return timeoutMs === undefined ? defaultMs : Math.max(1, timeoutMs - this.queuedMs);
  }

  /** For a Redis command, whose wait behind earlier commands does not count. May be negative. */
  leftForCommand(timeoutMs: number): number {
    return timeoutMs - this.inSocketMs;
  }

  /** What an item of a batch has lost of its timeout before it is queued. */
  spentByItem(isChange: boolean, timeoutMs: number | undefined): number {
    if (isChange) return this.waitedMs();
    return timeoutMs === undefined ? 0 : this.queuedMs;
  }

  /** A retry's `Idempotency-Age` by now. With a lower one, its receipt could be missed (rule apply-write-once). */
  ageNow(sentAgeMs: number | undefined): number | undefined {
    return sentAgeMs && sentAgeMs + this.elapsedMs(this.headSentMs);
  }

  /**
   * Begins a wait for admission. Returns the wait so far, and the rest of `timeoutMs`. `isExtended`: whether the wait
   * extends the default timeout, as it does for a batch or a large value.
   */
  enterQueue(timeoutMs: number | undefined, isExtended: boolean): { unseenMs: number; leftMs: number | undefined } {
    this.queuedSinceMs = this.clock.monotonicMs();
    const unseenMs = this.waitedMs();
    return { unseenMs, leftMs: timeoutMs && timeoutMs - Math.max(this.queuedMs, isExtended ? unseenMs : 0) };
  }

  leaveQueue(client: Client, isExtended: boolean): void {
    this.queuedMs += Math.floor(this.clock.monotonicMs() - this.queuedSinceMs);
    if (isExtended) this.extensionMs = this.extensionSince(this.queuedSinceMs, client);
  }

  /** What a wait adds to the default timeout: nothing if the client may have given up meanwhile. */
  extensionSince(fromMs: number, client: Client): number {
    return this.waitedMs() === 0 ? 0 : Math.floor(client.clientWaitedMs(fromMs));
  }

  private elapsedMs(sinceMs: number): number {
    return unlessNegligible(Math.floor(this.clock.monotonicMs() - sinceMs));
  }
}

const unlessNegligible = (waitedMs: number): number => (waitedMs < NEGLIGIBLE_WAIT_MS ? 0 : waitedMs);

/**
 * The rest of a change's timeout after `waitedMs`. No change starts after its deadline (rule no-late-writes): the
 * client may have retried it elsewhere, and others may have written since. Errors: not-ready.
 */
export function timeLeft(timeoutMs: number, waitedMs: number): number {
  if (waitedMs < timeoutMs) return timeoutMs - waitedMs;
  const detail = 'the request may have timed out before it began; nothing was done';
  throw new StoreError('not-ready', detail, { outcome: 'not_applied' });
}
