/** Requests for keys of linearizable buckets, at the node that receives them from clients. */

import { sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import {
  expiryTimeMs,
  NO_TIMESTAMP,
  type Timestamp,
  timestampAt,
  timestampMs,
} from '../../../core/causality/timestamp.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import type { Condition } from '../../../core/condition.ts';
import type { HedgeDelay } from '../../../core/hedging/hedge-delay.ts';
import { MISMATCH_DETAIL } from '../../../core/idempotency/mismatch.ts';
import { type NodeId, type ObjectKey, objectKey } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import type { CurrentValue, Update } from '../../../core/key-change.ts';
import { isPaged, totalsOfHead } from '../../../core/pages/head.ts';
import type { PageSource } from '../../../core/pages/page.ts';
import { PATCH_STEP_BYTES } from '../../../core/patches/patch.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { isAbsent } from '../../../core/reduction/linearizable.ts';
import { hasLock, withLock } from '../../../core/versions/lock.ts';
import { NO_CONTENT } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { PageAccess, StagedPages } from '../../../platform/contracts/page-access.ts';
import { isRejection } from '../../../platform/rpc/transport/rejection.ts';
import type {
  GetRequest,
  GetResult,
  SiblingView,
  WriteRequest,
  WriteResult,
} from '../../../replication/coordinator/api.ts';
import { requireView, ttlMsOf } from '../../../replication/coordinator/coordinator-deps.ts';
import { drive } from '../../../replication/coordinator/driver/driver.ts';
import { requireClientView } from '../../../replication/coordinator/outdated-view.ts';
import type { WriteTimes } from '../../../replication/coordinator/restartable-request.ts';
import { requireQuorum } from '../../../replication/coordinator/routing/request-plan.ts';
import { siblingView } from '../../../replication/coordinator/visible-siblings.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import { checkNotDeleting } from '../../../replication/replica/deleted-buckets.ts';
import type { NewVersions } from '../../../replication/replica/writes/new-versions.ts';
import { mayBeChosenLater } from '../paxos/acceptor.ts';
import { IncrementUpdate } from '../paxos/increment-update.ts';
import {
  hasExpired,
  isConditionalPiece,
  isPatchWrite,
  type LinearizableWrite,
  lastWriteOf,
  receiptOf,
} from '../paxos/linearizable-write.ts';
import { leaseEnded } from '../paxos/page-lease.ts';
import { type PatchSettings, PatchUpdate } from '../paxos/patch-update.ts';
import { TOUCHED } from '../paxos/touch-update.ts';
import type { FastReadMachine } from '../proposer/fast-read-machine.ts';
import {
  acceptsOneOwner,
  hasLargeValue,
  type LinearizableKey,
  type LinearizableOutcome,
} from '../proposer/key-queues.ts';
import { fastRead } from '../proposer/paxos-round.ts';
import type { ProposalStorage } from '../proposer/proposal-storage.ts';
import { type CounterDeps, counterAfter, incrementOf, refusalOf } from './counters.ts';
import { AttemptChannel } from './forwarded-tasks.ts';
import type { LargePatches } from './large-patches.ts';
import { patchOf, patchRefusal, withPatchedValue } from './patches.ts';
import { PreconditionFailed } from './precondition-failed.ts';
import type { ProposerDeps } from './proposers.ts';
import { RequestMachine, type RequestMessage, type RequestReply, type RequestResult } from './request-machine.ts';

/** What linearizable buckets need of collections. A large one is *paged*: its key holds only a head. */
export interface CollectionValues extends Pick<ProposalStorage, 'pagesOf'>, Pick<PatchSettings, 'typeOf'> {
  readerOf(key: ObjectKey, timeoutMs: number): PageAccess;
  /** Replaces a head by the value in one piece. Errors: value-too-large, quorum-impossible. */
  wholeValue(head: SiblingView, pages: PageAccess, valueBytes: number): Promise<SiblingView>;
  /** As `wholeValue`, but a value that is too large is only described. */
  shownValue(head: SiblingView, pages: PageAccess, valueBytes: number): Promise<SiblingView>;
  /** When a put is due whose pages are stored from now on: see ../paxos/page-lease.ts. */
  dueTime(key: ObjectKey, staged: StagedPages, timeoutMs: number): Timestamp;
  /** Stores the pages of a put. */
  stage(key: ObjectKey, staged: StagedPages, due: Timestamp, timeoutMs: number): Promise<void>;
  canTouch(value: CurrentValue, pages: PageSource | undefined): boolean;
}

export interface LinearizableDeps extends ProposerDeps, Pick<CounterDeps, 'checksum32'> {
  readonly newIdempotencyKey: () => string;
  /** The node's size limit of one value. */
  readonly valueBytes: number;
  readonly collections: CollectionValues;
  readonly touch: Update;
  readonly largePatches: LargePatches;
  readonly versions: Pick<NewVersions, 'digest'>;
}

/**
 * Errors: conflict, if the bucket is being deleted; not-ready, if it is converting: eventual and linearizable writes must
 * never mix.
 */
export function requireServing(deps: LinearizableDeps, bucket: string): void {
  const { state } = requireClientView(deps);
  checkNotDeleting(state, bucket);
  if (consistencyOf(state, bucket) !== 'converting') return;
  const detail = `${bucket} is becoming linearizable: if that change was interrupted, repeat it`;
  throw new StoreError('not-ready', detail, { outcome: 'not_applied', retryable: true });
}

/**
 * `seen`: a version that a change feed has found at one owner. While that may still replace the chosen version, the
 * read fails with quorum-impossible, so that the feed does not move past a change that it has not reported.
 */
export async function readLinearizable(
  deps: LinearizableDeps,
  request: GetRequest,
  seen?: Sibling | undefined,
): Promise<GetResult> {
  requireServing(deps, request.bucket);
  rejectParameter(request.explain === true, 'explain');
  rejectParameter(request.dot !== undefined, 'dot');
  const { total } = requireQuorum(requireView(deps), 'r', request.bucket, request.r, request.pr);
  const outcome = await coordinate(deps, request, total);
  if (mayBeChosenLater(seen, outcome.current))
    throw new StoreError('quorum-impossible', 'the owners have yet to agree on the latest version', {
      retryable: true,
    });
  // Only a read from one owner gets a locked version, which is not agreed to have expired.
  const unlocked = outcome.current && hasLock(outcome.current) ? withLock(outcome.current, undefined) : undefined;
  const isExpired = unlocked !== undefined && hasExpired(unlocked, deps.peerClocks.nowMs());
  return resultOfRead(deps, request, isExpired ? { ...outcome, current: undefined } : outcome);
}

/** It is a promise only for a paged value. Errors: value-too-large, quorum-impossible. */
export function resultOfRead(
  deps: LinearizableDeps,
  request: GetRequest,
  { current, quorum }: LinearizableOutcome,
): GetResult | Promise<GetResult> {
  const found = valueIn(current);
  if (found === undefined) return { siblings: [], context: '', quorum, lastWrite: lastWriteOf(current) };
  if (!isPaged(found)) return { siblings: [found], context: '', quorum };
  const pages = deps.collections.readerOf(objectKey(request.bucket, request.key), request.timeoutMs);
  const resultWith = (shown: SiblingView): GetResult => ({ siblings: [shown], context: '', quorum });
  if (request.paged === true) return resultWith({ ...found, pages });
  return deps.collections.wholeValue(found, pages, deps.valueBytes).then(resultWith);
}

export async function writeLinearizable(
  deps: LinearizableDeps,
  request: WriteRequest,
  batchSize: number,
  times: WriteTimes,
): Promise<WriteResult> {
  requireServing(deps, request.bucket);
  rejectParameter(request.explain === true, 'explain');
  const { bucket, returnValue } = request;
  const change = changeOf(deps, request);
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
    // Every write needs a key, by which proposers recognize this node's own hedges.
    idempotencyKey: request.idempotencyKey ?? deps.newIdempotencyKey(),
    tag: tagOf(deps, request, change),
  };
  if (request.staged !== undefined) await stage(deps, request, request.staged, times);
  times.sent ??= firstSent(deps, request);
  // The reply may raise the folder's format, although the proposer has decided before that.
  const { recordsAlone } = deps.removals;
  const outcome = await coordinate(deps, request, total, write, batchSize, times.sent);
  const { verdict, current, quorum } = outcome;
  if (verdict === 'late') throw leaseEnded();
  const found = valueIn(current);
  if (verdict === 'mismatch') throw idempotencyMismatch();
  if (verdict === 'unmet') throw await conditionFailure(deps, request, found);
  if (recordsAlone && isRemoval(deps, request)) deps.removals.recordAlone(objectKey(bucket, request.key));
  if (change === deps.touch) return resultOfTouch(write, outcome);
  if (change instanceof IncrementUpdate) {
    if (verdict === 'unneeded') throw refusalOf(change, found);
    const result = resultOfReceipt(write, outcome);
    if (!returnValue || result.written === undefined) return result;
    const shown = counterAfter(result.written, receiptOf(current, write)?.sum, found);
    return shown === undefined ? result : { ...result, written: shown, siblings: [shown] };
  }
  if (change instanceof PatchUpdate) {
    deps.largePatches.note(bucket, hasLargeValue(outcome));
    if (verdict === 'unneeded') throw patchRefusal(outcome);
    const result = resultOfReceipt(write, outcome);
    return returnValue ? withPatchedValue(result, found) : result;
  }
  if (change.kind === 'update') {
    const { reply } = outcome;
    const shortReply = reply === undefined ? (receiptOf(current, write)?.tag ?? 0) : 0;
    const updated = { reply, shortReply };
    // Only a client that sends conditions needs the version, and a busy key has many receipts to search.
    if (isConditionalPiece(write)) return { ...resultOfReceipt(write, outcome), updated };
    return { context: '', durable: 'flush', quorum, updated };
  }
  const returned = verdict === 'repeated' ? valueWrittenBy(write, current) : found;
  if (returned === undefined) return { context: '', durable: 'flush', quorum };
  const result: WriteResult = { context: '', durable: 'flush', quorum, written: returned };
  return returnValue ? { ...result, siblings: [returned] } : result;
}

