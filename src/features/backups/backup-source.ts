import { bucketsDeletedSince, type CopyEpochs } from '../../core/cluster/bucket-deletion.ts';
import {
  bucketOf,
  compareKeys,
  type Epoch,
  epoch,
  keyOf,
  type ObjectKey,
  type Partition,
  partition,
} from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import type { MetaChange, ObjectRecord, StoreChange } from '../../platform/contracts/store-change.ts';
import { CatchUp } from '../../replication/membership/joining/catch-up.ts';
import { foundersRecord } from '../../replication/membership/joining/data-folder.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import type { ServingState } from '../../replication/membership/serving-state.ts';
import type { RepairDeps } from '../../replication/repair/repair-deps.ts';
import { hintKey } from '../../replication/replica/hints/hint-format.ts';
import { type HybridClock, lastStampRecord } from '../../replication/replica/hybrid-clock.ts';
import { storeErrorOf } from '../../replication/replica/partition/record-errors.ts';
import type { Checksum32 } from '../../storage/devices.ts';
import { BACKUP, identityRecord, storedIdentity } from '../../storage/folder-format/identity.ts';
import { isLastPage } from '../../storage/last-page.ts';
import { encodeMetadata, FrameWriter } from './backup-stream.ts';
import { PageAudit } from './page-audit.ts';

export interface BackupDeps
  extends RepairDeps<'store' | 'hints' | 'catchUp' | 'clock' | 'pacer' | 'logger' | 'currentView'> {
  readonly servingState: ServingState;
  readonly hlc: HybridClock;
  readonly checksum32: Checksum32;
  readonly appliedIndex: () => number;
  /** The time by which the cluster expires values, even if this node's clock disagrees. */
  readonly nowMs: () => number;
}

export interface BackupStream {
  readonly objects: number;
  /** See `backup-stream.ts`. */
  readonly frames: AsyncIterable<Uint8Array>;
}

const KEYS_PER_STEP = 200;
const STEP_BYTES = 1 << 18;
/** The fixed cost of reading a key, in bytes, so that small objects fill a step as well. */
const KEY_BYTES = STEP_BYTES / KEYS_PER_STEP;
/** A backup leaves most of the node's time and bandwidth to requests. */
const PACE = { share: 1 / 4 };
const BYTES_PER_MS = 64_000;
/** The limit of keys that changed after they were sent. Only a receiver slower than the writes reaches it. */
const CHANGED_MAX = 100_000;
/** How often, and how long each time, a whole backup waits for anti-entropy to bring missing pages. */
const REPAIR_WAITS_MAX = 60;
const REPAIR_WAIT_MS = 500;
const NAMED_KEYS_MAX = 20;

type Step = readonly StoreChange[] | 'awaiting-repair' | Promise<void>;

/** Sent in a step without records, so that the connection is never idle for long. */
const NO_CHANGE: StoreChange = { kind: 'meta', changes: [] };

/** The paged values that one backup could not copy with all their pages. */
class IncompleteValues {
  waitsLeft = REPAIR_WAITS_MAX;
  private readonly named: ObjectKey[] = [];
  private others = 0;

  add(key: ObjectKey): void {
    if (this.named.length < NAMED_KEYS_MAX) this.named.push(key);
    else this.others++;
  }

  get gaps(): readonly string[] {
    const names = this.named.map((key) => `the collection ${JSON.stringify(keyOf(key))} in bucket ${bucketOf(key)}`);
    if (this.others > 0) names.push(`each of ${this.others} more collections`);
    return names.map((name) => `${name} is incomplete on this node: other owners may have the rest`);
  }
}

/**
 * Takes an online backup: streams a consistent snapshot of this node's store while it serves requests. One backup at a
 * time.
 *
 * Each partition is copied as of one moment, objects and clock alike, so the backup equals an older copy of the data
 * folder. The method is iterative pre-copy, as in the live migration of virtual machines: one pass sends all keys, and
 * keys that change behind it are noted and sent again. The clock is sent in the same event-loop tick in which the pass
 * is complete and no noted key is left. At that moment the last record sent of every key is its current value. No read
 * transaction stays open between two steps, and only the names of the noted keys are kept in memory.
 *
 * That moment is put off until each paged value has all its pages ({@link PageAudit}), but only for a limited time.
 */
export class BackupSource {
  private isRunning = false;
  private isStopped = false;

  constructor(private readonly deps: BackupDeps) {}

  /** The frames must be read to the end, or the iteration ended early. Errors: not-ready, overloaded. */
  begin(): BackupStream {
    if (this.isRunning)
      throw new StoreError('overloaded', 'a backup of this node is being taken', { retryAfterS: RETRY_S });
    this.requireExamined();
    this.isRunning = true;
    return { objects: this.deps.store.stats().objects, frames: this.frames() };
  }

  /** Aborts a backup in progress, because the node is about to stop. */
  stop(): void {
    this.isStopped = true;
  }

