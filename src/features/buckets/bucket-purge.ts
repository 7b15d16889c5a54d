import { waitsFor } from '../../core/cluster/bucket-deletion.ts';
import type { RunningDeletion } from '../../core/cluster/cluster-state.ts';
import { type Epoch, type ObjectKey, objectKey, type Partition, partition as partitionAt } from '../../core/ids.ts';
import { memoized } from '../../core/memoized.ts';
import { BackgroundJob, busy, DONE, idle, type Progress } from '../../platform/scheduling/background-job.ts';
import type { ServingState } from '../../replication/membership/serving-state.ts';
import type { RepairDeps } from '../../replication/repair/repair-deps.ts';
import { keyPrefixesOf } from '../../replication/replica/deleted-buckets.ts';
import { storeErrorOf } from '../../replication/replica/partition/record-errors.ts';
import type { KeyHistories } from '../linearizable/acceptor/key-histories.ts';
import type { PromiseStore } from '../linearizable/acceptor/promise-store.ts';

export interface BucketPurgeDeps
  extends RepairDeps<'self' | 'store' | 'replicas' | 'hints' | 'clock' | 'pacer' | 'logger' | 'currentView'> {
  readonly promises: PromiseStore;
  readonly histories: KeyHistories;
  readonly servingState: Pick<ServingState, 'actor'>;
  /** Tells the metadata group that this node holds nothing of the bucket. Errors: no-leader, conflict. */
  readonly report: (deletion: RunningDeletion) => Promise<void>;
}

/** The work of one step. */
const KEYS_PER_STEP = 50;
const BYTES_PER_STEP = 1024 * 1024;
const PACE = { pauseMs: 1, share: 1 / 3 };
const RETRY_MS = 100;

/** Yields the share of a step that it has just used. Returns whether nothing is left. Errors: storage-failed. */
type Work = Generator<number, boolean>;

/** One pass over all that this node holds of a bucket. */
interface Pass {
  work: Work;
  dueMs: number;
}

/**
 * This node's part in the deletion of buckets ({@link ../../core/cluster/bucket-deletion.ts}). Deletions take turns, step
 * by step, so that a large bucket does not hold up a small one.
 *
 * An owner deletes each key by a write of its own, rather than dropping a range of keys. So change feeds report the
 * deletes, and an older copy of a folder or a backup meets clocks that say what became of its keys.
 */
export class BucketPurge extends BackgroundJob {
  /** By the epoch in which the deletion began. */
  private readonly passes = new Map<Epoch, Pass>();

  constructor(private readonly deps: BucketPurgeDeps) {
    super(deps.clock, () => this.step(), { pace: deps.pacer.job(PACE), writesTo: deps.store });
  }

  viewChanged(): void {
    if (this.dueDeletions().length > 0) this.wake();
  }

  /** The deletions that wait for this node. One that waited only for a removed member needs any report to end. */
  private dueDeletions(): readonly RunningDeletion[] {
    const { self, currentView } = this.deps;
    const state = currentView()?.state;
    return (state?.deletions?.running ?? []).filter((deletion) => {
      const missing = state === undefined ? [] : waitsFor(state, deletion);
      return missing.length === 0 || missing.some(({ id }) => id === self);
    });
  }

  /** Checks each time that the deletion still runs: afterwards, keys may belong to a new bucket. */
  private step(): Progress {
    const { servingState, clock } = this.deps;
    const due = this.dueDeletions();
    for (const since of this.passes.keys()) if (!due.some((one) => one.since === since)) this.passes.delete(since);
    if (due.length === 0) return DONE;
    // Until it has an incarnation, this node may have an old view, in which a bucket of the same name is being deleted.
    if (servingState.actor === undefined) return idle(RETRY_MS);
    const passes = due.map((deletion) => ({ deletion, pass: this.passOf(deletion) }));
    const { deletion, pass } = passes.reduce((a, b) => (b.pass.dueMs < a.pass.dueMs ? b : a));
    const waitMs = Math.min(pass.dueMs - clock.monotonicMs(), RETRY_MS);
    if (waitMs > 0) return idle(waitMs);
    this.continuePass(deletion, pass);
    return busy();
  }

