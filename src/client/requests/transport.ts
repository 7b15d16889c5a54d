import { ClientError } from '../client-error.ts';
import { reasonOf } from '../http/reason-of.ts';
import type { NodeOrder } from '../routing/node-order.ts';
import { type AttemptResult, abortedError, type NodeRequest } from './attempt.ts';
import type { Credentials } from './credentials.ts';
import { Deadline } from './deadline.ts';
import type { Hedging } from './hedging.ts';
import { HttpNode } from './http-node.ts';
import type { NodeResponse } from './response.ts';
import {
  afterUnknown,
  type ItemFailure,
  isUnknown,
  problemIn,
  Round,
  type RoundNodes,
  type RoundRequest,
  type RoundResult,
} from './round.ts';

export interface TransportRequest extends Omit<RoundRequest, 'isRead' | 'isIdempotent'> {
  /** The timeout, from the call to the last byte of the response. */
  readonly deadlineMs: number;
  readonly shared?: SharedAttempt | undefined;
  /** Aborts the call. */
  readonly signal?: AbortSignal | undefined;
  /** Whether the request has no effect. Default: true for GET alone. */
  readonly isRead?: boolean | undefined;
  /** Whether every change in it has an `Idempotency-Key`. */
  readonly hasIdempotencyKey?: boolean | undefined;
}

/** A call's attempt in a shared request, after which it goes on alone. */
export interface SharedAttempt {
  /** It counts towards the call's deadline. */
  readonly spentMs: number;
  readonly failure?: ItemFailure;
}

/** How long starting nodes may take until they listen, if none does. */
export const LISTENING_MS = 5000;

/** Sends each call to one node after another ({@link Round}), until one serves it or its time is up. */
export class Transport implements RoundNodes {
  private readonly nodes = new Map<string, HttpNode>();

  constructor(
    readonly order: NodeOrder,
    private readonly credentials?: Credentials,
    readonly hedging: Hedging | undefined = undefined,
  ) {}

  /**
   * Returns the response, whatever its status. The next node is asked only if the request is idempotent or cannot have
   * had an effect. If no node served it and none timed out, all are tried once more after a pause, which overloaded
   * nodes choose; and repeatedly while the cluster starts.
   * Errors: {@link ClientError} `unreachable`, `no-answer` or `aborted`.
   */
  async send(call: TransportRequest): Promise<NodeResponse> {
    const { deadlineMs, signal, firstSentMs } = call;
    let request = roundRequestOf(call);
    const deadline = new Deadline(deadlineMs, signal, call.shared?.spentMs);
    const silentUntilMs = performance.now() + LISTENING_MS;
    try {
      let { result, pauseMs } = await this.tryNodes(request, deadline, call.shared?.failure);
      for (
        let round = 1;
        pauseMs !== undefined && (round === 1 || waitsForStart(result, request, silentUntilMs));
        round++
      ) {
        if (!(await deadline.pause(pauseMs))) {
          if (deadline.isAborted) throw abortedError(deadline, request.isRead, isUnknown(result));
          break;
        }
        // No node has applied the write, so its age starts again. That helps after a restart of the owners, which
        // reject a write that is older than the receipts that they remember.
        if (firstSentMs === undefined && !isUnknown(result)) request = roundRequestOf(call);
        else request = { ...request, isFirstAttempt: false };
        const next = await this.tryNodes(request, deadline);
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

  private tryNodes(request: RoundRequest, deadline: Deadline, earlier?: ItemFailure): Promise<RoundResult> {
    return new Promise((resolve) => {
      const round = new Round(this, request, deadline, resolve);
      if (earlier !== undefined) round.follow(earlier);
      round.advance();
    });
  }

  node(url: string): HttpNode {
    const known = this.nodes.get(url);
    if (known !== undefined) return known;
    const node = new HttpNode(url, this.credentials);
    this.nodes.set(url, node);
    return node;
  }
}

/** Names each field: on the path of every call, spreads and rest properties cost microseconds each (Node 20). */
function roundRequestOf(call: TransportRequest): RoundRequest {
  const { method, target, headers, body, timeoutMs, use, urls, hedgeAs, isFirstAttempt } = call;
  const { isRead = method === 'GET', hasIdempotencyKey = false } = call;
  const firstSentMs = isFirstAttempt ? performance.now() : call.firstSentMs;
  const isIdempotent = isRead || hasIdempotencyKey;
  return {
    method,
    target,
    headers,
    body,
    timeoutMs,
    use,
    urls,
    hedgeAs,
    permits: call.permits,
    isRead,
    isIdempotent,
    firstSentMs,
    isFirstAttempt,
    endsAtMissedQuorum: call.endsAtMissedQuorum,
    followsMissedQuorum: call.followsMissedQuorum,
  };
}

/** If the earlier round may have applied a write, an error of the later one does not change that. */
export function combined(earlier: AttemptResult, later: AttemptResult): AttemptResult {
  if (!isUnknown(earlier)) return later;
  return problemIn(later) === undefined ? afterUnknown(later) : earlier;
}

/** Requests for data wait for a starting cluster. Those about the cluster itself report `not-ready` at once. */
const waitsForStart = (result: AttemptResult, { target }: NodeRequest, silentUntilMs: number): boolean =>
  !target.startsWith('/v1/cluster') && isStarting(problemIn(result), silentUntilMs);

/** Whether the best error of all nodes suggests that the cluster is starting. */
export function isStarting(problem: ClientError | undefined, silentUntilMs: number): boolean {
  const isSilent = problem?.code === 'unreachable' && reasonOf(problem.cause) === 'ECONNREFUSED';
  return problem?.code === 'not-ready' || (isSilent && performance.now() < silentUntilMs);
}
