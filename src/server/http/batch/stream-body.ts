import { READ_AHEAD_SHARE } from '../../serving/operation-window.ts';
import type { HttpContext } from '../http-context.ts';
import { STREAM_READ_AHEAD_BYTES_MAX } from '../http-limits.ts';
import type { RequestContext } from '../request/request-context.ts';

/** What is put back may be copied when it is taken again, so pieces are small. */
const PIECE_BYTES = 16 * 1024;

/**
 * The body of a streamed batch. Its end is read ahead of its lines, however slow they are: a client or a proxy that has
 * sent everything into the buffers of the network waits for the response, which is held until the body has arrived.
 *
 * What was read ahead stays in the buffer of Node's stream, so that its connection dates it like all input that waits
 * (rule no-late-writes).
 */
export class StreamBody {
  /** Whether all that is left of the body may arrive now. */
  isReadAhead = false;
  /** What has not been taken, including what has yet to arrive. Infinite for a chunked body. */
  leftBytes: number;

  constructor(
    private readonly http: HttpContext,
    private readonly ctx: RequestContext,
  ) {
    const { contentLength, transferEncoding } = ctx.headers;
    this.leftBytes = transferEncoding === undefined ? Number(contentLength ?? 0) : Number.POSITIVE_INFINITY;
  }

  /** What counts against the memory for bodies. */
  get reservedBytes(): number {
    return this.isReadAhead ? this.leftBytes : 0;
  }

  /** Whether the client may have sent all that is left. */
  get isNearEnd(): boolean {
    return this.leftBytes <= STREAM_READ_AHEAD_BYTES_MAX;
  }

  /** Undefined if all that has arrived was taken. */
  take(): Buffer | undefined {
    const { incoming } = this.ctx;
    const piece: Buffer | null = incoming.read(Math.min(PIECE_BYTES, incoming.readableLength));
    this.leftBytes -= piece?.length ?? 0;
    return piece ?? undefined;
  }

  putBack(rest: Buffer): void {
    this.leftBytes += rest.length;
    this.ctx.incoming.unshift(rest);
  }

  /** Begins to read the rest of the body, if that is short enough, and there is memory for all of it. */
  readAhead(): void {
    const { incoming } = this.ctx;
    if (this.isReadAhead || incoming.complete || !this.isNearEnd) return;
    this.isReadAhead = this.http.budget.fits(this.leftBytes, READ_AHEAD_SHARE);
    // A stream that is asked for more than it has returns nothing, and raises the limit of its buffer to that size.
    if (this.isReadAhead) incoming.read(this.leftBytes + 1);
  }

  /** Drops what has arrived, and whatever follows. */
  discard(): void {
    this.isReadAhead = false;
    this.ctx.incoming.resume();
  }
}
