import { invariant } from '../core/invariant.ts';
import { backoffMs } from './backoff.ts';
import { ClientError } from './client-error.ts';
import { Deadline } from './deadline.ts';
import { abortedError, HttpNode, type NodeRequest } from './http-node.ts';
import { type Credentials, reasonOf } from './http-request.ts';
import type { KeyUse, NodeFacts, NodeOrder } from './node-order.ts';
import { type NodeResponse, problemOf } from './response.ts';

export interface TransportRequest extends Omit<NodeRequest, 'isRead' | 'isIdempotent'> {
  /** The timeout, from the call to the last byte of the response. */
  readonly deadlineMs: number;
  /** Aborts the call. */
  readonly signal?: AbortSignal | undefined;
  readonly use?: KeyUse | undefined;
  /** Whether the request has no effect. Default: true for GET alone. */
  readonly isRead?: boolean | undefined;
  /** Whether every change in it has an `Idempotency-Key`. */
  readonly hasIdempotencyKey?: boolean | undefined;
  /** When it was first sent, by `performance.now()`. Default: no node can have applied it yet. */
  readonly firstSentMs?: number | undefined;
}

/** A write of at least this age is sent with `Idempotency-Age`. */
const NEW_MS = 10;

/** Errors that concern only the node that was asked, and not the others. */
export const NODE_FAILED: ReadonlySet<string> = new Set([
  'unreachable',
  'no-answer',
  'not-ready',
  'overloaded',
  'quorum-impossible',
]);

/**
 * The pause between two rounds over all nodes. Heartbeats come every 300 ms: by then the nodes know that one is back.
 * The server still has its whole timeout, since the client waits a second longer than that.
 */
const PAUSE_MS = 400;
/** How long starting nodes may take until they listen, if none does. */
const LISTENING_MS = 5000;

interface Attempt {
  readonly url: string;
  readonly result: NodeResponse | ClientError;
}

interface Round {
  readonly result: NodeResponse | ClientError;
  /** If no node served the request: the pause after which all may be asked again. Undefined: they may not. */
  readonly pauseMs: number | undefined;
}

export class Transport {
  private readonly nodes = new Map<string, HttpNode>();

  constructor(
    private readonly order: NodeOrder,
    private readonly credentials?: Credentials,
  ) {}

  /**
   * Returns the response, whatever its status. The next node is asked only if the request is idempotent or cannot have
   * had an effect. If no node served it, all are tried once more after a pause, which overloaded nodes choose; and
   * repeatedly while the cluster starts. Errors: {@link ClientError} `unreachable`, `no-answer` or `aborted`.
   */
  async send({
    deadlineMs,
    signal,
    use,
    hasIdempotencyKey = false,
    ...message
  }: TransportRequest): Promise<NodeResponse> {
    const { isRead = message.method === 'GET', firstSentMs } = message;
    const base = { ...message, isRead, isIdempotent: isRead || hasIdempotencyKey };
    let request = { ...base, firstSentMs: firstSentMs ?? performance.now() };
    const deadline = new Deadline(deadlineMs, signal);
    const silentUntilMs = performance.now() + LISTENING_MS;
    try {
      let { result, pauseMs } = await this.tryNodes(request, use, deadline);
      for (
        let round = 1;
        pauseMs !== undefined && (round === 1 || isStarting(result, request, silentUntilMs));
        round++
      ) {
        if (!(await deadline.pause(pauseMs))) {
          if (deadline.isAborted) throw abortedError(deadline, isRead, isUnknown(result));
          break;
        }
        // A write that all have rejected is new again. Restarted owners can decide about it sooner than an old one.
        if (firstSentMs === undefined && !isUnknown(result)) request = { ...base, firstSentMs: performance.now() };
        const next = await this.tryNodes(request, use, deadline);
        result = combined(result, next.result);
        pauseMs = next.pauseMs;
      }
      if (result instanceof ClientError) throw result;
      return result;
    } finally {
      deadline.end();
    }
  }

  avoid({ url }: NodeResponse): void {
    this.order.failed(url);
  }

