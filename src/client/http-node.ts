import { messageOf } from '../errors.ts';
import { ClientError, type ProblemFields } from './client-error.ts';
import type { Deadline } from './deadline.ts';
import { HealthProbe } from './health-probe.ts';
import { type Credentials, connectionsTo, HttpRequest, readResponse, reasonOf } from './http-request.ts';
import type { NodeResponse } from './response.ts';

export interface NodeRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly target: string;
  /** The timeout that is sent to the node, if any. */
  readonly timeoutMs?: number | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
  readonly isRead: boolean;
  /** Whether applying it twice has the same effect as once: it has none, or the nodes recognise a retry. */
  readonly isIdempotent: boolean;
}

export interface Failover {
  readonly hasNext: boolean;
  /** Called while the node hangs with an idempotent request, which may then be hedged to the next node. */
  readonly onHang: () => void;
}

/** How long a node may be silent before it is probed, and how long it then has to respond to the probe. */
const SILENCE_MS = 250;
/** The fraction of a short call's time that one node gets, so that some is left for others. */
const SILENCE_SHARE = 1 / 8;
/** Data in flight gives no sign of progress: 1 s for each MiB, as the nodes themselves calculate. */
const MS_PER_BYTE = 1000 / 1024 ** 2;
/** How long a node that has a write may hang, unless the client has set a timeout. */
const HANG_MS_MAX = 5000;
/** Reserved from a call's time for the response to return. */
const RETURN_TRIP_MS = 500;

export class HttpNode {
  readonly probe: HealthProbe;
  private readonly connections: ReturnType<typeof connectionsTo>;
  private readonly permits = new RequestSemaphore();

  constructor(
    private readonly url: string,
    credentials?: Credentials,
  ) {
    this.connections = connectionsTo(url, credentials);
    this.probe = new HealthProbe(this.connections, () => this.permits.evictWaiting());
  }

  /**
   * Returns the response, whatever its status. Never rejects: the error is `unreachable` if the node cannot have the
   * request, otherwise `no-answer`, and `aborted` if the program has aborted the call.
   *
   * While there are other nodes, this one gets a write only after it has responded to a probe: afterwards no other node
   * may get the write.
   */
  async send(request: NodeRequest, deadline: Deadline, failover: Failover): Promise<NodeResponse | ClientError> {
    const hasPermit = await this.permits.acquire(deadline, failover.hasNext);
    if (!hasPermit) return this.failure(request, deadline, false, 'all connections are in use');
    try {
      return await this.attempt(request, deadline, failover);
    } finally {
      this.permits.release();
    }
  }

  private async attempt(
    request: NodeRequest,
    deadline: Deadline,
    { hasNext, onHang }: Failover,
  ): Promise<NodeResponse | ClientError> {
    const { probe } = this;
    const { body, isIdempotent, timeoutMs } = request;
    const withinMs = Math.min(SILENCE_MS, deadline.limitMs * SILENCE_SHARE);
    const hasBody = body !== undefined && body.length > 0;
    const mustProbe = hasNext && !isIdempotent && !probe.isTrusted;
    const isAlive = !mustProbe || hasBody || (await probe.isAlive(withinMs));
    if (!isAlive || deadline.isExpired) return this.failure(request, deadline, false, 'the node hangs');
    const message = { ...request, target: targetOf(request, deadline) };
    const sent = new HttpRequest(this.connections, message, probe, mustProbe && hasBody);
    const cancel = (): void => sent.cancel(new Error('the node hangs'));
    deadline.onExpiry(cancel);
    const busyMs = (): number => (sent.isSent ? (body?.length ?? 0) * MS_PER_BYTE : 0);
    const unwatch = probe.watch(withinMs, busyMs, (silentMs) => {
      if (isIdempotent) onHang();
      else if (sent.isSent ? timeoutMs === undefined && silentMs > HANG_MS_MAX : hasNext) cancel();
    });
    try {
      return { ...(await readResponse(await sent.head, probe)), url: this.url, isWrite: !request.isRead };
    } catch (error) {
      return this.failure(request, deadline, sent.isSent, reasonOf(error), error);
    } finally {
      unwatch();
      deadline.removeListener(cancel);
      // The response came before the whole request was sent.
      if (!sent.isSent) cancel();
    }
  }

  private failure(
    { isRead }: NodeRequest,
    deadline: Deadline,
    isSent: boolean,
    reason: string,
    cause?: unknown,
  ): ClientError {
    if (deadline.isAborted) return abortedError(deadline, isRead, isSent);
    const detail = deadline.isExpired ? `${this.url} within ${deadline.limitMs} ms` : `${this.url} (${reason})`;
    const title = deadline.isExpired ? 'Not sent' : 'Cannot connect';
    const kind = isSent ? { code: 'no-answer', title: 'No answer' } : { code: 'unreachable', title };
    return new ClientError({ ...kind, detail, ...outcomeOf(isRead, isSent) }, { cause });
  }
}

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

const REQUESTS_MAX = 64;

interface Waiting {
  readonly canFailOver: boolean;
  readonly end: (hasPermit: boolean) => void;
}

/** Semaphore for the requests to a node. The others wait in FIFO order. */
export class RequestSemaphore {
  private free = REQUESTS_MAX;
  private readonly waiting = new Set<Waiting>();
  /** A persistent iterator: a new one for each release would first skip all deleted entries. */
  private inOrder = this.waiting.values();

  /** True: the caller must {@link release} the permit. False: timeout, or the node hangs and failover is possible. */
  acquire(deadline: Deadline, canFailOver: boolean): Promise<boolean> | boolean {
    if (deadline.isExpired) return false;
    if (this.free > 0) {
      this.free--;
      return true;
    }
    return new Promise((resolve) => {
      const leave = (): void => waiting.end(false);
      const waiting = {
        canFailOver,
        end: (hasPermit: boolean): void => {
          this.waiting.delete(waiting);
          deadline.removeListener(leave);
          resolve(hasPermit);
        },
      };
      this.waiting.add(waiting);
      deadline.onExpiry(leave);
    });
  }

  release(): void {
    let next = this.inOrder.next();
    if (next.done) {
      this.inOrder = this.waiting.values();
      next = this.inOrder.next();
    }
    if (next.done) this.free++;
    else next.value.end(true);
  }

  evictWaiting(): void {
    for (const waiting of this.waiting) if (waiting.canFailOver) waiting.end(false);
  }
}
