import { NO_TIMESTAMP, timestampAt } from '../../core/causality/timestamp.ts';
import { consistencyOf } from '../../core/cluster/bucket-properties.ts';
import { epoch } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { DELETE } from '../../core/key-change.ts';
import { isAbsent } from '../../core/reduction/linearizable.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { ItemResult, TransactionRequest } from '../../replication/coordinator/api.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { conditionHolds } from '../linearizable/paxos/linearizable-write.ts';
import type { LinearizableOutcome } from '../linearizable/proposer/key-queues.ts';
import { idempotencyMismatch, requireServing } from '../linearizable/requests/requests.ts';
import { withUnknownOutcome } from '../linearizable/requests/unknown-outcome.ts';
import { Attempt, type Plan } from './attempt.ts';
import { badItems, errorOf, type Item, inOrderOfRequest, itemsOf, refusalIn, resultIn } from './items.ts';
import { readPass } from './read-pass.ts';
import type { TransactionDeps } from './records.ts';
import { ignoreFailure, isDeleted, takeStep } from './steps.ts';

/** Since the start of this node. */
export interface TransactionCounts {
  /** The attempts that it has coordinated, and those of them that another request has aborted. */
  attempts: number;
  aborted: number;
  /** The locks that it has tried to settle, because they had outlasted their patience or their deadline. */
  settled: number;
}

/** What the keys' proposers have replied. */
type Outcomes = ReadonlyMap<Item, LinearizableOutcome | undefined>;

/** The silence of its coordinator that a lock outlasts. It doubles with each attempt, up to a share of the timeout. */
const PATIENCE = { leastMs: 50, hedgeDelays: 5, overdueReplies: 3, share: 1 / 4 };
/** The rest of the timeout is left for the commit. Otherwise a busy key would go to those who are about to time out. */
const WAIT_SHARE = 3 / 4;
/** Receipts with such a name are kept and sought like those with an `Idempotency-Key`, but no client can send it. */
const GENERATED_NAME = '\x01';

/** One request of a client, at the node that has received it. */
export class Transaction {
  private readonly plan: Plan;
  private readonly writes: readonly Item[];
  /** Whether this request has committed it or may have, or has found that an earlier one has. */
  private mayBeApplied = false;

  /** Errors: bad-parameter, wrong-type. */
  constructor(
    private readonly deps: TransactionDeps,
    private readonly counts: TransactionCounts,
    private readonly request: TransactionRequest,
    returnsValues = false,
  ) {
    const { clock, hlc, peerClocks, properties } = deps;
    const { idempotencyKey, timeoutMs, ageMs = idempotencyKey === undefined ? 0 : undefined } = request;
    const name = idempotencyKey ?? GENERATED_NAME + deps.newIdempotencyKey();
    const nowMs = clock.monotonicMs();
    this.plan = {
      items: itemsOf(deps, request.items, name),
      name,
      since: hlc.next(NO_TIMESTAMP),
      sent: ageMs === undefined ? NO_TIMESTAMP : timestampAt(peerClocks.nowMs() - ageMs),
      epoch: epoch(properties.epoch),
      endMs: nowMs + timeoutMs,
      waitEndMs: nowMs + WAIT_SHARE * timeoutMs,
      returnsValues,
    };
    this.writes = this.plan.items.filter(({ isWrite }) => isWrite);
  }

  /** Returns the results in the order of the request. */
  run(): Promise<readonly ItemResult[]> {
    const outcomes = this.writes.length === 0 ? this.read().then(() => new Map()) : this.write();
    const items = inOrderOfRequest(this.plan.items);
    return this.withOutcome(outcomes.then((all) => Promise.all(items.map((item) => this.resultOf(item, all)))));
  }

  /** For a request without writes: see {@link Transaction.read}. */
  readValues(): Promise<readonly LinearizableOutcome[]> {
    return this.withOutcome(this.read());
  }