  private async *frames(): AsyncGenerator<Uint8Array, void> {
    const { store, clock, servingState, checksum32, logger } = this.deps;
    const writer = new FrameWriter(checksum32);
    const { actor } = servingState;
    const incomplete = new IncompleteValues();
    try {
      const copiedIn = { hints: this.epoch, partitions: [], areUpperBounds: actor === undefined };
      // A partition that is copied early stays incomplete in the backup, even if the node catches up before the end.
      const behind = new Set(
        this.requireView()
          .state.ownership.map((_, index) => partition(index))
          .filter((one) => this.deps.catchUp.isPending(one)),
      );
      const job = this.deps.pacer.job(PACE);
      for (const step of this.steps(incomplete, copiedIn)) {
        if (step instanceof Promise) {
          await step;
          if (this.isStopped) throw new StoreError('not-ready', 'the node is stopping');
          job.beginStep();
          continue;
        }
        const isWaiting = step === 'awaiting-repair';
        const frame = writer.frame(isWaiting || step.length === 0 ? [NO_CHANGE] : step);
        // The step ends before the frame is sent: waiting for the receiver is not work.
        const pauseMs = job.endStep(isWaiting ? REPAIR_WAIT_MS : frame.length / BYTES_PER_MS);
        yield frame;
        await sleep(clock, pauseMs);
        if (this.isStopped) throw new StoreError('not-ready', 'the node is stopping');
        job.beginStep();
      }
      // Writes that a power cut could still take back must not be in a backup.
      await store.durable(store.lastSequence, 'flush');
      this.requireExamined();
      if (servingState.actor !== actor) throw new StoreError('not-ready', 'the node has joined its cluster meanwhile');
      yield writer.end(this.mark(incomplete, copiedIn, behind));
    } catch (error) {
      const failure = storeErrorOf(error);
      logger.warn({ reason: failure.message }, 'a backup was aborted');
      yield writer.failure(failure.message);
    } finally {
      this.isRunning = false;
    }
  }

  private *steps(incomplete: IncompleteValues, copiedIn: { hints: Epoch; partitions: Epoch[] }): Generator<Step, void> {
    yield* this.hints(copiedIn.hints);
    for (let index = 0; index < this.requireView().state.ownership.length; index++)
      copiedIn.partitions.push(yield* this.partition(partition(index), incomplete));
  }

  /** Sends the hints that exist now, except those that are delivered before they are read. */
  private *hints(since: Epoch): Generator<readonly StoreChange[], void> {
    const { hints } = this.deps;
    let changes: MetaChange[] = [];
    let bytes = 0;
    for (const { target, count } of hints.totals()) {
      let left = count;
      for (const key of hints.keysFor(target)) {
        // The rest were added after the backup began, and may arrive faster than they can be sent.
        if (left-- === 0) break;
        // This hint belongs to a new bucket, but a restore would take it for one of the deleted bucket.
        if (bucketsDeletedSince(this.requireView().state, since).has(bucketOf(key))) continue;
        const name = hintKey(target, key);
        const value = hints.wholeRecord(target, key);
        changes.push({ key: name, value });
        bytes += value?.length ?? 0;
        if (changes.length < KEYS_PER_STEP && bytes < STEP_BYTES) continue;
        yield [{ kind: 'meta', changes }];
        changes = [];
        bytes = 0;
      }
    }
    if (changes.length > 0) yield [{ kind: 'meta', changes }];
  }

  /** Returns the epoch of the moment that the copy shows. */
  private *partition(partitionId: Partition, incomplete: IncompleteValues): Generator<Step, Epoch> {
    const { store } = this.deps;
    const audit = new PageAudit(store, partitionId);
    const changed = new Set<ObjectKey>();
    let passed: ObjectKey | undefined;
    let isPassed = false;
    const verification = store.lostKeys.verify(partitionId, 'a backup');
    let isVerified = false;
    const unwatch = store.watch(partitionId, (key) => {
      if (isPassed || (passed !== undefined && compareKeys(key, passed) <= 0)) changed.add(key);
      audit.onChanged(key);
    });
    try {
      // After the pass each step may read twice as much as the one before, so this converges however fast keys change.
      for (let bytesMax = STEP_BYTES; ; bytesMax *= isVerified ? 2 : 1) {
        const readAhead = isPassed ? undefined : store.readAhead(partitionId, passed, KEYS_PER_STEP, STEP_BYTES);
        if (readAhead !== undefined) yield readAhead;
        const records = this.readAgain(partitionId, changed, bytesMax);
        if (!isPassed) {
          const found = store.scan(partitionId, passed, KEYS_PER_STEP, STEP_BYTES);
          for (const { key, object } of found) records.push(objectRecord(partitionId, key, object));
          passed = found.at(-1)?.key ?? passed;
          isPassed = isLastPage(store, partitionId, found, KEYS_PER_STEP);
        }
        // After a restore, a key that the scan has missed would count as deleted (rule loss-is-noticed).
        isVerified ||= isPassed && verification.next().done === true;
        for (const { key, object } of records) audit.onCopied(key, object);
        // The audit ends only if it outpaces the writes, so it reads twice what they made this step copy.
        if (isPassed) audit.advance(records.reduce((sum, { object }) => sum + 2 * costOf(object), STEP_BYTES));
        if (isVerified && changed.size === 0 && audit.isFinished) {
          const causalClock = store.causalClock(partitionId);
          // Without a clock, the objects are what is left of a dropped replica, and are never restored.
          const lacking = causalClock.length === 0 ? [] : [...audit.incomplete];
          if (lacking.length === 0 || incomplete.waitsLeft === 0) {
            for (const key of lacking) incomplete.add(key);
            const copiedIn = this.epoch;
            yield [...records, { kind: 'new-clock', partition: partitionId, causalClock }];
            return copiedIn;
          }
          incomplete.waitsLeft--;
          yield records;
          yield 'awaiting-repair';
          bytesMax = STEP_BYTES;
        } else yield records;
        if (changed.size > CHANGED_MAX)
          throw new StoreError('overloaded', 'writes to this node outpace the transfer of the backup');
      }
    } finally {
      unwatch();
    }
  }

