import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import type { Epoch, ObjectKey } from '../../../core/ids.ts';
import { PATCH_STEP_BYTES } from '../../../core/patches/patch.ts';
import { isOne, type QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { StoreError, tryStore } from '../../../platform/contracts/errors.ts';
import type { Clock, Store, Timer } from '../../../platform/contracts/ports.ts';
import type { OutcomeListener, QuorumReport } from '../../../replication/coordinator/api.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import type { Verdict } from '../paxos/linearizable-write.ts';
import { turnOf } from '../paxos/lock-steps.ts';
import type { ProposedRequest } from '../paxos/proposer.ts';
import type { ProposedReply } from '../paxos/updates.ts';

export const WAITING_MAX = 1000;
/** Maximum number of requests per round. The version that it creates has a receipt of each write. */
const ROUND_MAX = 64;
/** A round takes no further patch once its patches process this much: it may have to compute them in one tick. */
const ROUND_PATCH_BYTES = 256 * 1024;

/** Call `onEnd` once, before the requests get their responses. */
export type BeginRound = (
  requests: readonly QueuedRequest[],
  onEnd: (retryAlone: readonly QueuedRequest[]) => void,
) => void;

/**
 * Serializes the requests for a key, since concurrent ballots would only preempt each other. Requests that wait
 * together share a round, with its messages and flushes (group commit).
 */
export class KeyQueues {
  /** For each key with a round in flight, the requests that wait for the next one. */
  private readonly waiting = new Map<ObjectKey, QueuedRequest[]>();

  constructor(
    private readonly clock: Clock,
    private readonly store: Pick<Store, 'read'>,
  ) {}

  /** The requests are for this key. An unlock is never turned away, since all others wait for it. */
  enqueue(key: ObjectKey, requests: QueuedRequest[], begin: BeginRound): void {
    const others = this.waiting.get(key);
    if (others === undefined) {
      this.waiting.set(key, requests);
      this.run(key, begin);
      return;
    }
    for (const request of requests)
      if (others.length < WAITING_MAX || request.task.write?.step?.kind === 'unlock') others.push(request);
      else request.failed(tooManyWaiting());
  }

  /** Starts the next round. Rounds that end synchronously continue in this loop, without recursion. */
  private run(key: ObjectKey, begin: BeginRound): void {
    let isBeginning = true;
    let isDone = true;
    const onEnd = (retryAlone: readonly QueuedRequest[]): void => {
      for (const request of retryAlone) request.isAlone = true;
      this.waiting.get(key)?.unshift(...retryAlone);
      if (isBeginning) isDone = true;
      else this.run(key, begin);
    };
    while (isDone) {
      const requests = this.takeBatch(key, this.clock.monotonicMs());
      if (requests.length === 0) {
        this.waiting.delete(key);
        return;
      }
      isDone = false;
      begin(requests, onEnd);
    }
    isBeginning = false;
  }

  /** Takes as many of the first requests as can share a round. */
  private takeBatch(key: ObjectKey, nowMs: number): readonly QueuedRequest[] {
    const waiting = this.waiting.get(key) ?? [];
    const batch: QueuedRequest[] = [];
    let storedBytes: number | undefined;
    let [addedBytes, patchedBytes] = [0, 0];
    for (let next = waiting[0]; next !== undefined; next = waiting[0]) {
      // If this node was paused, the request's timer may not have fired yet (rule no-late-writes).
      if (next.deadlineMs <= nowMs) next.expire();
      const [first = next] = batch;
      const canShareRound = next.task.level === first.task.level && !(first.isAlone || next.isAlone);
      const isFull = batch.length === ROUND_MAX || patchedBytes >= ROUND_PATCH_BYTES;
      if (!next.isDone && batch.length > 0 && (!canShareRound || isFull)) break;
      waiting.shift();
      if (next.isDone) continue;
      batch.push(next);
      const change = next.task.write?.change;
      if (change?.kind === 'put') addedBytes += change.value.length;
      if (change?.kind !== 'update') continue;
      addedBytes += change.patch?.growth ?? change.input.length;
      if (change.patch === undefined || waiting.length === 0) continue;
      storedBytes ??= this.storedBytes(next.task);
      patchedBytes += storedBytes + addedBytes;
    }
    return batch.length > 1 ? batch.sort(byTurn) : batch;
  }

  /** The round itself reports a record that cannot be read. */
  private storedBytes({ partition, key }: LinearizableKey): number {
    return tryStore(() => this.store.read(partition, key)?.length ?? 0) ?? ROUND_PATCH_BYTES;
  }
}

export const byTurn = (one: QueuedRequest, other: QueuedRequest): number =>
  turnOf(one.task.write?.step) - turnOf(other.task.write?.step);

export function tooManyWaiting(): StoreError {
  const details = { outcome: 'not_applied', retryable: true, retryAfterS: 1 } as const;
  return new StoreError('overloaded', `${WAITING_MAX} requests wait for this key`, details);
}

export interface LinearizableKey extends Omit<KeyAddress, 'epoch'> {
  /** How many owners must agree, if more than a majority. */
  readonly level: QuorumLevel;
}

export const acceptsOneOwner = ({ level }: LinearizableKey): boolean => isOne(level);

export interface LinearizableTask extends LinearizableKey, ProposedRequest {
  /**
   * The epoch in which a client's request began. It must not reach a later bucket of the same name (rule
   * bucket-stays-deleted).
   */
  readonly epoch?: Epoch;
  readonly timeoutMs: number;
  /** How long it waits for a locked key before it gets the verdict `locked`. Default: not at all. */
  readonly waitMs?: number | undefined;
  /** A read of the node's own, which wants the version whether it is locked or not. */
  readonly passesLocks?: boolean;
}

export interface LinearizableOutcome {
  readonly verdict: Verdict;
  /** The version after the request, which may be a tombstone. */
  readonly current: Sibling | undefined;
  /** The reply to an update. Undefined if no node has it any more. */
  readonly reply?: Uint8Array | undefined;
  /** The write has changed nothing, and no other attempt with its origin will. */
  readonly isCancelled?: boolean | undefined;
  /** Set by another node, which may leave the value out of `current`: see {@link hasLargeValue}. */
  readonly isLarge?: boolean | undefined;
  /** With the verdict `locked`: an older transaction has the key, and this step must not wait for that. */
  readonly givesWay?: boolean | undefined;
  readonly quorum: QuorumReport;
}

/** Whether a patch of the value is long work. */
export const hasLargeValue = ({ isLarge, current }: LinearizableOutcome): boolean =>
  isLarge === true || (current?.version.length ?? 0) >= PATCH_STEP_BYTES;

/** This attempt has not applied the write, because of its origin. */
export interface OriginRejection {
  /** An origin that this proposer would take. */
  readonly nextOrigin: Timestamp;
  /** No other attempt with the origin has applied the write, and none will. */
  readonly isCancelled: boolean;
}

/** This attempt has proposed the update, and cannot tell what has become of it. Another owner may have the receipt. */
export interface UndecidedUpdate {
  readonly proposed: ProposedReply;
}

export type ProposerReply = LinearizableOutcome | OriginRejection | UndecidedUpdate;

/** A request at its coordinator, from its arrival to its response. */
export class QueuedRequest {
  readonly deadlineMs: number;
  isDone = false;
  /** It gets a round of its own, because a shared one has failed, and any of its requests may be the cause. */
  isAlone = false;
  round: { onTimeout(request: QueuedRequest): StoreError } | undefined;
  private readonly timer: Timer;

  constructor(
    clock: Pick<Clock, 'monotonicMs' | 'after'>,
    readonly task: LinearizableTask,
    private readonly listener: OutcomeListener<ProposerReply>,
  ) {
    this.deadlineMs = clock.monotonicMs() + task.timeoutMs;
    this.timer = clock.after(task.timeoutMs, () => this.expire());
  }

  done(outcome: ProposerReply): void {
    if (this.end()) this.listener.done(outcome);
  }

  failed(error: StoreError): void {
    if (this.end()) this.listener.failed(error);
  }

  /** Withdraws the request, unless its round has begun. Returns whether it was withdrawn. */
  cancel(): boolean {
    return this.round === undefined && this.end();
  }

  expire(): void {
    if (this.isDone) return;
    this.failed(this.round?.onTimeout(this) ?? this.queueTimeoutError());
  }

  private queueTimeoutError(): StoreError {
    const detail = 'timed out waiting for other requests for this key';
    return new StoreError('quorum-impossible', detail, { outcome: 'not_applied', retryable: true });
  }

  private end(): boolean {
    if (this.isDone) return false;
    this.isDone = true;
    this.timer.cancel();
    return true;
  }
}
