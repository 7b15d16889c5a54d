/** Forwards requests for keys of linearizable buckets from the client's node to the coordinator. */
import type { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { sameDot } from '../../core/causality/dot.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import { expiryTimeMs, timestampAt, timestampMs } from '../../core/causality/timestamp.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { objectKey } from '../../core/ids.ts';
import { DELETE, type DecodeUpdate, type Delete, type Put } from '../../core/key-change.ts';
import { isAbsent } from '../../core/kinds/linearizable.ts';
import { NO_CONTENT } from '../../core/kinds/version.ts';
import { mayBeChosenLater } from '../../core/paxos/acceptor.ts';
import { type LinearizableWrite, lastWriteOf, receiptOf } from '../../core/paxos/linearizable-write.ts';
import type { QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../errors.ts';
import type { NewVersions } from '../../replica/new-versions.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import { isRejection, type NoReply, notApplied } from '../../rpc/rejection.ts';
import type { GetRequest, GetResult, OutcomeListener, SiblingView, WriteRequest, WriteResult } from '../api.ts';
import { requireView, ttlMsOf } from '../coordinator-deps.ts';
import { coordinatorHandler, Forwarding } from '../forward.ts';
import { type PlannedRequest, type RequestPlan, requireKnownQuorum, requireQuorum } from '../request-plan.ts';
import { siblingView } from '../visible-siblings.ts';
import { FastRead } from './fast-read.ts';
import {
  readForwardedTask,
  readLinearizableOutcome,
  writeForwardedTask,
  writeLinearizableOutcome,
} from './forwarded-tasks.ts';
import { type KeyQueues, type LinearizableOutcome, type LinearizableTask, QueuedRequest } from './key-queues.ts';
import { PaxosRound, type PaxosRoundDeps, withUnknownOutcome } from './paxos-round.ts';

export interface LinearizableDeps extends PaxosRoundDeps {
  readonly queues: KeyQueues;
  readonly newIdempotencyKey: () => string;
  readonly versions: Pick<NewVersions, 'digest'>;
  readonly readUpdate: DecodeUpdate;
}

/** Errors: not-ready. A converting bucket serves nothing, so that eventual and linearizable writes never mix. */
function requireNotConverting(deps: LinearizableDeps, bucket: string): void {
  if (consistencyOf(requireView(deps).state, bucket) !== 'converting') return;
  const detail = `${bucket} is becoming linearizable: if that change was interrupted, repeat it`;
  throw new StoreError('not-ready', detail, { outcome: 'not_applied', retryable: true });
}

/** `seen`: one owner's version. Errors: quorum-impossible while that may still replace the chosen one. */
export async function readLinearizable(
  deps: LinearizableDeps,
  request: GetRequest,
  seen?: Sibling | undefined,
): Promise<GetResult> {
  requireNotConverting(deps, request.bucket);
  rejectParameter(request.explain === true, 'explain');
  rejectParameter(request.dot !== undefined, 'dot');
  const { total } = requireQuorum(requireView(deps), 'r', request.bucket, request.r, request.pr);
  const { current, quorum } = await coordinate(deps, request, total);
  if (mayBeChosenLater(seen, current))
    throw new StoreError('quorum-impossible', 'the owners have yet to agree on the latest version', {
      retryable: true,
    });
  const lastWrite = isAbsent(current) ? lastWriteOf(current) : undefined;
  return { siblings: valueIn(current), context: '', quorum, lastWrite };
}

export async function writeLinearizable(
  deps: LinearizableDeps,
  request: WriteRequest,
  isInBatch: boolean,
): Promise<WriteResult> {
  requireNotConverting(deps, request.bucket);
  rejectParameter(request.explain === true, 'explain');
  const { bucket, change, returnValue } = request;
  if (change.kind === 'operate') {
    const detail = `${bucket} is linearizable: counters, sets and maps need another bucket`;
    throw new StoreError('wrong-type', detail, { outcome: 'not_applied', retryable: false });
  }
  if (request.context !== undefined) {
    const detail = `${bucket} is linearizable: send If-Match with the ETag of the read instead of its Causal-Context`;
    throw new StoreError('conflict', detail, { field: 'Causal-Context', outcome: 'not_applied', retryable: false });
  }
  const view = requireView(deps);
  const { total } = requireQuorum(view, 'w', bucket, request.w, request.pw);
  const write: LinearizableWrite = {
    change,
    condition: request.condition,
    ttlMs: ttlMsOf(view, request),
    // The coordinator must also recognize this node's own retries.
    idempotencyKey: request.idempotencyKey ?? deps.newIdempotencyKey(),
    // A generated key is never reused.
    digest: request.idempotencyKey === undefined || change.kind === 'update' ? 0 : deps.versions.digest({ change }),
  };
  const outcome = await coordinate(deps, request, total, write, isInBatch);
  const { verdict, current, durable, quorum } = outcome;
  const [found] = valueIn(current);
  if (change.kind === 'update' && verdict !== 'unmet') {
    const { reply } = outcome;
    const summary = reply === undefined ? (receiptOf(current, write)?.digest ?? 0) : 0;
    return { context: '', durable, quorum, updated: { reply, summary } };
  }
  if (verdict === 'unmet') throw new PreconditionFailed(write, found, returnValue);
  if (verdict === 'mismatch') {
    const detail = 'Idempotency-Key: expected a new one, since another write to this key came with it';
    const details = { field: 'Idempotency-Key', outcome: 'not_applied', retryable: false } as const;
    throw new StoreError('idempotency-mismatch', detail, details);
  }
  const returned = verdict === 'repeated' ? valueWrittenBy(write, current) : found;
  if (returned === undefined) return { context: '', durable, quorum };
  const result = { context: '', durable, quorum, written: returned };
  return returnValue ? { ...result, siblings: [returned] } : result;
}

function coordinate(
  deps: LinearizableDeps,
  request: GetRequest | WriteRequest,
  level: QuorumLevel,
  write?: LinearizableWrite,
  isInBatch = false,
): Promise<LinearizableOutcome> {
  return new Promise((resolve, reject) =>
    new LinearizableForwarding(deps, request, level, write, isInBatch, resolve, reject).start(),
  );
}

export class PreconditionFailed extends StoreError {
  constructor(
    { condition }: LinearizableWrite,
    readonly current: SiblingView | undefined,
    /** Whether the client has requested the current value. */
    readonly returnsValue: boolean,
  ) {
    const found = current === undefined ? 'the key has no value' : 'the key has another value';
    const detail = condition?.kind === 'absent' ? 'the key already has a value' : found;
    super('precondition-failed', detail, { outcome: 'not_applied', retryable: false });
  }
}

function rejectParameter(isSet: boolean, field: string): void {
  if (!isSet) return;
  throw new StoreError('bad-parameter', `${field}: not available in linearizable buckets`, { field });
}

/** The value that the write left. A client that retries must not mistake the result of later writes for its own. */
function valueWrittenBy(write: LinearizableWrite, current: Sibling | undefined): SiblingView | undefined {
  const receipt = receiptOf(current, write);
  const { change, ttlMs } = write;
  if (receipt === undefined || change.kind !== 'put') return undefined;
  const { dot, timestamp: fencingToken } = receipt;
  const [found] = valueIn(current);
  if (found !== undefined && sameDot(found.dot, dot)) return found;
  const { value, contentType, meta } = change;
  const writtenMs = timestampMs(fencingToken);
  const expiresMs = ttlMs === undefined ? undefined : expiryTimeMs(fencingToken, writtenMs, ttlMs);
  return { dot, value, contentType, meta, timestampMs: writtenMs, expiresMs, fencingToken };
}

function valueIn(current: Sibling | undefined): readonly SiblingView[] {
  return current === undefined || isAbsent(current) ? [] : [siblingView(current)];
}

/** The choice of a coordinator only depends on whether the write needs disk space. */
const plannedChange = (write: LinearizableWrite | undefined): Put | Delete =>
  write?.change.kind === 'update' ? ANY_PUT : (write?.change ?? DELETE);
const ANY_PUT: Put = { kind: 'put', ...NO_CONTENT };

/** The key's first live owner coordinates, and so serializes all requests. Any owner may serve a fast read. */
class LinearizableForwarding extends Forwarding<LinearizableOutcome> {
  declare protected readonly deps: LinearizableDeps;
  protected readonly planned: PlannedRequest;
  private readonly task: Omit<LinearizableTask, 'timeoutMs' | 'mayHaveBegun'>;
  private readonly withValue: boolean;
  private mayHaveBegun = false;

  constructor(
    deps: LinearizableDeps,
    request: GetRequest | WriteRequest,
    level: QuorumLevel,
    private readonly write: LinearizableWrite | undefined,
    isInBatch: boolean,
    private readonly resolve: (outcome: LinearizableOutcome) => void,
    private readonly reject: (error: unknown) => void,
  ) {
    const withValue = !('change' in request) || request.returnValue;
    super(deps, requireView(deps), request, deps.batched.linearizableWrite, isInBatch && !withValue);
    this.withValue = withValue;
    const key = objectKey(request.bucket, request.key);
    const partition = deps.partitionOf(key);
    const sent = timestampAt(deps.peerClocks.nowMs() - this.ageMs);
    this.task = { partition, key, write, level, sent };
    // Like a blind write, it goes to the key's first owner, whichever node receives it.
    this.planned = { partition, key, change: plannedChange(write), context: undefined, sloppy: false };
  }

  start(): void {
    const { deps, view, task } = this;
    const isOwner = view.owns(deps.self, task.partition);
    if (task.write !== undefined || !isOwner || deps.permissions.actorOf(task.partition) === undefined)
      return this.tryNext();
    const isOneEnough = task.level === 1 || task.level === 'one';
    new FastRead(deps, task, this.deadlineMs, isOneEnough, {
      onChosen: (current, quorum) => this.done({ verdict: 'read', current, durable: 'flush', quorum }),
      onUndecided: () => this.tryNext(),
      failed: (error) => this.failed(isRejection(error.code) ? notApplied(error) : error),
    }).start();
  }

  /** A lost coordinator may still apply the write, so nobody can say that it was not applied. */
  done(outcome: LinearizableOutcome): void {
    const isApplied = outcome.verdict === 'change' || outcome.verdict === 'repeated';
    if (this.mayHaveBegun && !isApplied) return this.onFinalError(this.noCoordinatorError());
    this.log(undefined, {});
    this.resolve(outcome);
  }

  protected onFinalError(error: unknown): void {
    this.log(error instanceof StoreError ? error.code : undefined, {});
    this.reject(this.mayHaveBegun && error instanceof StoreError ? withUnknownOutcome(error) : error);
  }

  protected coordinateLocally(_plan: RequestPlan, timeoutMs: number): void {
    const { deps, task, mayHaveBegun } = this;
    enqueueRequest(deps, { ...task, mayHaveBegun, timeoutMs }, this);
  }

  protected encodeRequest(out: ByteWriter): void {
    const { withValue, mayHaveBegun } = this;
    const { partition, key, write, level, sent } = this.task;
    const { epoch } = this.view;
    writeForwardedTask(out, { epoch, partition, key, write, level, sent, mayHaveBegun, withValue });
  }

  protected readOutcome(reply: ByteReader): LinearizableOutcome {
    return readLinearizableOutcome(reply, this.view);
  }

  /** All but the last candidate get half of the remaining time, in case they hang. */
  protected override attemptTimeoutMs(leftMs: number, isLast: boolean): number {
    return isLast ? leftMs : leftMs / 2;
  }

  /**
   * The next owner takes over, and recognizes an applied write by its receipt. But the write may still be queued at the
   * lost node, so wait until it has timed out there: later, the receipt could be gone and the write applied twice.
   */
  protected onCoordinatorLost(reply: NoReply, untilMs: number): void {
    const { clock } = this.deps;
    const reason = reply.kind === 'failed' ? reply.reason : reply.message;
    if (this.write === undefined) return this.declined(reason);
    this.mayHaveBegun = true;
    clock.after(Math.max(0, untilMs - clock.monotonicMs()), () => this.declined(reason));
  }

  protected noCoordinatorError(): StoreError {
    const { declines, mayHaveBegun, write, ageMs } = this;
    if (mayHaveBegun) {
      const detail = 'the coordinating node has not responded in time; the write may have been applied';
      return new StoreError('quorum-not-met', detail, { outcome: 'unknown', retryable: true });
    }
    const { code, reason = 'too few owners can be reached' } = declines.findLast((one) => one.code !== undefined) ?? {};
    const outcome = write === undefined ? {} : ({ outcome: 'not_applied' } as const);
    // A node that has just started lacks the history for an old write, but soon has it for a new one.
    const isNew = write !== undefined && ageMs === 0;
    const isReported = code === 'disk-full' || code === 'overloaded' || (isNew && code === 'not-ready');
    return new StoreError(isReported ? code : 'quorum-impossible', reason, { ...outcome, retryable: true });
  }

  /** The time since the client first sent the write, by its own account. */
  private get ageMs(): number {
    return ('ageMs' in this.request ? this.request.ageMs : undefined) ?? 0;
  }
}

/** Coordinates the request on this node, in the next round for its key. */
export function enqueueRequest(
  deps: LinearizableDeps,
  task: LinearizableTask,
  listener: OutcomeListener<LinearizableOutcome>,
): void {
  deps.queues.enqueue(new QueuedRequest(deps.clock, task, listener), (requests, onEnd) => {
    try {
      const round = new PaxosRound(deps, requests, onEnd);
      for (const request of requests) request.round = round;
      round.start();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      onEnd([]);
      for (const request of requests) request.failed(notApplied(error));
    }
  });
}

/** Coordinates requests that other nodes have forwarded. */
export function linearizableHandler(deps: LinearizableDeps): RequestHandler {
  return coordinatorHandler<LinearizableOutcome>(deps, (body, view) => {
    const task = readForwardedTask(body, deps.readUpdate);
    deps.replicas.ownership.check(task);
    requireKnownQuorum(view, { total: task.level, owners: 0 });
    return {
      begin: (timeoutMs, listener) => enqueueRequest(deps, { ...task, timeoutMs }, listener),
      writeOutcome: (out, outcome) => writeLinearizableOutcome(out, view, outcome, task.withValue),
    };
  });
}
