import type { Socket } from 'node:net';
import { STALL_SHARE } from '../../serving/body-budget.ts';
import { type HttpLimits, PROGRESS_BYTES } from '../http-limits.ts';

/** What a connection waits for: this node if it is `handling`, otherwise its client. */
export type Phase = 'next request' | 'head' | 'body' | 'handling' | 'sending' | 'end';

/**
 * How much longer a response may stall than an upload. Operating systems accept data in bursts: if a local client reads
 * 100 KB/s, 15 s pass until they accept the next 1.4 MB.
 */
const SENDING_FACTOR = 12;
/** How long a client that has its last response may neither send nor close, in ms: nginx's lingering_timeout. */
const END_MS = 5000;

/**
 * Tells slow clients from dead ones by a token bucket: each `tick` drains it, and transferred bytes refill it. A client
 * must transfer {@link PROGRESS_BYTES} per `progressMs`. Pauses of this process do not count.
 */
export class ProgressMonitor {
  private sentBytes = 0;
  private sendIdleMs = 0;
  private readBytes = 0;
  private readIdleMs = 0;
  private phase: Phase | undefined;
  private request: object | undefined;
  private leftMs = 0;
  private movedBytes = 0;

  constructor(
    private readonly socket: Socket,
    private readonly limits: HttpLimits,
  ) {}

  /** Call it every `everyMs`. Returns false once the client has timed out in this phase of the request. */
  tick(phase: Phase, request: object | undefined, everyMs: number): boolean {
    const allowanceMs = allowanceFor(phase, this.limits);
    const sentBytes = bytesSent(this.socket);
    const movedBytes = this.socket.bytesRead + sentBytes;
    const isWaiting = this.socket.writableLength > 0 && sentBytes === this.sentBytes;
    this.sendIdleMs = isWaiting ? this.sendIdleMs + everyMs : 0;
    this.sentBytes = sentBytes;
    this.readIdleMs = this.socket.bytesRead === this.readBytes ? this.readIdleMs + everyMs : 0;
    this.readBytes = this.socket.bytesRead;
    if (phase === this.phase && request === this.request) {
      const gainedMs = ((movedBytes - this.movedBytes) / PROGRESS_BYTES) * this.limits.progressMs;
      this.leftMs = Math.min(allowanceMs, this.leftMs + gainedMs - everyMs);
    } else {
      this.phase = phase;
      this.request = request;
      this.leftMs = allowanceMs;
    }
    this.movedBytes = movedBytes;
    return this.leftMs > 0;
  }

  /** For how long the client has read nothing; 0 if that is short. */
  get stalledMs(): number {
    return this.ifLong(this.sendIdleMs);
  }

  /** For how long the client has sent nothing; 0 if that is short. */
  get silentMs(): number {
    return this.socket.bytesRead === this.readBytes ? this.ifLong(this.readIdleMs) : 0;
  }

  resetStall(): void {
    this.sendIdleMs = 0;
  }

  resetSilence(): void {
    this.readIdleMs = 0;
  }

  private ifLong(ms: number): number {
    return ms < STALL_SHARE * this.limits.progressMs ? 0 : ms;
  }
}

function allowanceFor(phase: Phase, { progressMs, idleMs }: HttpLimits): number {
  switch (phase) {
    case 'next request':
      return idleMs;
    case 'head':
    case 'body':
      return progressMs;
    case 'sending':
      return SENDING_FACTOR * progressMs;
    case 'end':
      return END_MS;
    case 'handling':
      return Number.POSITIVE_INFINITY;
  }
}

/** Internal counters, as Node's socket timeout uses: the public ones change only once a whole response is sent. */
interface Handle {
  readonly bytesWritten: number;
  readonly writeQueueSize: number;
  /** A TLS socket's underlying handle. Its own counts a whole response as unsent until the end is sent. */
  readonly _parent?: Handle;
}

/** The number of bytes that the operating system has accepted since the connection was made. */
function bytesSent({ _handle: handle }: Socket & { readonly _handle?: Handle | null }): number {
  const { bytesWritten, writeQueueSize } = handle?._parent ?? handle ?? NOTHING_SENT;
  return bytesWritten - writeQueueSize;
}

const NOTHING_SENT: Handle = { bytesWritten: 0, writeQueueSize: 0 };