/** Legacy: a proposer of release 0.15.0 does not tell, so this node tries the update on a missing key. */
const isRemoval = ({ peerClocks }: LinearizableDeps, { change }: WriteRequest): boolean =>
  change.kind === 'update'
    ? change.apply(undefined, peerClocks.nowMs()).removal !== undefined
    : change.kind === 'delete';

export function changeOf(deps: LinearizableDeps, request: WriteRequest): LinearizableWrite['change'] {
  const { change } = request;
  if (change.kind === 'patch') return patchOf(deps, request, change);
  if (change.kind !== 'operate') return change.kind === 'touch' ? deps.touch : change;
  return incrementOf(deps, request, change);
}

/** The digest detects a reused key. A generated key is never reused, and most updates get their tag later. */
function tagOf(deps: LinearizableDeps, { idempotencyKey }: WriteRequest, change: LinearizableWrite['change']): number {
  if (change.kind === 'update') return change.digest ?? 0;
  return idempotencyKey === undefined ? 0 : deps.versions.digest({ change });
}

export function unmetCondition(condition: Condition | undefined, found: SiblingView | undefined, returnsValue = false) {
  const other = found === undefined ? 'the key has no value' : 'the key has another value';
  return new PreconditionFailed(
    condition?.kind === 'absent' ? 'the key already has a value' : other,
    found,
    returnsValue,
  );
}

