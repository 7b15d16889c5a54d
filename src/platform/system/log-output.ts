import { constants, fstatSync, openSync, write, writeSync } from 'node:fs';

const STDERR = 2;
const NEWLINE = 0x0a;
/** The size of the buffer for a reader that is slower than the log. Lines that exceed it are dropped. */
const WAITING_BYTES_MAX = 4 * 1024 * 1024;
const RETRY_MS = 100;
/** A longer write is blocked by its reader. The rest is then dropped at exit, since it would block too. */
const STUCK_MS = 500;

/**
 * A non-blocking log output to stderr, which never delays the node even if nobody reads it: at most one write is in
 * flight, on another thread. Lines for which the buffer or the disk has no space are dropped and counted. Lines still
 * in the buffer at exit are written then, if that does not block.
 */
export class LogOutput {
  lost = 0;
  private waiting: string[] = [];
  private waitingBytes = 0;
  private writingSinceMs: number | undefined;

  constructor(private readonly file = ownStderr()) {
    process.on('exit', () => this.writeRest());
  }

  write(line: string): void {
    if (this.waitingBytes + line.length > WAITING_BYTES_MAX) {
      this.lost++;
      return;
    }
    this.waiting.push(line);
    this.waitingBytes += line.length;
    if (this.writingSinceMs !== undefined) return;
    this.writingSinceMs = performance.now();
    // Writes the lines of one event-loop tick together, and in order even if the process exits in it.
    setImmediate(() => this.writeNext());
  }

  private writeNext(): void {
    const lines = this.waiting;
    this.waiting = [];
    this.waitingBytes = 0;
    this.writingSinceMs = lines.length === 0 ? undefined : performance.now();
    if (lines.length > 0) this.writeAll(Buffer.from(lines.join('')));
  }

  private writeAll(bytes: Buffer): void {
    write(this.file, bytes, 0, bytes.length, null, (error, written) => {
      if (error?.code === 'EAGAIN') setTimeout(() => this.writeAll(bytes), RETRY_MS).unref();
      else if (error === null && written < bytes.length) this.writeAll(bytes.subarray(written));
      else {
        if (error !== null) this.lost += bytes.filter((byte) => byte === NEWLINE).length;
        this.writeNext();
      }
    });
  }

  private writeRest(): void {
    if (this.writingSinceMs !== undefined && performance.now() - this.writingSinceMs > STUCK_MS) return;
    writeNow(this.waiting.join(''), this.file);
  }
}

/** Writes synchronously, but without waiting for a reader where the system allows it. The rest is dropped. */
export function writeNow(text: string, file = ownStderr()): void {
  const bytes = Buffer.from(text);
  try {
    for (let done = 0; done < bytes.length; ) done += writeSync(file, bytes, done);
  } catch {
    // The reader is gone, or the log's disk is full.
  }
}

let own: number | undefined;

/** Reopens a pipe as non-blocking, so that a write to a full one fails. Other processes are not affected. */
function ownStderr(): number {
  own ??= reopened();
  return own;
}

function reopened(): number {
  try {
    if (fstatSync(STDERR).isFIFO()) return openSync('/proc/self/fd/2', constants.O_WRONLY | constants.O_NONBLOCK);
  } catch {
    // The reader is gone, or this system has no such file.
  }
  return STDERR;
}