  private passOf({ since, bucket }: RunningDeletion): Pass {
    return memoized(this.passes, since, () => ({ work: this.purge(bucket), dueMs: 0 }));
  }

  private continuePass(deletion: RunningDeletion, pass: Pass): void {
    const { clock, store, logger, report } = this.deps;
    const repeatLater = (): void => {
      pass.work = this.purge(deletion.bucket);
      pass.dueMs = clock.monotonicMs() + RETRY_MS;
    };
    const failed = (error: unknown): void => {
      const failure = storeErrorOf(error);
      const level = failure.code === 'storage-failed' ? 'warn' : 'debug';
      logger[level]({ bucket: deletion.bucket, reason: failure.message }, 'the deletion of a bucket is delayed');
      repeatLater();
    };
    pass.dueMs = clock.monotonicMs();
    try {
      const isEmpty = advance(pass.work);
      if (isEmpty === undefined) return;
      if (!isEmpty) return repeatLater();
    } catch (error) {
      return failed(error);
    }
    pass.dueMs = Number.POSITIVE_INFINITY;
    // The report must hold after a crash: the deletes, and the view that rejects further data.
    store
      .durable(store.lastSequence, 'flush')
      .then(() => report(deletion))
      .then(repeatLater, failed);
  }

  private *purge(bucket: string): Work {
    const { currentView, promises, histories } = this.deps;
    const keys = objectKey(bucket, '');
    let isEmpty = yield* this.purgeHints(keys);
    for (const index of currentView()?.state.ownership.keys() ?? [])
      for (const prefix of keyPrefixesOf(bucket))
        isEmpty = (yield* this.purgeObjects(partitionAt(index), prefix)) && isEmpty;
    promises.discardAll(keys);
    histories.forgetAll(keys);
    return isEmpty;
  }

  /** Hints lose their values, but are still delivered: without their dots, the owners' clocks would keep gaps. */
  private *purgeHints(prefix: ObjectKey): Work {
    const { hints } = this.deps;
    let isEmpty = true;
    for (const { target } of hints.totals())
      for (const key of [...hints.keysFor(target)].filter((one) => one.startsWith(prefix))) {
        const hint = hints.hint(target, key);
        if (hint === undefined) continue;
        isEmpty = false;
        if (hint.container.siblings.length > 0) hints.reduce(hint, []);
        hints.expedite(hint);
        yield shareOf(hint.bytes);
      }
    hints.discardDamaged(prefix);
    return isEmpty;
  }

  private *purgeObjects(partition: Partition, prefix: ObjectKey): Work {
    const { store, replicas } = this.deps;
    let isEmpty = true;
    // Continues after the last removed key: until the next checkpoint, a scan would skip every removed key again.
    for (let after = prefix; ; ) {
      yield shareOf(0);
      const limit = after === prefix ? 1 : KEYS_PER_STEP;
      const found = store.scan(partition, after, limit, BYTES_PER_STEP).filter(({ key }) => key.startsWith(prefix));
      if (found.length === 0) return isEmpty;
      for (const { key, object } of found) {
        isEmpty = replicas.of(partition).purge(key) && isEmpty;
        after = key;
        yield shareOf(object?.length ?? 0);
      }
    }
  }
}

const shareOf = (bytes: number): number => 1 / KEYS_PER_STEP + bytes / BYTES_PER_STEP;

/** Does one step of the work. Returns its result, or undefined if there is more. */
function advance(work: Work): boolean | undefined {
  for (let used = 0; used < 1; ) {
    const { done, value } = work.next();
    if (done) return value;
    used += value;
  }
  return undefined;
}
