/** A client's write to an eventual bucket (siblings or LWW): checks the request, runs its machine, makes the result. */

import { EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import { isSloppyBucket, lwwUntil } from '../../../core/cluster/bucket-properties.ts';
import { NO_FACTS } from '../../../core/contexts/context-facts.ts';
import { type OpenedContext, openContext, sealContext } from '../../../core/contexts/context-token.ts';
import { onlyRemoves } from '../../../core/crdt/operation.ts';
import { type NodeId, type ObjectKey, objectKey } from '../../../core/ids.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { LWW_FOREVER } from '../../../core/versions/kind.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { PROOF_DELAY_MS } from '../../replica/expiry/lww-proof.ts';
import type { AttemptKind, WriteToStore } from '../../replica/writes/client-write.ts';
import type { NewVersions } from '../../replica/writes/new-versions.ts';
import { type WriteRequest, type WriteResult, withReadFallbacks } from '../api.ts';
import { localZone, ttlMsOf } from '../coordinator-deps.ts';
import { type Caller, driveLane } from '../driver/driver.ts';
import type { Exchange } from '../driver/exchange.ts';
import type { WriteExplanation } from '../explanation.ts';
import { requireClientView } from '../outdated-view.ts';
import type { ReadDeps } from '../read/eventual-reads.ts';
import type { Recovery, WriteTimes } from '../restartable-request.ts';
import { requireQuorum } from '../routing/request-plan.ts';
import { visibleSiblings } from '../visible-siblings.ts';
import { firstOf } from './by-place.ts';
import { explainWrite } from './explain-write.ts';
import { LaneWrite } from './lane-write.ts';
import { type Entrant, Lanes } from './lanes.ts';
import { rankOf } from './read-before-write.ts';
import { readLevelOf } from './read-level.ts';
import type { StoreDeps } from './store-here.ts';
import type { TouchedBuckets } from './touched-buckets.ts';
import { WriteMachine } from './write-machine.ts';
import type {
  AppliedWrite,
  AppliedWrites,
  WriteChannels,
  WriteMessage,
  WriteReplies,
  WriteTask,
} from './write-messages.ts';
import { mayEndAtMinority, policyOf } from './write-policy.ts';

export interface EventualDeps extends ReadDeps, StoreDeps {
  readonly versions: Pick<NewVersions, 'receiptFor'>;
  readonly writeChannels: WriteChannels;
  readonly lanes: Lanes<ClientWrite>;
  readonly isSuspect: (node: NodeId) => boolean;
  readonly counts: WriteCounts;
  readonly touchedBuckets: TouchedBuckets;
}

export interface WriteCounts {
  /** Writes that wanted the summaries of a majority, and went on without. */
  unchecked: number;
  /** Forwards to a further coordinator, because the others were slow. */
  hedged: number;
}

export function writeEventual(
  deps: EventualDeps,
  request: WriteRequest,
  batchSize: number,
  times: WriteTimes,
  recovery?: Recovery<WriteResult>,
): Promise<WriteResult> {
  try {
    const task = checkedTask(deps, request, batchSize, times.arrivedAt);
    times.arrivedAt = task.arrivedAt;
    return (task.isLww ? runLwwWrite : runWrite)(deps, request, task, recovery);
  } catch (error) {
    return Promise.reject(error);
  }
}

const LWW_RETRY_MS_MIN = 2 * PROOF_DELAY_MS.urgent;

/**
 * Under LWW, a key reaches the limit of siblings only with superseded values. Its owner keeps them until the
 * metadata leader confirms that the bucket still uses LWW (rule drop-on-proof). That is under way, so the write retries.
 */
function runLwwWrite(
  deps: EventualDeps,
  request: WriteRequest,
  task: WriteTask,
  recovery?: Recovery<WriteResult>,
  wholeMs = request.timeoutMs,
): Promise<WriteResult> {
  const { clock } = deps;
  const endMs = clock.monotonicMs() + request.timeoutMs;
  return runWrite(deps, request, task).catch(async (error: unknown) => {
    const isFull =
      error instanceof StoreError && error.code === 'sibling-limit' && error.details.outcome === 'not_applied';
    if (!isFull) return recovery?.recover(error, endMs - wholeMs) ?? Promise.reject(error);
    // The pauses grow with the time waited, since there may be no leader.
    const leftMs = endMs - clock.monotonicMs();
    await sleep(clock, Math.max(0, Math.min(leftMs, Math.max(LWW_RETRY_MS_MIN, (wholeMs - leftMs) / 4))));
    const timeoutMs = Math.floor(endMs - clock.monotonicMs());
    if (timeoutMs < LWW_RETRY_MS_MIN) throw error;
    return runLwwWrite(deps, { ...request, timeoutMs }, { ...task, batchSize: 0 }, recovery, wholeMs);
  });
}

export function runWrite(
  deps: EventualDeps,
  request: WriteRequest,
  task: WriteTask,
  recovery?: Recovery<WriteResult>,
): Promise<WriteResult> {
  return new Promise((resolve, reject) =>
    deps.lanes.add(new ClientWrite(deps, request, task, recovery, resolve, reject)),
  );
}

/** The lanes of the writes that this node has received from clients. */
export function clientLanes(deps: Omit<EventualDeps, 'lanes'>): Lanes<ClientWrite> {
  return new Lanes(deps, {
    areAlike: ({ task: one }, { task: other }) =>
      one.policy === other.policy && one.r === other.r && one.batchSize === other.batchSize,
    // Forwarded writes get one reply, so one key that the owner must fetch first would delay other clients.
    goesAlone: ({ task: { batchSize, view, write } }) => batchSize === 0 && !view.owns(deps.self, write.partition),
    start({ writes, startedMs, timeoutMs }) {
      const [machine, { batchSize }] = [new WriteMachine(deps, writes), firstOf(writes).task];
      driveLane(deps, { machine, channels: deps.writeChannels, startedMs, timeoutMs, batchSize }, writes);
    },
  });
}

/** A write whose client waits for the result. It is a class, so that a write allocates no closures. */
class ClientWrite
  extends LaneWrite
  implements Entrant, Caller<WriteMessage, WriteReplies, AppliedWrites, WriteExplanation>
{
  constructor(
    private readonly deps: EventualDeps,
    readonly request: WriteRequest,
    task: WriteTask,
    private readonly recovery: Recovery<WriteResult> | undefined,
    private readonly resolve: (result: WriteResult | Promise<WriteResult>) => void,
    private readonly reject: (error: unknown) => void,
  ) {
    super(task);
  }

  get view(): MembershipView {
    return this.task.view;
  }

  get timeoutMs(): number {
    return this.request.timeoutMs;
  }

  explain(
    exchanges: readonly Exchange<WriteMessage, WriteReplies>[],
    outcome: AppliedWrites | StoreError,
  ): WriteExplanation {
    return explainWrite(this, exchanges, outcome instanceof StoreError ? outcome : outcome.get(this));
  }

  done(applied: AppliedWrites, explanation: WriteExplanation | undefined): void {
    const { deps } = this;
    deps.counts.unchecked += Number(this.hasMissedMajority);
    deps.counts.hedged += this.hedges;
    this.resolve(resultOf(deps, this, applied.get(this), explanation));
  }

  failed(error: unknown, startedMs: number): void {
    if (this.recovery === undefined) this.reject(error);
    else this.resolve(this.recovery.recover(error, startedMs));
  }
}

/** Errors: not-ready, wrong-type, not-supported, conditional-unsupported, bad-parameter, bad-context. */
export function checkedTask(
  deps: EventualDeps,
  request: WriteRequest,
  batchSize: number,
  firstArrivedAt = NO_TIMESTAMP,
): WriteTask {
  const { bucket, change, returnValue } = request;
  const view = requireClientView(deps);
  if (change.kind === 'patch') {
    const remedies = 'use a bucket with {"conflict":"linearizable"}, or a map, which merges changes of its fields';
    const detail = `concurrent patches in ${bucket} would lose changes: ${remedies}`;
    throw new StoreError('conditional-unsupported', detail, { outcome: 'not_applied', retryable: false });
  }
  if (change.kind === 'update') {
    const detail = `${bucket} is not linearizable: set its property conflict to refuse before its first use`;
    throw new StoreError('wrong-type', detail, { outcome: 'not_applied', retryable: false });
  }
  if (change.kind === 'operate' && (change.bounds !== undefined || change.keepsTtl === true)) {
    const bound = change.bounds?.min === undefined ? 'max' : 'min';
    const field = change.bounds === undefined ? 'keepttl' : bound;
    const reason = `the owners in ${bucket} accept increments without asking each other`;
    const detail = `${field} needs a bucket with {"conflict":"linearizable"}: ${reason}`;
    throw new StoreError('conditional-unsupported', detail, { field, outcome: 'not_applied', retryable: false });
  }
  const key = objectKey(bucket, request.key);
  const quorum = requireQuorum(view, 'w', bucket, request.w, request.pw);
  const opened = request.context === undefined ? undefined : openToken(deps, view, key, request.context);
  const isLww = lwwUntil(view.state, key) === LWW_FOREVER;
  const write: WriteToStore = {
    epoch: view.epoch,
    partition: deps.partitionOf(key),
    key,
    w: quorum.total,
    pw: quorum.owners,
    sloppy: request.sloppy ?? isSloppyBucket(view.state, bucket),
    returnValue,
    context: opened?.context ?? (request.isNewKey && !isLww ? EMPTY_DOTS : undefined),
    change,
    ttlMs: ttlMsOfWrite(view, request),
    idempotencyKey: request.idempotencyKey,
    receipts: opened?.receipts,
    sums: opened?.sums,
    timestamp: undefined,
    isTimestampFinal: false,
    isUnchecked: false,
    mayEndAtMinority: false,
    attempt: attemptOf(request),
    rank: opened && rankOf(request, opened.timestamp, isLww),
    majorityZone: undefined,
    isBlind: false,
  };
  const zone = localZone(deps, view);
  const r = readLevelOf(view, request);
  const readAt = opened?.timestamp;
  const policy = policyOf(write, isLww);
  let arrivedAt = NO_TIMESTAMP;
  if (firstArrivedAt !== NO_TIMESTAMP) arrivedAt = firstArrivedAt;
  else if (policy.readsForReceipt) arrivedAt = deps.hlc.next(readAt ?? NO_TIMESTAMP);
  else if (write.attempt === 'first' && !isLww) arrivedAt = deps.hlc.next(NO_TIMESTAMP);
  return {
    write,
    policy,
    view,
    zone,
    batchSize,
    isLww,
    isRankedDelete: change.kind === 'delete' && !isLww && mayRankDelete(view, write, r),
    r,
    isForwarded: false,
    arrivedAt,
    firstSentMs: firstSentMsOf(deps, request, write),
    readAt,
  };
}

/** The bucket's `ttl` does not apply to a removal (rule operations-keep-expiry). */
function ttlMsOfWrite(view: MembershipView, request: WriteRequest): number | undefined {
  const { change, ttlMs } = request;
  if (change.kind !== 'operate') return ttlMsOf(view, request);
  return ttlMs !== undefined || onlyRemoves(change.operation) ? ttlMs : ttlMsOf(view, request);
}

/** The majority that a delete reads must be the one that it waits for: of all owners, or of those in its zone. */
function mayRankDelete(view: MembershipView, write: WriteToStore, r: QuorumLevel | undefined): boolean {
  const isSameMajority = r === undefined || (r === 'local_quorum') === (write.w === 'local_quorum');
  return isSameMajority && !mayEndAtMinority(view.state, write);
}

/** The receipts of operations stay for a time, however many follow. */
function firstSentMsOf(
  deps: EventualDeps,
  { ageMs = 0 }: WriteRequest,
  { attempt, change }: WriteToStore,
): number | undefined {
  if (attempt !== 'retry' || change.kind === 'operate') return undefined;
  return Math.max(0, Math.floor(deps.peerClocks.nowMs() - ageMs));
}

function attemptOf({ ageMs, idempotencyKey }: WriteRequest): AttemptKind {
  if (ageMs === 0) return 'first';
  return ageMs === undefined || idempotencyKey === undefined ? 'unknown' : 'retry';
}

function openToken(deps: EventualDeps, view: MembershipView, key: ObjectKey, token: string): OpenedContext {
  const opened = openContext(key, token, deps.tokenMac(view));
  if (opened !== undefined) {
    deps.hlc.observe(opened.timestamp);
    return opened;
  }
  const detail =
    'Causal-Context: expected an unchanged token that this cluster issued for this key. If it is of an old release, read the key again';
  throw new StoreError('bad-context', detail, { field: 'Causal-Context' });
}

function resultOf(
  deps: EventualDeps,
  { task: { view }, write, readFallbacks }: LaneWrite,
  applied: AppliedWrite,
  explanation: WriteExplanation | undefined,
): WriteResult {
  const { durable, container, sums } = applied;
  const quorum = withReadFallbacks(applied.quorum, readFallbacks);
  const facts = { receipts: receiptsAfter(deps, write, applied), sums };
  const context = sealContext(write.key, applied.context, deps.hlc.last, [applied], deps.tokenMac(view), facts);
  if (explanation !== undefined) return { context, durable, quorum, explanation };
  if (!write.returnValue) return { context, durable, quorum };
  return { context, durable, quorum, siblings: visibleSiblings(deps, write.key, container.siblings) };
}

/** The receipts of this write and of those that it has replaced, in case the next coordinator has yet to get them. */
function receiptsAfter(
  { versions, hlc }: EventualDeps,
  write: WriteToStore,
  { dot }: AppliedWrite,
): readonly EncodedReceipt[] {
  const { change, receipts = NO_FACTS.receipts, timestamp = hlc.last } = write;
  const own = change.kind === 'operate' ? undefined : versions.receiptFor(write, dot, timestamp);
  return own === undefined ? receipts : [own, ...receipts.filter((one) => !one.isSameWrite(own))];
}