async function conditionFailure(deps: LinearizableDeps, request: WriteRequest, found: SiblingView | undefined) {
  const { bucket, key, condition, returnValue, timeoutMs } = request;
  if (!returnValue || found === undefined || !isPaged(found)) return unmetCondition(condition, found, returnValue);
  // The client must not get a head. If its pages cannot be read, the error without the value is enough.
  const pages = deps.collections.readerOf(objectKey(bucket, key), timeoutMs);
  const shown = await deps.collections.shownValue(found, pages, deps.valueBytes).catch((error: unknown) => {
    if (!(error instanceof StoreError)) throw error;
  });
  return unmetCondition(condition, shown ?? found, shown !== undefined);
}

export function idempotencyMismatch(): StoreError {
  const details = { field: 'Idempotency-Key', outcome: 'not_applied', retryable: false } as const;
  return new StoreError('idempotency-mismatch', MISMATCH_DETAIL, details);
}

/** Errors: not-found, wrong-type. */
function resultOfTouch(write: LinearizableWrite, outcome: LinearizableOutcome): WriteResult {
  const { verdict, current, quorum } = outcome;
  if (verdict === 'unneeded') {
    const details = { outcome: 'not_applied', retryable: false, epoch: quorum.epoch } as const;
    if (isAbsent(current)) throw new StoreError('not-found', 'the key does not exist', details);
    throw new StoreError('wrong-type', 'the key holds a hash with expiring fields: use EXPIRE', details);
  }
  if (receiptOf(current, write)?.tag !== TOUCHED) throw idempotencyMismatch();
  return resultOfReceipt(write, outcome);
}

