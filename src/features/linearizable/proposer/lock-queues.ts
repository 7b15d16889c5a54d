import type { Sibling, Siblings } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { acceptedIn } from '../../../core/reduction/linearizable.ts';
import { type Lock, lockOf } from '../../../core/versions/lock.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Timer } from '../../../platform/contracts/ports.ts';
import { tryRead } from '../../../replication/replica/partition/record-errors.ts';
import type { Replicas } from '../../../replication/replica/replicas.ts';
import { ballotOf, compareBallots } from '../paxos/ballot.ts';
import { mustGiveWay } from '../paxos/lock-steps.ts';
import { byTurn, type LinearizableOutcome, type QueuedRequest, tooManyWaiting, WAITING_MAX } from './key-queues.ts';

/** Aborts the lock's transaction unless that has committed, and unlocks the key accordingly. It never fails. */
export type Settle = (key: ObjectKey, lock: Lock) => Promise<void>;

interface LockQueuesDeps {
  readonly clock: Clock;
  readonly replicas: Pick<Replicas, 'of'>;
  readonly settle: Settle;
  /** Gives the requests, which are for one key, another round. */
  readonly requeue: (requests: readonly QueuedRequest[]) => void;
}

interface LockQueue {
  /** Each with the timer that ends its wait. */
  readonly waiting: Map<QueuedRequest, Timer>;
  /** Of the latest round that has found the key locked. */
  outcome: LinearizableOutcome;
  /** The lock that blocks the key. Undefined once that has gone. */
  lock: Lock | undefined;
  /** Ends the lock's patience, or else wakes the requests. */
  timer: Timer | undefined;
  /** When the coordinator has last renewed the lock. */
  renewedMs: number;
  isSettling: boolean;
}

/**
 * The requests that wait for locked keys at their proposer (rule bounded-locks).
 *
 * 1. A request waits for up to its `waitMs`, and then gets the verdict `locked`. So its node notices a lost proposer.
 * 2. An unlock takes the plain requests and the oldest transaction into its own round. So the key is never free for a
 *    newcomer while others wait. If the key is left without a lock, all requests get another round.
 * 3. A lock is settled once it has outlasted its patience. That counts from the first request that it blocks here,
 *    whatever becomes of this request, and anew from each renewal by its coordinator.
 * 4. A transaction that holds other keys is sent away as soon as an older one has the lock.
 */
export class LockQueues {
  private readonly queues = new Map<ObjectKey, LockQueue>();
  private isStopped = false;

  constructor(private readonly deps: LockQueuesDeps) {}

  /** Takes a request to which a round has given the verdict `locked`. */
  add(request: QueuedRequest, outcome: LinearizableOutcome): void {
    if (this.isStopped || request.isDone) return request.done(outcome);
    const { clock } = this.deps;
    const { key, timeoutMs, waitMs = 0 } = request.task;
    const queue = this.queues.get(key) ?? newQueue(outcome);
    queue.outcome = outcome;
    this.queues.set(key, queue);
    const leftMs = request.deadlineMs - timeoutMs + waitMs - clock.monotonicMs();
    const lock = lockOf(this.latestOf(request, outcome.current));
    request.round = undefined;
    if (mustGiveWay(request.task.write?.step, lock)) request.done({ ...outcome, givesWay: true });
    else if (waitMs === 0 || leftMs <= 0) request.done(outcome);
    else if (queue.waiting.size >= WAITING_MAX) request.failed(tooManyWaiting());
    else {
      const end = (): void => {
        queue.waiting.delete(request);
        if (waitMs < timeoutMs) request.done(outcome);
        else request.expire();
      };
      queue.waiting.set(request, clock.after(leftMs, end));
    }
    this.follow(key, queue, lock);
  }

  /**
   * Takes a request that comes back to wait, without a round, during which it could miss its turn. Once the lock has
   * outlasted its patience, a round must show that this node is not cut off. Returns whether it has taken the request.
   */
  rejoin(request: QueuedRequest): boolean {
    const { key, write, waitMs = 0 } = request.task;
    const queue = waitMs === 0 ? undefined : this.queues.get(key);
    if (queue?.lock === undefined || queue.isSettling) return false;
    if (write?.step?.kind === 'lock' && write.step.record === queue.lock.record) return false;
    this.add(request, queue.outcome);
    return true;
  }

