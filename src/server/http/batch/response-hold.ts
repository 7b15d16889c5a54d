import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Timer } from '../../../platform/contracts/ports.ts';
import { STALL_SHARE } from '../../serving/body-budget.ts';
import type { HttpContext } from '../http-context.ts';
import type { RequestContext } from '../request/request-context.ts';

/**
 * How long a client may read nothing in the middle of its body, as a multiple of `progressMs`: 30 s by default. Slow
 * readers seem to pause for half of that, and many clients give up sending after a minute.
 */
const UNREAD_FACTOR = 3;
/** Likewise, half of the time that nginx waits for a response once it has sent a body. */
const UNBUFFERED_FACTOR = 3;
/** What the buffers of the network usually hold of a body. A stream that applies as much in that time is fast enough. */
const BUFFERED_BYTES = 6 * 1024 * 1024;

/** Why a response has begun before its request's body had arrived. */
const EARLY_CAUSES = {
  'no-room': 'the node could hold no more results',
  unbuffered: 'the node had no memory to read ahead',
  stall: 'the body had paused',
} as const;

/**
 * Decides when the response to a streamed batch begins. Most clients read nothing until they have sent their whole
 * body, and nginx forwards no more of a body once the response has begun. So if the body has a `Content-Length`, the
 * response is held until that body has arrived. A chunked body may depend on the results, and its response is not held.
 *
 * If the response has to begin earlier, such a client gets stuck. It then gets an error that says why.
 */
export class ResponseHold {
  isActive = true;
  private earlyCause: keyof typeof EARLY_CAUSES | undefined;
  private stallTimer: Timer | undefined;
  /** How much had arrived when `stallTimer` was set. */
  private arrivedBytes = 0;
  private memoryTimer: Timer | undefined;

  constructor(
    private readonly http: HttpContext,
    private readonly ctx: RequestContext,
    private readonly onRelease: () => void,
  ) {}

  /** Sends the head of the response, unless that has been done. */
  release(earlyCause?: keyof typeof EARLY_CAUSES): void {
    if (!this.isActive) return;
    this.isActive = false;
    this.earlyCause = earlyCause;
    this.cancelTimers();
    this.ctx.outgoing.flushHeaders();
    this.onRelease();
  }

  /** Call it while the node takes whatever arrives. If nothing does, the client may be waiting for results. */
  awaitBody(): void {
    const { bytesRead } = this.ctx.socket;
    if (!this.isActive || (this.stallTimer !== undefined && bytesRead === this.arrivedBytes)) return;
    const { clock, limits } = this.http.options;
    this.stallTimer?.cancel();
    this.arrivedBytes = bytesRead;
    // Sockets are read between a timer and an immediate, so a pause of this process is not taken for the client's.
    const timer = clock.after(STALL_SHARE * limits.progressMs, () =>
      setImmediate(() => this.stallTimer === timer && this.release('stall')),
    );
    this.stallTimer = timer;
  }

  /** Call it when the node itself stops reading. */
  stopAwaitingBody(): void {
    this.stallTimer?.cancel();
    this.stallTimer = undefined;
  }

  /** Call it while the client may have sent all that is left of `body`, and the node has no memory to read it ahead. */
  awaitMemory(body: { readonly leftBytes: number }): void {
    if (!this.isActive || this.memoryTimer !== undefined) return;
    const { clock, limits } = this.http.options;
    const { leftBytes } = body;
    this.memoryTimer = clock.after(UNBUFFERED_FACTOR * limits.progressMs, () => {
      this.memoryTimer = undefined;
      const isFastEnough = leftBytes - body.leftBytes >= Math.min(body.leftBytes, BUFFERED_BYTES);
      if (isFastEnough) this.awaitMemory(body);
      else this.release('unbuffered');
    });
  }

  stopAwaitingMemory(): void {
    this.memoryTimer?.cancel();
    this.memoryTimer = undefined;
  }

  cancelTimers(): void {
    this.stopAwaitingBody();
    this.stopAwaitingMemory();
  }

  /** Call it when the client has yet to read what was written, and cancel the timer once it has. */
  awaitReader(onStuck: (error: StoreError) => void): Timer | undefined {
    if (this.earlyCause === undefined) return undefined;
    const { clock, limits } = this.http.options;
    return clock.after(UNREAD_FACTOR * limits.progressMs, () => {
      if (!this.ctx.incoming.complete) onStuck(new StoreError('request-timeout', 'the client reads no results'));
    });
  }

  /** Adds the likely cause and the remedy to a timeout that follows an early response. */
  explained(error: StoreError): StoreError {
    if (this.earlyCause === undefined || error.code !== 'request-timeout') return error;
    const cause = `The response began before the whole body had arrived, because ${EARLY_CAUSES[this.earlyCause]}`;
    const effect = 'Many clients read nothing while they send, and nginx sends nothing once a response has begun';
    const remedy = 'Send fewer lines in each request, or connect directly and read the results while you send';
    return new StoreError(error.code, `${error.message}. ${cause}. ${effect}. ${remedy}`, error.details);
  }
}
