import type { Timestamp } from '../../core/causality/timestamp.ts';
import type { Epoch } from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import { recordIn } from '../../core/ring/record-keys.ts';
import { type Lock, lockOf } from '../../core/versions/lock.ts';
import { GENERATED_PREFIX } from '../../core/versions/receipt.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { mayBeDeleted } from '../../replication/replica/deleted-buckets.ts';
import type { LinearizableOutcome } from '../linearizable/proposer/key-queues.ts';
import { idempotencyMismatch } from '../linearizable/requests/requests.ts';
import { errorOf, type Item, inOrderOfRequest, refusalIn } from './items.ts';
import { backgroundEndMs, claim, finish, type TransactionDeps, unlockAll, unlockRecord } from './records.ts';
import { Renewals } from './renewals.ts';
import { deletedMeanwhile, ignoreFailure, levelOf, msUntil, type StepRequest, takeStep, together } from './steps.ts';

/** What all attempts of a transaction share. */
export interface Plan {
  /** In the order of their keys. */
  readonly items: readonly Item[];
  readonly name: string;
  /** When it began here, and when its client first sent it. */
  readonly since: Timestamp;
  readonly sent: Timestamp;
  /** The epoch in which it began. */
  readonly epoch: Epoch;
  /** Its deadline, and the end of its waits for locked keys, by the monotonic clock. */
  readonly endMs: number;
  readonly waitEndMs: number;
  /** Whether the locks return the values of their keys. */
  readonly returnsValues: boolean;
}

/** A wait for other transactions counts as progress for this many patiences, and any other step for one. */
const WAIT_PATIENCES = 2;

interface LockOptions extends Pick<StepRequest, 'batchSize' | 'waits'> {
  /** Default: true. */
  readonly holdsOthers?: boolean;
}

/** One try at a transaction, with a record of its own: it locks the keys, claims the record, and unlocks the keys. */
export class Attempt {
  /** For each item that is not blocked: it is locked, refused, or was applied before. */
  readonly outcomes = new Map<Item, LinearizableOutcome>();
  private readonly locks = new Map<Item, Lock>();
  /** The items whose keys were found locked by older transactions. */
  private readonly behindOlder = new Set<Item>();
  private readonly record: string;
  private readonly renewals: Renewals;
  /** Set from the claim on. */
  private stamp: Timestamp | undefined;

  constructor(
    private readonly deps: TransactionDeps,
    private readonly plan: Plan,
    private readonly patienceMs: number,
  ) {
    const { self, proposers, partitionOf, newIdempotencyKey } = deps;
    const view = requireView(deps);
    const partitions = plan.items.map(({ stored }) => partitionOf(stored));
    const at = partitions.find((one) => proposers.inOrder(view, one)[0] === self) ?? partitions[0];
    invariant(at !== undefined, 'a transaction has items');
    this.record = recordIn(at, view.state.ownership.length, newIdempotencyKey().slice(GENERATED_PREFIX.length));
    this.renewals = new Renewals(deps, this.record, partitions, patienceMs);
  }

  /** Whether a key has the transaction's receipt, which shows that another attempt has committed. */
  get isRepeated(): boolean {
    return [...this.outcomes.values()].some(({ verdict }) => verdict === 'repeated');
  }

  /** The error of the first item that was refused. */
  get refusal(): unknown {
    const item = inOrderOfRequest(this.plan.items).find((one) => !this.locks.has(one));
    const outcome = item && this.outcomes.get(item);
    return item && outcome && errorOf(item, refusalIn(item, outcome));
  }

  /**
   * Locks all keys at once, until each has an outcome, or one has a receipt. It waits for younger transactions with
   * the locks that it has, and for an older one without any. So the oldest never gives way, and nobody deadlocks.
   */
  async lockAll(): Promise<void> {
    const { deps, plan, outcomes, behindOlder, renewals, patienceMs } = this;
    const open = (): readonly Item[] => plan.items.filter((item) => !outcomes.has(item));
    while (open().length > 0 && !this.isRepeated) {
      renewals.continueFor(patienceMs);
      await this.unlessRepeated(together(deps, open(), (item, batchSize) => this.lock(item, { batchSize })));
      if (open().length > 0 && behindOlder.size === 0 && !this.isRepeated) {
        renewals.continueFor(WAIT_PATIENCES * patienceMs);
        await this.unlessRepeated(open().map((item) => this.lock(item, { waits: true })));
      }
      const blocked = open().find((item) => behindOlder.has(item));
      if (blocked === undefined || this.isRepeated) return;
      behindOlder.clear();
      // A lock whose reply was lost must not be renewed now: the older transaction may be waiting for it.
      renewals.stop();
      // These unlocks must have ended before the keys are locked again, or the commit could list a lock that they drop.
      await this.unlessRepeated([this.drop(), this.lock(blocked, { waits: true, holdsOthers: false })]);
    }
  }

  /**
   * Commits the writes, unless an item was refused. Returns the record's lock if this claim has won, which proves that
   * all locks were still held. A refusal and a read need that proof too (rule record-decides).
   */
  async claim(): Promise<Lock | undefined> {
    const { deps, plan, locks, record } = this;
    for (const item of plan.items) this.requireBucket(item);
    const members = this.mayWrite ? this.held(plan.items.filter(({ isWrite }) => isWrite)) : [];
    this.stamp = Math.min(...[...locks.values()].map(({ stamp }) => stamp)) as Timestamp;
    this.renewals.continueFor(this.patienceMs);
    return claim(deps, { record, stamp: this.stamp }, { name: plan.name, members }, plan.endMs);
  }