/** Returns the dot and fencing token of the write, even if other writes have followed. */
function resultOfReceipt(write: LinearizableWrite, { current, quorum }: LinearizableOutcome): WriteResult {
  const receipt = receiptOf(current, write);
  if (receipt === undefined) return { context: '', durable: 'flush', quorum };
  const { dot, timestamp: fencingToken } = receipt;
  const written = { ...NO_CONTENT, dot, timestampMs: timestampMs(fencingToken), fencingToken };
  return { context: '', durable: 'flush', quorum, written };
}

/** Stores the pages of a put. Errors: not-ready, value-too-large, quota-exceeded, disk-full, quorum-impossible. */
function stage(deps: LinearizableDeps, request: WriteRequest, staged: StagedPages, times: WriteTimes): Promise<void> {
  const { change, timeoutMs } = request;
  invariant(change.kind === 'put' && isPaged(change), 'only a head has pages');
  invariant(request.idempotencyKey === undefined, 'no client retries the put of a head');
  const key = objectKey(request.bucket, request.key);
  const bytesMax = deps.replicas.capacity.collectionBytesOf(key);
  if (totalsOfHead(change.value).contentBytes > bytesMax)
    throw new StoreError('value-too-large', `the value would have more than ${bytesMax} bytes`);
  // The round checks the quota too, but by then all these pages would have taken their space.
  if (staged.isShrinking !== true) deps.replicas.quotas.check(key, staged.bytes);
  // All copies of a page must have one birth, which follows from this time.
  times.sent ??= deps.collections.dueTime(key, staged, timeoutMs);
  return deps.collections.stage(key, staged, times.sent, timeoutMs);
}

export interface KeyRead extends GetRequest {
  /** Another node need not send the value. */
  readonly isHeadEnough?: boolean;
}

/** Runs the request's machine. `write` is undefined for a read. `waits`: whether it waits for a locked key. */
export function coordinate(
  deps: LinearizableDeps,
  request: KeyRead | WriteRequest,
  level: QuorumLevel,
  write?: LinearizableWrite,
  batchSize = 0,
  sent = firstSent(deps, request),
  waits = true,
): Promise<LinearizableOutcome> {
  const { proposers, acceptorCalls, clock } = deps;
  const startedMs = clock.monotonicMs();
  const view = requireView(deps);
  const key = objectKey(request.bucket, request.key);
  const partition = deps.partitionOf(key);
  const isStep = write?.step !== undefined;
  const withValue =
    'change' in request
      ? request.returnValue || (request.change.kind === 'operate' && !isStep)
      : request.isHeadEnough !== true;
  const task = { epoch: view.epoch, partition, key, write, level, sent, withValue };
  const isBatched = batchSize > 0 && !withValue;
  const hedgeDelay = hedgeDelayOf(deps, request, isBatched, isStep);
  const attempts = new AttemptChannel(deps, view, task, isBatched, hedgeDelay);
  const waiting = {
    leftMs: () => startedMs + request.timeoutMs - clock.monotonicMs(),
    usualMs: (owner: NodeId) => Math.max(hedgeDelay.delayMs, attempts.patienceMs(owner)),
    // A transaction waits only for keys that it has tried to lock without waiting.
    isLocked: write?.step?.kind === 'lock',
  };
  const machine = new RequestMachine({
    write,
    origin: write === undefined ? undefined : deps.hlc.next(NO_TIMESTAMP),
    isRetry: ageOf(request) > 0,
    withValue,
    needsAll: level === 'all' || level === view.state.n,
    fastRead: write === undefined ? fastReadOf(deps, view, task) : undefined,
    proposers: () => proposers.inOrder(view, partition, write),
    isOverdue: (owner) => clock.monotonicMs() - startedMs >= proposers.overdueAfterMs(view, partition, owner),
    waiting: waits ? waiting : undefined,
  });
  return new Promise((resolve, reject) =>
    drive<RequestMessage, RequestReply, RequestResult>(deps, {
      machine,
      channels(message) {
        if (message.kind !== 'attempt') return acceptorCalls.channelOf(message);
        // An attempt that waits must not hold up the replies of a batch, nor raise the hedge delay.
        return message.waitMs === undefined ? attempts : new AttemptChannel(deps, view, task, false, undefined);
      },
      timeoutMs: request.timeoutMs,
      batchSize: Math.max(batchSize, weightOf(write)),
      request: isStep ? undefined : request,
      done({ outcome, overtaken }) {
        for (const owner of overtaken) deps.detector.peerLateness.overtaken(owner, clock.monotonicMs());
        resolve(outcome);
      },
      failed: reject,
    }),
  );
}

