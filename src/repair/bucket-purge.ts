import { deletionOf, waitsFor } from '../core/cluster/bucket-deletion.ts';
import type { RunningDeletion } from '../core/cluster/cluster-state.ts';
import { type NodeId, type ObjectKey, objectKey, type Partition, partition as partitionAt } from '../core/ids.ts';
import { PAGES_BUCKET } from '../core/pages/page.ts';
import { StoreError } from '../errors.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { Permissions } from '../membership/permissions.ts';
import { PeriodicTask } from '../periodic-task.ts';
import { type Clock, type Logger, type Store, sleep } from '../ports.ts';
import type { HintStore } from '../replica/hint-store.ts';
import type { KeyHistories } from '../replica/key-histories.ts';
import type { PromiseStore } from '../replica/promise-store.ts';
import type { Replicas } from '../replica/replicas.ts';

export interface BucketPurgeDeps {
  readonly self: NodeId;
  readonly store: Store;
  readonly replicas: Replicas;
  readonly hints: HintStore;
  readonly promises: PromiseStore;
  readonly histories: KeyHistories;
  readonly permissions: Pick<Permissions, 'actor'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly currentView: () => MembershipView | undefined;
  /** Tells the metadata group that this node holds nothing of the bucket. Errors: no-leader, conflict. */
  readonly report: (deletion: RunningDeletion) => Promise<void>;
}

/** The work of one step, and the pause after it, so that requests take precedence. */
const KEYS_PER_STEP = 100;
const BYTES_PER_STEP = 1024 * 1024;
const PAUSE_MS = 2;
/** One pass over a large bucket is interrupted after this time, so that it does not hold up other deletions. */
const TIME_SLICE_MS = 1000;
const RETRY_MS = 100;

/**
 * This node's part in the deletion of buckets ({@link ../core/cluster/bucket-deletion.ts}).
 *
 * An owner deletes each key by a write of its own, rather than dropping a range of keys. So change feeds report the
 * deletes, and an older copy of a folder or a backup meets clocks that say what became of its keys.
 */
export class BucketPurge {
  private readonly task: PeriodicTask;
  private running: Promise<void> | undefined;
  private keysInStep = 0;
  private bytesInStep = 0;

  constructor(private readonly deps: BucketPurgeDeps) {
    this.task = new PeriodicTask(deps.clock, () => {
      this.running = this.run().then((delayMs) => {
        this.running = undefined;
        this.schedule(delayMs);
      });
    });
  }

  viewChanged(): void {
    if (this.running === undefined) this.schedule(0);
  }

  /** Resolves when nothing more is written to the store. */
  async stop(): Promise<void> {
    this.task.stop();
    await this.running;
  }

  private schedule(delayMs: number): void {
    if (this.dueDeletions().length > 0) this.task.runAfter(delayMs);
  }

  /** Those that wait for this node, or for nobody since a member was removed. */
  private dueDeletions(): readonly RunningDeletion[] {
    const { self, currentView } = this.deps;
    const state = currentView()?.state;
    return (state?.deletions?.running ?? []).filter((deletion) => {
      const missing = state === undefined ? [] : waitsFor(state, deletion);
      return missing.length === 0 || missing.some(({ id }) => id === self);
    });
  }

  /** Returns the delay before the next run. */
  private async run(): Promise<number> {
    const { permissions, clock, store, logger, report } = this.deps;
    // Until it has an incarnation, this node may have an old view, in which a bucket of the same name is being deleted.
    if (permissions.actor === undefined) return RETRY_MS;
    const startMs = clock.monotonicMs();
    for (const deletion of this.dueDeletions()) {
      try {
        if (!(await this.purge(deletion, clock.monotonicMs() + TIME_SLICE_MS))) continue;
        // The report must hold after a crash: the deletes, and the view that rejects further data.
        await store.durable(store.lastSequence, 'flush');
        await report(deletion);
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        const log = error.code === 'storage-failed' ? 'warn' : 'debug';
        logger[log]({ bucket: deletion.bucket, reason: error.message }, 'the deletion of a bucket has to wait');
      }
    }
    return clock.monotonicMs() - startMs >= TIME_SLICE_MS ? 0 : RETRY_MS;
  }

