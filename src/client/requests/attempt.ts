import { messageOf } from '../../platform/contracts/errors.ts';
import { ClientError, type ProblemFields } from '../client-error.ts';
import type { HttpMessage } from '../http/connection-pool.ts';
import { canExpectContinue, HttpRequest, type RequestHandler } from '../http/http-request.ts';
import { joined, type ResponseHead } from '../http/http-response.ts';
import { reasonOf } from '../http/reason-of.ts';
import type { Deadline } from './deadline.ts';
import type { Alarms, HttpNode } from './http-node.ts';
import type { NodeResponse } from './response.ts';

export interface NodeRequest extends HttpMessage {
  readonly method: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  /** The timeout that is sent to the node, if any. */
  readonly timeoutMs?: number | undefined;
  /** How many of the concurrent requests to a node it counts as. Default: 1. */
  readonly permits?: number | undefined;
  readonly isRead: boolean;
  /** Whether it may be retried while its outcome is unknown: it has no effect, or the nodes recognise a retry. */
  readonly isIdempotent: boolean;
}

export type AttemptResult = NodeResponse | ClientError;

/** `handshake`: a sign of life, before the node gets a write. `response`: the head of the response. */
export type Step = 'handshake' | 'response';

export interface AttemptListener extends Alarms {
  waits(step: Step): void;
  /** The step has ended. */
  responded(): void;
  /** Asked just before the node gets the whole request. False ends the attempt. */
  maySend(): boolean;
  /** Called once, and never synchronously. */
  ended(result: AttemptResult): void;
}

/** How long a node may be silent before it is probed, and how long it then has to respond to the probe. */
export const SILENCE_MS = 250;
/** The fraction of a short call's time that one node gets, so that some is left for others. */
const SILENCE_SHARE = 1 / 8;
/** Data in flight gives no sign of progress: 1 s for each MiB, as the nodes themselves calculate. */
const MS_PER_BYTE = 1000 / 1024 ** 2;
/** How long a node that has a write may hang, unless the client has set a timeout. */
const HANG_MS_MAX = 5000;
/** Reserved from a call's time for the response to return. */
const RETURN_TRIP_MS = 500;
/** Limits for a response that nobody needs any more. Beyond them, a new connection is cheaper. */
const DRAIN_MS = 1000;
const DRAIN_BYTES_MAX = 64 * 1024;
const EXPECTATION_FAILED = 417;

/**
 * One request to one node. Its result is the response, whatever its status, or an error: `unreachable` if the node
 * cannot have the request, otherwise `no-answer`, and `aborted` if the program has aborted the call.
 *
 * If there are other nodes, a write begins with a handshake: `Expect: 100-continue`, or else a probe. Until
 * the node responds it cannot apply the write, which another node may therefore take.
 *
 * A proxy may not support `Expect` (RFC 9110, 10.1.1). After a 417, the request is repeated without it. If there is no
 * `100 Continue` in time, a probe replaces it: a timer alone would also send the write to a node that hangs.
 */
export class Attempt implements RequestHandler {
  expectsContinue = false;
  private readonly chunks: Buffer[] = [];
  private sent: HttpRequest | undefined;
  private startedMs: number | undefined;
  private hasHead = false;
  private isAbandoned = false;
  private isOver = false;
  private unwatch = (): void => {};
  private continueTimer: NodeJS.Timeout | undefined;
  private drainTimer: NodeJS.Timeout | undefined;

  constructor(
    readonly node: HttpNode,
    private readonly request: NodeRequest,
    private readonly deadline: Deadline,
    readonly alarms: AttemptListener,
    private readonly hasOthers: boolean,
  ) {}

  /** Whether the node may have the whole request. */
  get isSent(): boolean {
    return this.sent?.isSent === true;
  }

  get permits(): number | undefined {
    return this.request.permits;
  }

  begin(): void {
    this.deadline.onExpiry(this.cancel);
    if (this.deadline.isExpired) this.cancel();
    else this.node.permits.acquire(this);
  }

  /** Called with a permit. */
  start(): void {
    this.startedMs = performance.now();
    const { probe } = this.node;
    const { body, isRead, isIdempotent, timeoutMs } = this.request;
    const bytes = body?.length ?? 0;
    const withinMs = Math.min(SILENCE_MS, this.deadline.limitMs * SILENCE_SHARE);
    const busyMs = (): number => (this.isSent ? bytes * MS_PER_BYTE : 0);
    this.unwatch = probe.watch(withinMs, busyMs, (silentMs) => {
      this.alarms.hangs();
      if (this.isSent && !isIdempotent && timeoutMs === undefined && silentMs > HANG_MS_MAX) this.cancel();
    });
    const needsHandshake = this.hasOthers && !isRead && !probe.isTrusted;
    if (needsHandshake || isRead) this.alarms.waits(isRead ? 'response' : 'handshake');
    this.expectsContinue = needsHandshake && this.node.supportsContinue && canExpectContinue(this.request);
    if (this.expectsContinue) this.continueTimer = setTimeout(() => void this.continueAfterProbe(), withinMs);
    if (needsHandshake && !this.expectsContinue) void this.sendAfterProbe();
    else this.send();
  }

  readonly cancel = (): void => this.onError(new Error('the node hangs'));