  private readAgain(partitionId: Partition, changed: Set<ObjectKey>, bytesMax: number): ObjectRecord[] {
    const records: ObjectRecord[] = [];
    let bytes = 0;
    for (const key of changed) {
      if (bytes >= bytesMax) break;
      changed.delete(key);
      const object = this.deps.store.read(partitionId, key);
      records.push({ kind: 'object', partition: partitionId, key, object, dots: [] });
      bytes += costOf(object);
    }
    return records;
  }

  /** The records that make the copy a backup. A node that starts from it examines it, and then catches up. */
  private mark(
    incomplete: IncompleteValues,
    copiedIn: CopyEpochs,
    behindAtStart: ReadonlySet<Partition>,
  ): readonly MetaChange[] {
    const { store, nowMs, hlc, catchUp, appliedIndex } = this.deps;
    const identity = storedIdentity(store);
    if (identity === undefined) throw new StoreError('not-ready', 'this data folder is new');
    const { state } = this.requireView();
    const owned = this.requireView().partitionsOf(identity.node);
    const catchingUp = owned.filter((partitionId) => behindAtStart.has(partitionId) || catchUp.isPending(partitionId));
    const gaps = [...this.gaps(catchingUp.length, owned.length), ...incomplete.gaps];
    const metadata = { takenMs: nowMs(), appliedIndex: appliedIndex(), state, copiedIn, gaps, catchingUp };
    return [
      identityRecord(identity),
      foundersRecord(state.members),
      CatchUp.ofBackup(copiedIn),
      // Not the highest stored timestamp: one key from a fast clock would put every restored clock ahead.
      lastStampRecord(hlc.last),
      { key: BACKUP, value: encodeMetadata(metadata) },
    ];
  }

  private gaps(open: number, owned: number): readonly string[] {
    const { hints } = this.deps;
    const gaps: string[] = [];
    if (open > 0) gaps.push(`${open} of ${owned} partitions were catching up: other owners may have more`);
    if (hints.damaged.count > 0) gaps.push(`${hints.damaged.count} writes kept for other nodes could not be read`);
    return gaps;
  }

  /**
   * A restore drops buckets that were deleted after this epoch. Without an incarnation, the folder may be an old copy
   * whose view is behind its data. It then claims the last possible epoch, so that a restore drops nothing by mistake.
   */
  private get epoch(): Epoch {
    return this.deps.servingState.actor === undefined ? LAST_EPOCH : this.requireView().epoch;
  }

  private requireView(): MembershipView {
    const view = this.deps.currentView();
    if (view === undefined) throw new StoreError('not-ready', 'the cluster state is not known yet');
    return view;
  }

  /** Rejects a restored or damaged folder until it is examined: its clocks may claim writes that it lacks. */
  private requireExamined(): void {
    const { store, catchUp, servingState } = this.deps;
    this.requireView();
    const isDoubtful = catchUp.isUnexamined || store.vanished.length > 0;
    if (isDoubtful && servingState.actor === undefined)
      throw new StoreError('not-ready', 'this data folder was restored or damaged, and has not been examined yet');
  }
}

const RETRY_S = 10;
const LAST_EPOCH = epoch(2 ** 32 - 1);

const costOf = (object: Uint8Array | undefined): number => KEY_BYTES + (object?.length ?? 0);

function objectRecord(partitionId: Partition, key: ObjectKey, object: Uint8Array | undefined): ObjectRecord {
  if (object !== undefined) return { kind: 'object', partition: partitionId, key, object, dots: [] };
  throw new StoreError(
    'storage-failed',
    `a record of partition ${partitionId} is damaged: try again once it is restored`,
  );
}