  get holdsLocks(): boolean {
    return this.locks.size > 0;
  }

  /** Whether its commit writes anything. */
  get mayWrite(): boolean {
    return this.locks.size === this.plan.items.length && this.plan.items.some(({ isWrite }) => isWrite);
  }

  /** Unlocks the keys after a claim has won, and then the record. Returns the outcomes of the writes, if any. */
  async apply(ofRecord: Lock): Promise<ReadonlyMap<Item, LinearizableOutcome | undefined>> {
    const { deps, plan, mayWrite } = this;
    const items = [...this.locks.keys()];
    const unlocks = items.map((item) => {
      const isApplied = mayWrite && item.isWrite;
      const level = isApplied ? levelOf(deps, 'w', item.bucket) : 'quorum';
      return { bucket: item.bucket, key: item.key, id: this.locks.get(item)?.id, isApplied, level };
    });
    this.renewals.continueFor(this.patienceMs);
    const outcomes = unlockAll(deps, this.record, unlocks, mayWrite ? plan.endMs : backgroundEndMs(deps));
    const applied = items.flatMap((item, at) => {
      if (unlocks[at]?.isApplied === true) return outcomes[at]?.then((outcome) => [item, outcome] as const) ?? [];
      outcomes[at]?.catch(ignoreFailure);
      return [];
    });
    const results = new Map(await Promise.all(applied));
    void unlockRecord(deps, ofRecord);
    return results;
  }

  /** Drops all its locks. Returns whether that of a write was still there. */
  async drop(): Promise<boolean> {
    const { items } = this.plan;
    const locked = items.filter((item) => this.locks.has(item));
    const unlocks = this.held(locked).map((member) => ({ ...member, isApplied: false }));
    for (const item of items) {
      this.locks.delete(item);
      if (this.outcomes.get(item)?.verdict !== 'repeated') this.outcomes.delete(item);
    }
    const outcomes = await Promise.all(unlockAll(this.deps, this.record, unlocks, this.plan.endMs));
    return locked.some(({ isWrite }, at) => isWrite && outcomes[at]?.verdict === 'change');
  }

  /** Settles what a failure has left, so that nobody has to wait for that. That includes locks whose replies are lost. */
  async abandon(): Promise<void> {
    const { deps, plan, record, stamp } = this;
    const endMs = backgroundEndMs(deps);
    const ofRecord = stamp === undefined ? undefined : await claim(deps, { record, stamp }, undefined, endMs);
    if (ofRecord !== undefined) await finish(deps, ofRecord, endMs);
    const unlocks = plan.items.map(({ bucket, key }) => ({ bucket, key, id: undefined, isApplied: false }));
    await Promise.all(unlockAll(deps, record, unlocks, endMs));
  }

  /** Call it when the attempt is over, however that came about. */
  end(): void {
    this.renewals.stop();
  }

  private async lock(item: Item, { holdsOthers = true, ...options }: LockOptions): Promise<void> {
    const { deps, plan, record, patienceMs } = this;
    const { bucket, key, write, isWrite } = item;
    const { since, sent, returnsValues: returnValue } = plan;
    this.requireBucket(item);
    try {
      const lifeMs = msUntil(deps, plan.endMs);
      const step = { kind: 'lock', record, lifeMs, patienceMs, since, isWrite, holdsOthers } as const;
      const request = { bucket, key, step, write, sent, returnValue, level: levelOf(deps, 'w', bucket) };
      const outcome = await takeStep(deps, { ...request, ...options }, options.waits ? plan.waitEndMs : plan.endMs);
      if (outcome.verdict === 'mismatch') throw idempotencyMismatch();
      if (outcome.givesWay === true) this.behindOlder.add(item);
      if (outcome.verdict === 'locked') return;
      this.outcomes.set(item, outcome);
      const lock = outcome.verdict === 'change' || outcome.verdict === 'done' ? lockOf(outcome.current) : undefined;
      if (lock !== undefined) this.locks.set(item, lock);
    } catch (error) {
      throw errorOf(item, error);
    }
  }

  /** Awaits all steps. A failure does not matter if the transaction turns out to be committed already. */
  private async unlessRepeated(steps: readonly Promise<unknown>[]): Promise<void> {
    for (const step of await Promise.allSettled(steps)) {
      if (step.status === 'fulfilled') continue;
      if (!this.isRepeated) throw step.reason;
      ignoreFailure(step.reason);
    }
  }

  private held(items: readonly Item[]) {
    return items.flatMap((item) => {
      const lock = this.locks.get(item);
      return lock === undefined ? [] : [{ bucket: item.bucket, key: item.key, id: lock.id }];
    });
  }

  /** The transaction must not reach a later bucket of the same name (rule bucket-stays-deleted). */
  private requireBucket(item: Item): void {
    if (mayBeDeleted(this.deps.currentView(), { epoch: this.plan.epoch, key: item.stored }))
      throw errorOf(item, deletedMeanwhile(item.bucket));
  }
}
