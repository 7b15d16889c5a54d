import type { PauseDetector } from '../../replication/membership/failure-detection/heartbeats.ts';

/** A client's socket. */
export interface Source {
  readonly bytesRead: number;
  /** Set if `bytesRead` counts decrypted bytes, which are fewer than those that Node reads. */
  readonly encrypted?: boolean;
}

export interface Reader {
  /** False while reading is paused, or while bytes that were read have not been processed. */
  readonly isReading: boolean;
}

/** A socket whose buffer may hold old input. */
interface Mark {
  /** How long that input may have waited. */
  readonly waitedMs: number;
  /** `bytesRead` when the wait ended. */
  readonly firstBytes: number;
  /** `bytesRead` at the last check; undefined before the first. */
  lastBytes: number | undefined;
}

/** Shorter waits are normal processing time. */
export const NEGLIGIBLE_WAIT_MS = 100;
/** The size of Node's reads. If fewer bytes came between two checks, the socket's buffer was empty. */
const READ_BYTES = 64 * 1024;
/** The same with TLS, which holds back an incomplete record of up to 16 KiB. */
const DECRYPTED_BYTES = 32 * 1024;
/** The maximum that systems buffer for one connection, at both ends together. */
const BUFFERED_BYTES_MAX = 16 * 1024 * 1024;
const POLL_MS = 20;
/** Waits for the first bytes of a connection, which show its protocol. */
const FIRST_READER: Reader = { isReading: true };
/** A client sends its request only after the handshake, so an empty buffer proves nothing until then. */
export const HANDSHAKE: Reader = { isReading: false };

/**
 * Estimates how long a request may have waited in its socket's buffer (rule no-late-writes): before its connection
 * reached this process, or while this process was paused. Such a request looks new, although its client may have timed
 * out. So everything that arrives on the connection counts as older by that wait, until its buffer has been found empty.
 */
export class SocketBacklog {
  private readonly readers = new Map<Source, Reader>();
  private readonly marks = new Map<Source, Mark>();
  private isPolling = false;

  constructor(private readonly pause: PauseDetector | undefined) {
    pause?.onEnd((beganMs, endedMs) => {
      for (const source of this.readers.keys()) this.addPause(source, endedMs - beganMs);
    });
  }

  /** The earliest time at which the client may have sent what is being read. Backpressure does not count. */
  sentMs(source: Source, nowMs: number): number {
    this.pause?.check(nowMs);
    return nowMs - (this.marks.get(source)?.waitedMs ?? 0);
  }

  /** Call it once for each connection, with the date that it got from the process that accepted it. */
  opened(source: Source, openedMs: number, nowMs: number): void {
    // A pause that has just ended is a part of the wait, and must not be added to it.
    this.pause?.check(nowMs);
    this.readers.set(source, FIRST_READER);
    if (nowMs - openedMs >= NEGLIGIBLE_WAIT_MS) this.mark(source, nowMs - openedMs);
  }

  /** Call it when another part of the server takes over a connection, which keeps its waiting time. */
  setReader(source: Source, reader: Reader): void {
    if (this.readers.has(source)) this.readers.set(source, reader);
  }

  /** Continues a connection on the socket that TLS has wrapped around it. */
  secured(plain: Source, secure: Source): void {
    const mark = this.marks.get(plain);
    this.closed(plain);
    this.readers.set(secure, FIRST_READER);
    if (mark !== undefined) this.mark(secure, mark.waitedMs);
  }

  closed(source: Source): void {
    this.readers.delete(source);
    this.marks.delete(source);
  }

  /** Waits add up only while nothing is read. Otherwise short pauses would make a busy connection older without end. */
  private addPause(source: Source, pausedMs: number): void {
    const { waitedMs = 0, firstBytes } = this.marks.get(source) ?? {};
    this.mark(source, source.bytesRead === firstBytes ? waitedMs + pausedMs : Math.max(waitedMs, pausedMs));
  }

  private mark(source: Source, waitedMs: number): void {
    this.marks.set(source, { waitedMs, firstBytes: source.bytesRead, lastBytes: undefined });
    if (!this.isPolling) setImmediate(this.poll);
    this.isPolling = true;
  }

  /** Runs as an immediate, so that sockets are read between any two checks. */
  private readonly poll = (): void => {
    let hasNewMarks = false;
    for (const [source, mark] of this.marks) {
      const { bytesRead, encrypted } = source;
      const isShort = bytesRead - (mark.lastBytes ?? -Infinity) < (encrypted ? DECRYPTED_BYTES : READ_BYTES);
      const isEmptied = isShort && this.readers.get(source)?.isReading;
      if (isEmptied || bytesRead - mark.firstBytes > BUFFERED_BYTES_MAX) this.marks.delete(source);
      hasNewMarks ||= mark.lastBytes === undefined;
      mark.lastBytes = bytesRead;
    }
    this.isPolling = this.marks.size > 0;
    if (hasNewMarks && this.isPolling) setImmediate(this.poll);
    else if (this.isPolling) setTimeout(() => setImmediate(this.poll), POLL_MS);
  };
}