  /**
   * The call no longer needs this attempt. It continues for a while, without keeping the process alive: its response
   * shows how slow the node is, and frees the connection for another request.
   */
  abandon(): void {
    if (this.isOver) return;
    if (this.startedMs === undefined || this.hasHead) return this.cancel();
    this.isAbandoned = true;
    this.unwatch();
    clearTimeout(this.continueTimer);
    this.deadline.removeListener(this.cancel);
    this.sent?.unref();
    this.drainTimer = setTimeout(this.cancel, DRAIN_MS).unref();
    this.node.overtaken(this.startedMs);
  }

  /** Never rejects. */
  private async sendAfterProbe(): Promise<void> {
    const error = await this.node.probe.ask();
    if (error !== undefined) this.onError(error);
    if (this.isOver) return;
    this.alarms.responded();
    if (this.isAbandoned) this.cancel();
    else this.send();
  }

  /** Never rejects. */
  private async continueAfterProbe(): Promise<void> {
    const error = await this.node.probe.ask();
    if (!this.expectsContinue || this.isSent || this.hasHead) return;
    if (error === undefined) this.sent?.stopWaiting();
    else this.onError(error);
  }

  private repeatWithoutExpect(): void {
    this.expectsContinue = false;
    this.hasHead = false;
    this.chunks.length = 0;
    void this.sendAfterProbe();
  }

  private send(): void {
    const { node, request } = this;
    const { method, headers, body } = request;
    const target = targetOf(request, this.deadline);
    try {
      this.sent = new HttpRequest(node.connections, { method, target, headers, body }, node.probe, this);
    } catch (error) {
      this.onError(error);
    }
  }

  maySend(): boolean {
    if (this.request.isRead) return true;
    clearTimeout(this.continueTimer);
    if (this.expectsContinue) this.alarms.responded();
    return this.alarms.maySend();
  }

  onHead(head: ResponseHead): void {
    this.hasHead = true;
    this.node.noteHead(head);
    clearTimeout(this.continueTimer);
    this.alarms.responded();
    if (this.isAbandoned && !isSmall(head)) this.cancel();
  }

  onBody(bytes: Buffer): void {
    this.chunks.push(bytes);
  }

  onEnd({ status, headers }: ResponseHead): void {
    const { node, isSent, expectsContinue } = this;
    const isRejected = expectsContinue && status === EXPECTATION_FAILED;
    // A node, too, omits the 100 before some errors.
    const isIgnored = expectsContinue && status < 400 && this.sent?.hasContinued === false;
    if (isRejected || isIgnored) node.supportsContinue = false;
    if (isRejected && !isSent) return this.repeatWithoutExpect();
    const isWrite = !this.request.isRead;
    const isUnsent = !isSent && status >= 400;
    this.end({ status, headers, body: joined(this.chunks), url: node.url, isWrite, isUnsent });
  }

  onError(cause: unknown): void {
    if (this.isOver) return;
    this.end(this.errorFor(cause));
    this.sent?.cancel(cause);
  }

  private end(result: AttemptResult): void {
    if (this.isOver) return;
    this.isOver = true;
    this.unwatch();
    clearTimeout(this.continueTimer);
    clearTimeout(this.drainTimer);
    this.deadline.removeListener(this.cancel);
    const { permits } = this.node;
    permits.waiting.delete(this);
    // Deferred, so that all calls with one signal are aborted before the first of them passes its permit on.
    // Not `queueMicrotask`, which the fake timers of a program's tests stop.
    void Promise.resolve().then(() => {
      if (this.startedMs !== undefined) permits.release(this.permits);
      this.alarms.ended(result);
    });
  }

  private errorFor(cause: unknown): ClientError {
    const { deadline, isSent } = this;
    const { isRead } = this.request;
    if (deadline.isAborted) return abortedError(deadline, isRead, isSent);
    const { url } = this.node;
    const detail = deadline.isExpired ? `${url} within ${deadline.limitMs} ms` : `${url} (${reasonOf(cause)})`;
    const title = deadline.isExpired ? 'Not sent' : 'Cannot connect';
    const kind = isSent ? { code: 'no-answer', title: 'No answer' } : { code: 'unreachable', title };
    return new ClientError({ ...kind, detail, ...outcomeOf(isRead, isSent) }, { cause });
  }
}

const isSmall = ({ status, headers }: ResponseHead): boolean =>
  status === 204 || Number(headers.get('content-length')) <= DRAIN_BYTES_MAX;

export function abortedError({ abortReason: cause }: Deadline, isRead: boolean, isSent: boolean): ClientError {
  const detail = cause instanceof Error && cause.name !== 'AbortError' ? messageOf(cause) : 'by the signal of the call';
  return new ClientError({ code: 'aborted', title: 'Aborted', detail, ...outcomeOf(isRead, isSent) }, { cause });
}

const outcomeOf = (isRead: boolean, isSent: boolean): Pick<ProblemFields, 'outcome'> =>
  isRead ? {} : { outcome: isSent ? 'unknown' : 'not_applied' };

/** Adds a timeout shorter than the call's remaining time, so that the node can report a write's outcome. */
function targetOf({ target, timeoutMs }: NodeRequest, { leftMs }: Deadline): string {
  if (timeoutMs === undefined) return target;
  const returnTripMs = Math.min(RETURN_TRIP_MS, leftMs / 2);
  const ms = Math.max(1, Math.min(timeoutMs, Math.floor(leftMs - returnTripMs)));
  return `${target}${target.includes('?') ? '&' : '?'}timeout=${ms}ms`;
}