function hedgeDelayOf(
  deps: LinearizableDeps,
  request: GetRequest | WriteRequest,
  isBatched: boolean,
  isStep: boolean,
): HedgeDelay {
  const { read, write, batch, step, largePatch } = deps.proposers.hedgeDelays;
  if (!('change' in request)) return read;
  const { bucket, change } = request;
  if (change.kind === 'patch' && (change.text.length >= PATCH_STEP_BYTES || deps.largePatches.areUsualIn(bucket)))
    return largePatch;
  if (isStep) return step;
  return isBatched ? batch : write;
}

const firstSent = ({ peerClocks }: LinearizableDeps, request: GetRequest | WriteRequest): Timestamp =>
  isOfUnknownAge(request) ? NO_TIMESTAMP : timestampAt(peerClocks.nowMs() - ageOf(request));

const ageOf = (request: GetRequest | WriteRequest): number => ('ageMs' in request ? request.ageMs : undefined) ?? 0;

const isOfUnknownAge = (request: GetRequest | WriteRequest): boolean =>
  'change' in request && request.idempotencyKey !== undefined && request.ageMs === undefined;

const LARGE_UPDATE_BYTES = 2048;
/** An update of this size, about two members of a sorted set, takes at most as long as one write of a batch. */
const UPDATE_BYTES_PER_WRITE = 48;

/**
 * A large update is hedged as late as a batch of that many writes: two proposers would both do all of its work. The size
 * of a patch says little about its time, so large patches have a hedge delay of their own instead.
 */
function weightOf(write: LinearizableWrite | undefined): number {
  const bytes = write?.change.kind === 'update' && !isPatchWrite(write) ? write.change.input.length : 0;
  return bytes < LARGE_UPDATE_BYTES ? 0 : Math.floor(bytes / UPDATE_BYTES_PER_WRITE);
}

/** Undefined unless this node can vote on the key. */
function fastReadOf(deps: LinearizableDeps, view: MembershipView, key: LinearizableKey): FastReadMachine | undefined {
  if (!view.owns(deps.self, key.partition) || deps.servingState.actorOf(key.partition) === undefined) return undefined;
  try {
    return fastRead(deps, key, acceptsOneOwner(key));
  } catch (error) {
    if (error instanceof StoreError && isRejection(error.code)) return undefined;
    throw error;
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
  const found = valueIn(current);
  if (found !== undefined && sameDot(found.dot, dot)) return found;
  const { value, contentType, meta } = change;
  const writtenMs = timestampMs(fencingToken);
  const expiresMs = ttlMs === undefined ? undefined : expiryTimeMs(fencingToken, writtenMs, ttlMs);
  return { dot, value, contentType, meta, timestampMs: writtenMs, expiresMs, fencingToken };
}

export const valueIn = (current: Sibling | undefined): SiblingView | undefined =>
  current === undefined || isAbsent(current) ? undefined : siblingView(current);