  /** Makes each error say whether the transaction may be applied (rule honest-outcomes). */
  private withOutcome<T>(work: Promise<T>): Promise<T> {
    return work.catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error;
      throw this.mayBeApplied ? withUnknownOutcome(error) : unapplied(error);
    });
  }

  /**
   * The keys' versions at one moment, in the order of the request. It reads them twice, and stores nothing. Only if one
   * has changed in between, it locks them. Errors: also precondition-failed, value-too-large.
   */
  private async read(): Promise<readonly LinearizableOutcome[]> {
    const { deps, plan } = this;
    this.requireBuckets();
    const items = inOrderOfRequest(plan.items);
    const earlier = await readPass(deps, items, plan);
    const readAgain = () => readPass(deps, items, { endMs: plan.endMs, returnsValues: false, earlier });
    const first = earlier.outcomes;
    if (items.length > 1 && (await readAgain()).hasChanged) {
      const locked = await this.lockAndCommit();
      return items.map((item) => {
        const outcome = locked.get(item);
        invariant(outcome !== undefined, 'a read has locked all its keys');
        return outcome;
      });
    }
    for (const [at, item] of items.entries()) if (first[at] !== undefined) this.requireCondition(item, first[at]);
    return first;
  }

  private requireCondition(item: Item, outcome: LinearizableOutcome): void {
    const { current } = outcome;
    const value = isAbsent(current) ? undefined : current;
    if (conditionHolds(item.write.condition, current, value, this.deps.peerClocks.nowMs())) return;
    throw errorOf(item, refusalIn(item, { ...outcome, verdict: 'unmet' }));
  }

  private async write(): Promise<Outcomes> {
    try {
      this.requireBuckets();
    } catch (error) {
      // The bucket may have been deleted since the client's first request.
      if (this.request.idempotencyKey === undefined || !(await this.hasReceipt())) throw error;
      this.mayBeApplied = true;
      return new Map();
    }
    return this.lockAndCommit();
  }

  /** Makes attempts until one wins its record, or finds a receipt. Returns the unlocks of writes, or else the locks. */
  private async lockAndCommit(): Promise<Outcomes> {
    const { deps, plan, counts } = this;
    const { share } = PATIENCE;
    for (let wantedMs = this.firstPatienceMs(); ; wantedMs *= 2) {
      // The request's own timeout must not count: other requests have to outlast the lock of a dead coordinator.
      const attempt = new Attempt(deps, plan, Math.ceil(Math.min(wantedMs, share * deps.requestMs)));
      counts.attempts++;
      const outcomes = await this.tryOnce(attempt).finally(() => attempt.end());
      if (outcomes !== undefined) return outcomes;
      counts.aborted++;
    }
  }

  /** The hedge delay adapts only after many steps, so the links count too. */
  private firstPatienceMs(): number {
    const { self, proposers, partitionOf } = this.deps;
    const { leastMs, hedgeDelays, overdueReplies } = PATIENCE;
    const [first] = this.plan.items;
    invariant(first !== undefined, 'a transaction has items');
    const overdueMs = proposers.overdueAfterMs(requireView(this.deps), partitionOf(first.stored), self);
    return Math.max(leastMs, hedgeDelays * proposers.hedgeDelays.step.delayMs, overdueReplies * overdueMs);
  }

  /** Undefined if another request has claimed the record first. */
  private async tryOnce(attempt: Attempt): Promise<Outcomes | undefined> {
    let refusal: unknown;
    try {
      await attempt.lockAll();
      if (attempt.isRepeated) {
        this.mayBeApplied = true;
        await attempt.drop();
        return attempt.outcomes;
      }
      refusal = attempt.refusal;
      if (attempt.holdsLocks) {
        const wasInDoubt = this.mayBeApplied;
        const ofRecord = await attempt.claim().catch((error: unknown) => {
          this.mayBeApplied ||= attempt.mayWrite && !isUnapplied(error);
          throw error;
        });
        this.mayBeApplied ||= attempt.mayWrite;
        if (ofRecord === undefined) {
          // Others may have finished the commit (rule receipts-tell-commits), but then no lock of a write is left.
          if (await attempt.drop()) this.mayBeApplied = wasInDoubt;
          return undefined;
        }
        const applied = await attempt.apply(ofRecord);
        if (refusal === undefined) return attempt.mayWrite ? applied : attempt.outcomes;
      }
    } catch (error) {
      attempt.abandon().catch(ignoreFailure);
      throw error;
    }
    // An earlier attempt that had committed would have left a receipt or a lock on each key that it writes.
    this.mayBeApplied = false;
    throw refusal;
  }

  /**
   * Call it once the transaction has committed. An outcome without the receipt proves nothing, since it may be older
   * than the commit, or many writes may have followed. So that key is asked again.
   */
  private async resultOf(item: Item, outcomes: Outcomes): Promise<ItemResult> {
    if (!item.isWrite) return { kind: 'checked' };
    return resultIn(item, outcomes.get(item)) ?? resultIn(item, await this.recall(item)) ?? { kind: 'lost' };
  }

  private async hasReceipt(): Promise<boolean> {
    const outcomes = await Promise.all(this.writes.map((item) => this.recall(item)));
    return outcomes.some((outcome) => outcome?.verdict === 'repeated');
  }

  /** Seeks the receipt of the item's write, once the key has no lock. Undefined if its bucket is gone. */
  private async recall(item: Item): Promise<LinearizableOutcome | undefined> {
    const { deps, plan } = this;
    const { bucket, key } = item;
    const write = { ...item.write, change: DELETE, condition: undefined };
    const request = { bucket, key, step: { kind: 'recall' }, write, sent: plan.sent, waits: true } as const;
    const outcome = await takeStep(deps, request, plan.endMs).catch((error: unknown) => {
      if (isDeleted(deps, bucket)) return ignoreFailure(error);
      throw errorOf(item, error);
    });
    if (outcome?.verdict === 'mismatch') throw errorOf(item, idempotencyMismatch());
    return outcome;
  }

  /** Errors: bad-parameter for an ordinary bucket; conflict; not-ready. */
  private requireBuckets(): void {
    const { deps } = this;
    for (const item of inOrderOfRequest(this.plan.items)) {
      const { bucket } = item;
      try {
        requireServing(deps, bucket);
        if (consistencyOf(requireView(deps).state, bucket) !== 'linearizable')
          throw badItems(`${bucket} is not linearizable: transactions need buckets with conflict=linearizable`);
      } catch (error) {
        throw errorOf(item, error);
      }
    }
  }
}

const isUnapplied = (error: unknown): boolean => error instanceof StoreError && error.details.outcome === 'not_applied';

/** A lock whose outcome is unknown changes no value. */
function unapplied(error: StoreError): StoreError {
  const { code, message, details, cause } = error;
  if (isUnapplied(error)) return error;
  const others = { ...details, outcome: 'not_applied' } as const;
  if (code !== 'quorum-not-met') return new StoreError(code, message, others, { cause });
  const detail = 'the owners of a key have not agreed in time; nothing was changed';
  return new StoreError('quorum-impossible', detail, others, { cause });
}