  /** Tries the nodes in order until one gives a final response. If one hangs, hedges to the next where safe. */
  private async tryNodes(request: SentRequest, use: KeyUse | undefined, deadline: Deadline): Promise<Round> {
    const urls = this.urlsFor(use);
    const running = new Map<string, Promise<Attempt>>();
    let rejection: NodeResponse | ClientError | undefined;
    let pauseMs: number | undefined = PAUSE_MS;
    while (urls.length > 0 || running.size > 0) {
      const url = urls.shift();
      const hang = url === undefined ? [] : [this.begin(url, request, deadline, urls.length > 0, running)];
      const attempt = await Promise.race([...running.values(), ...hang]);
      if (attempt === undefined) continue;
      running.delete(attempt.url);
      const { result } = attempt;
      const problem = problemIn(result);
      if (problem === undefined || !isNodeFailure(request, problem)) {
        if (isLeaving(result)) this.order.failed(attempt.url);
        else this.order.served(attempt.url, factsIn(result));
        return { result: combined(rejection, result), pauseMs: undefined };
      }
      this.order.failed(attempt.url);
      if (problem.code === 'overloaded') pauseMs = overloadPauseMs(pauseMs, problem.problem.retryAfterS);
      // A write that may have been applied is treated as applied.
      if (problem.outcome === 'unknown' && !request.isIdempotent) return { result, pauseMs: undefined };
      if (deadline.isExpired) urls.length = 0;
      // Keeps the most informative error: an unknown outcome, then any response, then `unreachable`.
      if (!isUnknown(rejection) && (rejection === undefined || problem.code !== 'unreachable')) rejection = result;
    }
    invariant(rejection !== undefined, 'there is a node to ask');
    return { result: rejection, pauseMs: deadline.isExpired ? undefined : pauseMs };
  }

  /** Resolves when the node hangs, and the next one may be asked. */
  private begin(
    url: string,
    request: SentRequest,
    deadline: Deadline,
    hasNext: boolean,
    running: Map<string, Promise<Attempt>>,
  ): Promise<undefined> {
    return new Promise((resolve) => {
      const onHang = (): void => {
        if (!hasNext) return;
        this.order.failed(url);
        resolve(undefined);
      };
      const attempt = this.node(url).send(withAge(request), deadline, { hasNext, onHang });
      running.set(
        url,
        attempt.then((result) => ({ url, result })),
      );
    });
  }

  private urlsFor(use: KeyUse | undefined): string[] {
    const urls = this.order.urlsFor(use);
    const hung = urls.filter((url) => this.node(url).probe.isHung);
    return hung.length === 0 ? [...urls] : [...urls.filter((url) => !hung.includes(url)), ...hung];
  }

  private node(url: string): HttpNode {
    const known = this.nodes.get(url);
    if (known !== undefined) return known;
    const node = new HttpNode(url, this.credentials);
    this.nodes.set(url, node);
    return node;
  }
}

interface SentRequest extends NodeRequest {
  readonly firstSentMs: number;
}

/** Adds the age of a retry. A node that does not remember writes for that long must not apply it again. */
function withAge(request: SentRequest): NodeRequest {
  const ageMs = Math.ceil(performance.now() - request.firstSentMs);
  if (request.isRead || !request.isIdempotent || ageMs < NEW_MS) return request;
  return { ...request, headers: { ...request.headers, 'idempotency-age': String(ageMs) } };
}

/** `Retry-After` with jitter. Undefined if some overloaded node has not sent one. */
function overloadPauseMs(pauseMs: number | undefined, retryAfterS: number | undefined): number | undefined {
  if (pauseMs === undefined || retryAfterS === undefined) return undefined;
  return Math.max(pauseMs, backoffMs({ firstMs: retryAfterS * 1000, jitter: [1, 2] }));
}

function problemIn(result: NodeResponse | ClientError): ClientError | undefined {
  if (result instanceof ClientError) return result;
  return result.status < 400 ? undefined : problemOf(result);
}

function isUnknown(result: NodeResponse | ClientError | undefined): boolean {
  return result !== undefined && problemIn(result)?.outcome === 'unknown';
}

/** If the earlier node may have applied a write, an error of the later one does not change that. */
function combined(
  earlier: NodeResponse | ClientError | undefined,
  later: NodeResponse | ClientError,
): NodeResponse | ClientError {
  return earlier !== undefined && isUnknown(earlier) && problemIn(later) !== undefined ? earlier : later;
}

/** Whether another node may serve what this one has not. */
function isNodeFailure({ isRead }: NodeRequest, { problem }: ClientError): boolean {
  const { code, status = 0, outcome } = problem;
  if (NODE_FAILED.has(code)) return true;
  return status >= 500 && status !== 504 && (isRead || outcome === 'not_applied');
}

/** Requests for data wait for a starting cluster. Those about the cluster itself report `not-ready` at once. */
function isStarting(result: NodeResponse | ClientError, { target }: NodeRequest, silentUntilMs: number): boolean {
  if (target.startsWith('/v1/cluster')) return false;
  const problem = problemIn(result);
  const isSilent = problem?.code === 'unreachable' && reasonOf(problem.cause) === 'ECONNREFUSED';
  return problem?.code === 'not-ready' || (isSilent && performance.now() < silentUntilMs);
}

/** A node that is about to stop closes its connections, each with a response, while it still serves. */
function isLeaving(result: NodeResponse | ClientError): boolean {
  return !(result instanceof ClientError) && result.headers.get('connection') === 'close';
}

function factsIn(result: NodeResponse | ClientError): NodeFacts | undefined {
  if (result instanceof ClientError) return undefined;
  const epoch = result.headers.get('quorate-epoch');
  return { node: result.headers.get('quorate-node'), epoch: epoch === undefined ? undefined : Number(epoch) };
}