  /** The coordinator of the record's attempt is making progress. */
  renew(record: string): void {
    const nowMs = this.deps.clock.monotonicMs();
    for (const queue of this.queues.values()) if (queue.lock?.record === record) queue.renewedMs = nowMs;
  }

  /** Removes the requests that are to share the round of an unlock. */
  takeNext(key: ObjectKey): readonly QueuedRequest[] {
    const queue = this.queues.get(key);
    if (queue === undefined) return [];
    const inTurn = [...queue.waiting.keys()].filter(({ isDone }) => !isDone).sort(byTurn);
    const firstLock = inTurn.findIndex(({ task }) => task.write?.step?.kind === 'lock');
    return take(queue, firstLock < 0 ? inTurn : inTurn.slice(0, firstLock + 1));
  }

  /** Call it within each change of a key at this node. */
  onChanged(key: ObjectKey, siblings: Siblings): void {
    const queue = this.queues.size === 0 ? undefined : this.queues.get(key);
    if (queue === undefined) return;
    const lock = lockOf(acceptedIn(siblings));
    // A new lock has blocked nobody yet, unless requests still wait.
    this.follow(key, queue, queue.waiting.size > 0 || isSameLock(lock, queue.lock) ? lock : undefined);
  }

  stop(): void {
    this.isStopped = true;
    for (const { timer } of this.queues.values()) timer?.cancel();
    this.queues.clear();
  }

  /** The next round may have unlocked the key before this one's results are handed out. */
  private latestOf({ task }: QueuedRequest, found: Sibling | undefined): Sibling | undefined {
    const own = tryRead(() => acceptedIn(this.deps.replicas.of(task.partition).container(task.key).siblings));
    return own instanceof StoreError || compareBallots(ballotOf(own), ballotOf(found)) <= 0 ? found : own;
  }

  /** Even a free key wakes its requests by a timer, since no round may begin within the change of a key. */
  private follow(key: ObjectKey, queue: LockQueue, lock: Lock | undefined): void {
    if (queue.timer !== undefined && isSameLock(lock, queue.lock)) return;
    queue.timer?.cancel();
    queue.lock = lock;
    queue.isSettling = false;
    const { clock } = this.deps;
    if (lock === undefined) queue.timer = clock.after(0, () => this.wakeAll(key, queue));
    else this.settleAfter(lock.patienceMs, key, queue, lock);
    for (const request of queue.waiting.keys()) {
      if (!mustGiveWay(request.task.write?.step, lock)) continue;
      take(queue, [request]);
      clock.after(0, () => request.done({ ...queue.outcome, givesWay: true }));
    }
  }

  private settleAfter(ms: number, key: ObjectKey, queue: LockQueue, lock: Lock): void {
    const { clock } = this.deps;
    queue.timer = clock.after(ms, () => {
      const leftMs = queue.renewedMs + lock.patienceMs - clock.monotonicMs();
      if (leftMs >= 1) return this.settleAfter(leftMs, key, queue, lock);
      queue.isSettling = true;
      // If that fails, the requests find the lock again, and its patience begins anew.
      void this.deps.settle(key, lock).then(() => queue.lock === lock && this.wakeAll(key, queue));
    });
  }

  private wakeAll(key: ObjectKey, queue: LockQueue): void {
    if (this.queues.get(key) !== queue) return;
    this.queues.delete(key);
    this.deps.requeue(take(queue, [...queue.waiting.keys()].sort(byTurn)));
  }
}

const newQueue = (outcome: LinearizableOutcome): LockQueue => ({
  waiting: new Map(),
  outcome,
  lock: undefined,
  timer: undefined,
  renewedMs: Number.NEGATIVE_INFINITY,
  isSettling: false,
});

const isSameLock = (one: Lock | undefined, other: Lock | undefined): boolean =>
  one?.id === other?.id && one?.record === other?.record;

function take({ waiting }: LockQueue, requests: readonly QueuedRequest[]): readonly QueuedRequest[] {
  for (const request of requests) {
    waiting.get(request)?.cancel();
    waiting.delete(request);
  }
  return requests;
}
