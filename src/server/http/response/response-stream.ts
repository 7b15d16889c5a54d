import type { Socket } from 'node:net';
import { setImmediate as nextTick } from 'node:timers/promises';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import { SMALL_BYTES } from '../../serving/body-budget.ts';
import type { HttpContext } from '../http-context.ts';
import { ClientGone } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';

/** Write-stall timeout: the client is disconnected and its buffers are freed. */
const STALLED_MS = 60_000;
/** The size of one write to Node. The rest waits here, once for all readers, and can be withheld. */
const SLICE_BYTES = SMALL_BYTES;
/** The fraction of the memory for bodies that chunks may take, so that slow readers leave some for other requests. */
export const CHUNKS_SHARE = 0.5;

/** A chunk of a streamed response. Responses may share one: it counts once, for the first that still sends it. */
export class ResponseChunk {
  readonly bytes: Uint8Array;
  private readonly senders = new Set<RequestContext>();

  constructor(
    content: Uint8Array | string,
    /** Called once the whole chunk was sent. */
    readonly sent?: () => void,
  ) {
    this.bytes = typeof content === 'string' ? Buffer.from(content) : content;
  }

  /** Charges the chunk to the response that is about to send it. Errors: `overloaded`. */
  begin({ budget }: HttpContext, ctx: RequestContext): void {
    if (this.senders.has(ctx)) return;
    const { length } = this.bytes;
    const ownBytes = this.senders.size === 0 ? length : Math.min(length, SLICE_BYTES);
    budget.take(ctx, ownBytes, length > SMALL_BYTES ? CHUNKS_SHARE : 1);
    this.senders.add(ctx);
  }

  end({ budget }: HttpContext, ctx: RequestContext): void {
    const [first] = this.senders;
    this.senders.delete(ctx);
    budget.release(ctx);
    const [next] = this.senders;
    if (first === ctx && next !== undefined) budget.hold(next, this.bytes.length);
  }
}

export interface ResponseStream {
  /** The next chunk; undefined after the last. Errors: StoreError, which ends the response early. */
  next(): Promise<ResponseChunk | undefined>;
  /** The last bytes, with the reason of an early end. Undefined closes the connection, if the format cannot say it. */
  end(reason: StoreError | undefined): string | undefined;
}

/**
 * Streams a response as fast as its client reads it. It ends early if the token loses its permission (checked before
 * each write), if there is no memory for the next chunk, or when the node stops. Errors: {@link ClientGone}.
 */
export async function sendStream(http: HttpContext, ctx: RequestContext, stream: ResponseStream): Promise<void> {
  const { outgoing } = ctx;
  const sender = new StreamSender(http, ctx, stream);
  let reason: StoreError | undefined;
  try {
    // One call per chunk: otherwise this function would keep the last one in memory while it waits for the next.
    while (await sender.next());
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    reason = error;
  } finally {
    ctx.abortStream = undefined;
    ctx.onDisconnect = undefined;
  }
  const last = sender.isWithinChunk ? undefined : stream.end(reason);
  if (last !== undefined) outgoing.end(last);
  else {
    ctx.socket.destroy();
    throw new ClientGone();
  }
}

class StreamSender {
  /** Whether the client has the beginning of a chunk, but not its end. */
  isWithinChunk = false;
  private reason: StoreError | undefined;
  private fail: (reason: StoreError | ClientGone) => void = () => {};

  constructor(
    private readonly http: HttpContext,
    private readonly ctx: RequestContext,
    private readonly stream: ResponseStream,
  ) {
    ctx.abortStream = (reason) => {
      this.reason ??= reason;
      this.fail(reason);
    };
    // Otherwise a client that has disconnected would take up a slot until there is something to send.
    ctx.onDisconnect = () => this.fail(new ClientGone());
  }

  /** Sends the next chunk. Returns false after the last. */
  async next(): Promise<boolean> {
    const chunk = await this.nextChunk();
    if (chunk === undefined) return false;
    chunk.begin(this.http, this.ctx);
    try {
      await this.send(chunk.bytes);
    } finally {
      chunk.end(this.http, this.ctx);
    }
    this.ctx.sentBytes += chunk.bytes.length;
    chunk.sent?.();
    // Yields to other requests. Otherwise a reader that never causes backpressure would occupy the event loop.
    await nextTick();
    if (this.reason !== undefined) throw this.reason;
    return true;
  }

  private nextChunk(): Promise<ResponseChunk | undefined> {
    return new Promise((resolve, reject) => {
      if (this.ctx.socket.destroyed) throw new ClientGone();
      this.fail = reject;
      this.stream.next().then(resolve, reject);
    });
  }

  private async send(bytes: Uint8Array): Promise<void> {
    const { ctx, http } = this;
    const { outgoing, socket } = ctx;
    for (let at = 0; at < bytes.length; at += SLICE_BYTES) {
      if (bytes.length > SLICE_BYTES && http.tickBudget.isSpent)
        await (at === 0 ? http.tickBudget.firstStep() : http.tickBudget.nextStep());
      http.recheckPermission(ctx);
      if (socket.destroyed) throw new ClientGone();
      this.isWithinChunk = true;
      if (outgoing.write(bytes.subarray(at, at + SLICE_BYTES))) continue;
      // A feed does not count as in flight anyway.
      http.setAwaitsClient(ctx, ctx.area !== 'feed');
      await drained(socket, http.options.clock);
      http.setAwaitsClient(ctx, false);
    }
    if (socket.destroyed) throw new ClientGone();
    this.isWithinChunk = false;
  }
}

/** Resolves when the client has read what was written, or the connection is closed. */
export function drained(socket: Socket, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(STALLED_MS, () => socket.destroy());
    const end = (): void => {
      timer.cancel();
      socket.off('drain', end).off('close', end);
      resolve();
    };
    socket.on('drain', end).on('close', end);
  });
}