  /** Returns whether nothing of the bucket is left. Errors: storage-failed. */
  private async purge(deletion: RunningDeletion, endMs: number): Promise<boolean> {
    const { currentView, promises, histories } = this.deps;
    const keys = objectKey(deletion.bucket, '');
    let isEmpty = await this.purgeHints(deletion, keys);
    for (const index of currentView()?.state.ownership.keys() ?? [])
      for (const prefix of [keys, objectKey(PAGES_BUCKET, keys)]) {
        const result = await this.purgeObjects(deletion, partitionAt(index), prefix, endMs);
        if (result === 'interrupted') return false;
        isEmpty &&= result === 'empty';
      }
    if (!isEmpty || !this.mayGoOn(deletion)) return false;
    promises.discardAll(keys);
    histories.forgetAll(keys);
    return true;
  }

  /** Hints lose their values, but are still delivered: without their dots, the owners' clocks would keep gaps. */
  private async purgeHints(deletion: RunningDeletion, prefix: ObjectKey): Promise<boolean> {
    const { hints } = this.deps;
    const found = hints
      .totals()
      .flatMap(({ target }) =>
        [...hints.keysFor(target)].flatMap((key) => (key.startsWith(prefix) ? { target, key } : [])),
      );
    for (const { target, key } of found) {
      if (!this.mayGoOn(deletion)) return false;
      const hint = hints.hint(target, key);
      if (hint === undefined || hint.container.siblings.length === 0) continue;
      hints.reduce(hint, []);
      await this.pace(1, hint.bytes);
    }
    if (this.mayGoOn(deletion)) hints.discardDamaged(prefix);
    return found.length === 0;
  }

  /** Removes the partition's objects with this prefix. `kept`: some must stay for now. */
  private async purgeObjects(
    deletion: RunningDeletion,
    partition: Partition,
    prefix: ObjectKey,
    endMs: number,
  ): Promise<'empty' | 'kept' | 'interrupted'> {
    const { store, replicas, clock } = this.deps;
    let isEmpty = true;
    await this.pace(1, 0);
    // Continues after the last removed key: until the next checkpoint, a scan would skip every removed key again.
    for (let after = prefix; this.mayGoOn(deletion); ) {
      const limit = after === prefix ? 1 : KEYS_PER_STEP;
      const found = store.scan(partition, after, limit, BYTES_PER_STEP).filter(({ key }) => key.startsWith(prefix));
      const last = found.at(-1);
      if (last === undefined) return isEmpty ? 'empty' : 'kept';
      const replica = replicas.of(partition);
      for (const { key } of found) isEmpty = replica.purge(key) && isEmpty;
      after = last.key;
      const bytes = found.reduce((sum, { object }) => sum + (object?.length ?? 0), 0);
      await this.pace(found.length, bytes);
      if (isEmpty && clock.monotonicMs() >= endMs) break;
    }
    return 'interrupted';
  }

  /** Check it after each pause: only while the deletion runs can no key belong to a new bucket. */
  private mayGoOn({ bucket, since }: RunningDeletion): boolean {
    const view = this.deps.currentView();
    return !this.task.isStopped && view !== undefined && deletionOf(view.state, bucket)?.since === since;
  }

  private async pace(keys: number, bytes: number): Promise<void> {
    this.keysInStep += keys;
    this.bytesInStep += bytes;
    if (this.keysInStep < KEYS_PER_STEP && this.bytesInStep < BYTES_PER_STEP) return;
    this.keysInStep = this.bytesInStep = 0;
    do await sleep(this.deps.clock, PAUSE_MS);
    while (this.deps.store.isBehind && !this.task.isStopped);
  }
}
