import { StoreError } from '../contracts/errors.ts';
import type { PauseDetector } from '../membership/failure-detection/heartbeats.ts';

export interface Source {
  readonly bytesRead: number;
  /** False while reading is paused, or while bytes that were read have not been processed. */
  readonly isReading: boolean;
  /** Whether `bytesRead` counts decrypted bytes, which are fewer than those that Node reads. */
  readonly isEncrypted?: boolean;
}

interface Mark {
  /** `bytesRead` when the process resumed. */
  readonly firstBytes: number;
  /** `bytesRead` at the last check; minus infinity before the first. */
  lastBytes: number;
}

/** The size of Node's reads. If fewer bytes came between two checks, the socket's buffer was empty. */
const READ_BYTES = 64 * 1024;
/** The same with TLS, which holds back an incomplete record of up to 16 KiB. */
const DECRYPTED_BYTES = 32 * 1024;
/** The maximum that systems buffer for one connection, at both ends together. */
const BUFFERED_BYTES_MAX = 16 * 1024 * 1024;
/** The maximum number of connections that wait to be accepted: the `backlog` of Node's `server.listen`. */
const UNACCEPTED_MAX = 511;
/** Node accepts one connection per event-loop tick. After this many ticks without one, none was waiting. */
const QUIET_TICKS = 2;
const POLL_MS = 20;

/**
 * Estimates how long a request may have waited in its socket's buffer (rule no-late-writes). After a pause of this
 * process, requests that were sent meanwhile look new, although their clients may have timed out. So everything that
 * arrives on a connection counts as older by the length of the pause, until its buffer has been found empty.
 */
export class SocketBacklog {
  private readonly sources = new Set<Source>();
  private readonly marks = new Map<Source, Mark>();
  /** The length of the pause whose buffered requests are still being read. */
  private pausedMs = 0;
  private isPolling = false;
  /** The maximum number of connections that may have been opened during the pause and are not accepted yet. */
  private unaccepted = 0;
  private quietTicks = 0;

  constructor(private readonly pause: PauseDetector | undefined) {
    pause?.onEnd((beganMs, endedMs) => {
      // Requests of an earlier pause may still be buffered.
      this.pausedMs = Math.max(endedMs - beganMs, this.marks.size > 0 ? this.pausedMs : 0);
      for (const source of this.sources) this.mark(source);
      this.unaccepted = UNACCEPTED_MAX;
      this.quietTicks = 0;
      if (!this.isPolling) this.schedulePoll();
    });
  }

  /** The earliest time at which the client may have sent what is being read. Backpressure does not count. */
  sentMs(source: Source, nowMs: number): number {
    this.pause?.check(nowMs);
    return this.marks.has(source) ? nowMs - this.pausedMs : nowMs;
  }

  opened(source: Source): void {
    this.sources.add(source);
    if (this.unaccepted === 0) return;
    this.mark(source);
    this.unaccepted--;
    this.quietTicks = 0;
  }

  closed(source: Source): void {
    this.sources.delete(source);
    this.marks.delete(source);
  }

  private mark(source: Source): void {
    this.marks.set(source, { firstBytes: source.bytesRead, lastBytes: Number.NEGATIVE_INFINITY });
  }

  /** Schedules the next check, so that sockets are read between any two. */
  private schedulePoll(): void {
    this.isPolling = true;
    if (this.unaccepted > 0) setImmediate(() => this.poll());
    else setTimeout(() => setImmediate(() => this.poll()), POLL_MS);
  }

  private poll(): void {
    if (++this.quietTicks > QUIET_TICKS) this.unaccepted = 0;
    for (const [source, mark] of this.marks) {
      const { bytesRead, isReading, isEncrypted } = source;
      const isEmptied = isReading && bytesRead - mark.lastBytes < (isEncrypted ? DECRYPTED_BYTES : READ_BYTES);
      if (isEmptied || bytesRead - mark.firstBytes > BUFFERED_BYTES_MAX) this.marks.delete(source);
      mark.lastBytes = bytesRead;
    }
    if (this.unaccepted > 0 || this.marks.size > 0) this.schedulePoll();
    else this.isPolling = false;
  }
}

/**
 * The rest of a change's timeout after `waitedMs`. No change starts after its deadline (rule no-late-writes): the
 * client may have retried it elsewhere, and others may have written since. Errors: not-ready.
 */
export function timeLeft(timeoutMs: number, waitedMs: number): number {
  if (waitedMs < timeoutMs) return timeoutMs - waitedMs;
  const detail = 'the request may have timed out before it began; nothing was done';
  throw new StoreError('not-ready', detail, { outcome: 'not_applied' });
}
