import type { Socket } from 'node:net';
import { FRAME_HEADER_BYTES, FrameQueue } from './frame.ts';

/**
 * Sends frames over one connection: all frames of one event-loop tick in one write.
 *
 * 1. It writes in `setImmediate`, after the tick has read every socket, so the replies to everything that came in share
 *    a system call. One write per frame costs several times as much, and a microtask comes too early for most frames.
 * 2. At most one write is in progress. While the peer does not read, frames are queued here, up to the limit in bytes.
 */
export class SocketWriter {
  private readonly queue = new FrameQueue();
  private inFlight: readonly Buffer[] = [];
  private inFlightBytes = 0;
  private scheduled = false;

  constructor(
    private readonly socket: Socket,
    private readonly queueBytesMax: number,
  ) {}

  /** Copies `message`. An empty queue accepts a message of any size, so that none is rejected for ever. */
  send(message: Uint8Array): 'sent' | 'full' {
    const queued = this.queue.bytes + this.inFlightBytes;
    if (queued > 0 && queued + FRAME_HEADER_BYTES + message.length > this.queueBytesMax) return 'full';
    this.queue.append(message);
    if (!this.scheduled && this.inFlightBytes === 0) {
      this.scheduled = true;
      setImmediate(this.flush);
    }
    return 'sent';
  }

  /** Passes everything to the operating system, then closes the socket. To abort earlier, destroy the socket. */
  end(): void {
    this.write();
    this.socket.end(() => this.socket.destroy());
  }

  private readonly flush = (): void => {
    this.scheduled = false;
    if (this.inFlightBytes === 0) this.write();
  };

  private readonly written = (error?: Error | null): void => {
    if (error) return;
    this.queue.recycle(this.inFlight);
    this.inFlight = [];
    this.inFlightBytes = 0;
    if (!this.scheduled) this.write();
  };

  private write(): void {
    if (this.queue.bytes === 0 || !this.socket.writable) return;
    this.inFlightBytes += this.queue.bytes;
    this.inFlight = this.queue.take();
    const last = this.inFlight.at(-1);
    if (this.inFlight.length > 1) this.socket.cork();
    for (const block of this.inFlight) this.socket.write(block, block === last ? this.written : undefined);
    this.socket.uncork();
  }
}
