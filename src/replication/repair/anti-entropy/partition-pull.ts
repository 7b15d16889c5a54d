import { backoffMs } from '../../../core/backoff.ts';
import { type ByteReader, ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import { addDots, type DotSet, isSubset, runCount } from '../../../core/causality/dot-set.ts';
import { MissingVersions, omittedDot, restoreVersions } from '../../../core/causality/partial-container.ts';
import { compareKeys, type NodeId, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { StoredObject } from '../../../platform/contracts/ports.ts';
import type { Method } from '../../../platform/rpc/method.ts';
import type { PacedJob } from '../../../platform/scheduling/pacer.ts';
import { isLastPage } from '../../../storage/last-page.ts';
import type { CatchUp } from '../../membership/joining/catch-up.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { checkNotDeleted } from '../../replica/deleted-buckets.ts';
import type { PartitionReplica } from '../../replica/partition/partition-replica.ts';
import type { UnfinishedComparisons } from '../../replica/partition/peer-replica.ts';
import { storeErrorOf } from '../../replica/partition/record-errors.ts';
import type { FullComparison, Pull } from '../../replica/partition/replica-sync.ts';
import type { RepairDeps } from '../repair-deps.ts';
import {
  COMPARE,
  type CompareMode,
  type CompareReply,
  readCompareReply,
  SCAN_BYTES,
  writeCompareRequest,
} from './messages/compare.ts';
import { type MissingReply, readMissingReply, SEND_MISSING, writeMissingRequest } from './messages/missing.ts';
import type { ReceivedKey } from './messages/sent-keys.ts';

export interface PullDeps
  extends RepairDeps<'self' | 'store' | 'replicas' | 'calls' | 'clock' | 'pacer' | 'logger' | 'currentView'> {
  readonly catchUp: Pick<CatchUp, 'isPending'>;
}

export interface PullCounts {
  keys: number;
  bytes: number;
  comparisons: number;
}

/** Keys of a reply that could not be merged, and the error of the first. */
interface Damage {
  readonly error: StoreError;
  readonly keys: number;
}

/** `incomplete`: nothing was merged, because the peer omitted a version that is missing or unreadable here. */
type PageProgress = 'merged' | 'partial' | 'incomplete';

export const PULL_CALL_MS = 10_000;
const SCAN_KEYS = 100;
/** Limits for the wait after a full comparison without progress: 32 times its duration, and a minute. */
const DOUBLINGS_MAX = 5;
const RETRY_MS_MAX = 60_000;
/** No partition takes this many steps: the limit ends a loop that a bug has made endless. */
export const STEPS_MAX = 1_000_000;

/**
 * Fetches the writes of one partition that another owner has and this node lacks. Usually the peer looks up their keys
 * in its dot log. If that no longer reaches back far enough, the two compare all keys.
 */
export class PartitionPull implements Pull {
  private readonly throttle = new PullThrottle();
  private readonly job: PacedJob;
  /** After a timeout, the peer's other partitions are skipped too. A rejection, in contrast, concerns only this one. */
  hasTimedOut = false;
  receivedBytes = 0;
  /** When the peer last replied. */
  private repliedMs = 0;
  readonly begunMs: number;
  /** The replica at the start of the pull, even after it was dropped: a later replica has a pull of its own. */
  private readonly replica: PartitionReplica;

  constructor(
    private readonly deps: PullDeps,
    private readonly view: MembershipView,
    readonly peer: NodeId,
    private readonly partition: Partition,
    private readonly counts: PullCounts,
  ) {
    this.job = deps.pacer.job();
    this.begunMs = deps.clock.monotonicMs();
    this.replica = deps.replicas.of(partition);
  }

  /**
   * Ends when this node has everything that the peer had at the last request, when the peer rejects or does not
   * respond, or when a move has to wait for space. Errors, if the rest cannot be merged: storage-failed for damaged
   * records here, disk-full when only deletes were accepted.
   */
  async run(): Promise<void> {
    this.replica.sync.beginPull(this);
    try {
      await this.pullMissing();
    } finally {
      this.replica.deferredDots.end();
      this.replica.sync.endPull();
    }
  }

  /**
   * A move can wait, since the current owners serve the partition. Clients cannot, so the last space is theirs. A node
   * that has lost data cannot wait either: it is not ready until it has caught up with all its partitions.
   */
  private get waitsForSpace(): boolean {
    const { self, store, catchUp } = this.deps;
    const { view, partition } = this;
    return view.mayPostponeFetch(self, partition) && !catchUp.isPending(partition) && !store.hasSpaceFor(1, 'moving');
  }

  private async pullMissing(): Promise<void> {
    // Most pulls take one reply, so the pauses between replies would not hold them back.
    await this.awaitStore();
    const runsBefore = runCount(this.storedClock);
    for (let step = 0; step < STEPS_MAX && !this.waitsForSpace; step++) {
      const reply = await this.requestMissing();
      if (reply === undefined) return;
      if (reply.kind === 'unknown') return this.compare();
      if (reply.keys.length === 0) return;
      this.job.beginStep();
      const { deferredDots } = this.replica;
      // The test for gaps copies the whole clock, so it is not repeated once dots are deferred.
      if (deferredDots.exist || this.opensGaps(reply.keys, reply.causalClock, runsBefore))
        deferredDots.begin(reply.causalClock);
      const damage = this.mergeKeys(reply.keys, reply.causalClock);
      // Keys that were not merged come again in the next reply, so the pull ends if they are all or the disk is full.
      if (damage !== undefined && (damage.keys === reply.keys.length || damage.error.code === 'disk-full'))
        throw damage.error;
      if (isSubset(reply.causalClock, this.storedClock)) return;
      await this.pause(reply.keys);
    }
  }

  private get storedClock(): DotSet {
    return this.deps.store.causalClock(this.partition);
  }

  /** A key comes with all its dots. So if many keys were overwritten, their later dots are far ahead of the clock. */
  private opensGaps(keys: readonly ReceivedKey[], theirClock: DotSet, runsBefore: number): boolean {
    const arriving = keys.flatMap(({ dots }) => dots);
    const after = addDots(this.storedClock, arriving);
    return runCount(after) > runsBefore + keys.length / 4 && !isSubset(theirClock, after);
  }

  private async requestMissing(): Promise<MissingReply | undefined> {
    const { store } = this.deps;
    const causalClock = this.storedClock;
    // The peer forgets the keys of dots that this node has: they must be durable here (rule sync-flushed-only).
    await store.durable(store.lastSequence, 'flush');
    const out = new ByteWriter();
    writeMissingRequest(out, { epoch: this.view.epoch, partition: this.partition, causalClock });
    return this.call(SEND_MISSING, out, readMissingReply);
  }

  /**
   * Compares every key of the partition, in order and in pages. The peer's clock of the first page is adopted after the
   * last one. Until then, late copies of the writes in it are dropped for the keys that were passed (rule
   * adopt-clock-last, {@link PartitionReplica.beginComparison}).
   *
   * If the peer restarts meanwhile, the comparison has to start again (rule sync-within-one-run).
   */
  private async compare(): Promise<void> {
    const { clock, logger } = this.deps;
    const other = this.replica.sync.peer(this.peer);
    const begunMs = clock.monotonicMs();
    if (begunMs < (other.unfinished?.retryMs ?? begunMs)) return;
    this.counts.comparisons++;
    logger.info({ peer: this.peer, partition: this.partition }, 'comparing a partition in full');
    const first = await this.requestCompare(undefined);
    if (first === undefined) return;
    const comparison = this.replica.sync.beginComparison(first.causalClock);
    this.replica.deferredDots.begin(first.causalClock);
    let isComplete = false;
    try {
      isComplete = await this.compareAll(first, comparison);
      if (isComplete) this.replica.sync.mergeClock(first.causalClock);
    } finally {
      this.replica.sync.endComparison(comparison);
      other.unfinished = isComplete ? undefined : this.backOff(other.unfinished, comparison, this.repliedMs - begunMs);
    }
  }

  /**
   * Each comparison begins with the first key. If they keep ending at the same one, as at a damaged record that awaits
   * its repair, they would read the partition over and over. So each waits longer, in proportion to what it has cost.
   */
  private backOff(
    earlier: UnfinishedComparisons | undefined,
    { lastKey }: FullComparison,
    tookMs: number,
  ): UnfinishedComparisons {
    const { peer, partition } = this;
    const nowMs = this.deps.clock.monotonicMs();
    if (earlier === undefined || isFurther(lastKey, earlier.lastKey)) return { lastKey, repeats: 0, retryMs: nowMs };
    const repeats = earlier.repeats + 1;
    const waitMs = Math.ceil(backoffMs({ firstMs: tookMs, maxMs: RETRY_MS_MAX }, Math.min(repeats, DOUBLINGS_MAX)));
    if (repeats === 1)
      this.deps.logger.warn({ peer, partition }, 'a full comparison makes no progress, and is repeated less often');
    return { lastKey: earlier.lastKey, repeats, retryMs: nowMs + waitMs };
  }

  /** Returns false if interrupted. A page may take several steps: many local keys may lie between two of the peer's. */
  private async compareAll(first: CompareReply, comparison: FullComparison): Promise<boolean> {
    let page: CompareReply | undefined = first;
    let wasStuck = false;
    for (let step = 0; step < STEPS_MAX; step++) {
      if (page === undefined || page.runId !== first.runId) return false;
      if (!page.isLast && page.keys.length === 0) return false;
      this.job.beginStep();
      const after = comparison.lastKey;
      const progress = this.mergePage(page, comparison);
      if (progress === 'merged' && page.isLast) return true;
      // A page is requested again with all versions. A third request would get the same.
      const isStuck = !isFurther(comparison.lastKey, after);
      if (isStuck && wasStuck) return false;
      wasStuck = isStuck;
      await this.pause(progress === 'partial' ? [] : page.keys);
      if (this.deps.calls.isStopped || this.waitsForSpace) return false;
      if (progress !== 'partial')
        page = await this.requestCompare(
          comparison.lastKey,
          progress === 'incomplete' ? 'all versions' : 'unseen versions',
        );
    }
    return false;
  }

  /**
   * Continues after the last key that was passed, up to the end of the page or of one read of this node's keys.
   *
   * This is one synchronous step, in this order. If a key was merged but not passed, a late copy of what the peer has
   * deleted would reappear. If it was passed but not merged, siblings that the peer still has would be lost (rule
   * adopt-clock-last).
   */
  private mergePage(page: CompareReply, comparison: FullComparison): PageProgress {
    const after = comparison.lastKey;
    const mine = this.deps.store.scan(this.partition, after, SCAN_KEYS, SCAN_BYTES);
    const end = page.isLast ? undefined : page.keys.at(-1)?.key;
    const reached = mine.at(-1)?.key;
    const isPastEnd = reached === undefined || (end !== undefined && compareKeys(reached, end) >= 0);
    const isPassed = isPastEnd || isLastPage(this.deps.store, this.partition, mine, SCAN_KEYS);
    const bound = isPassed ? end : reached;
    const isWithin = ({ key }: { readonly key: ObjectKey }): boolean =>
      bound === undefined || compareKeys(key, bound) <= 0;
    const theirs = page.keys
      .filter((one) => (after === undefined || compareKeys(one.key, after) > 0) && isWithin(one))
      .map((one) => this.restored(one));
    if (!theirs.every((one) => one !== undefined)) return 'incomplete';
    const damage = this.mergeKeys(theirs, page.causalClock);
    // The clock must not claim the writes of a key that was not merged.
    if (damage !== undefined) throw damage.error;
    this.dropAbsent(mine.filter(isWithin), theirs, page.causalClock);
    if (bound !== undefined) comparison.lastKey = bound;
    return isPassed ? 'merged' : 'partial';
  }

  /**
   * The peer's copy of the key, completed with the omitted versions, which are here. Undefined if one is missing, or if
   * the record is damaged. Once all versions have been sent, {@link mergeKeys} reports the damage and merges the other
   * keys.
   */
  private restored(received: ReceivedKey): ReceivedKey | undefined {
    const { key, theirs } = received;
    if (omittedDot(theirs) === undefined) return received;
    try {
      const mine = this.replica.container(key);
      return { ...received, theirs: restoreVersions(theirs, mine, this.replica.causalClock) };
    } catch (error) {
      if (error instanceof StoreError || error instanceof MissingVersions) return undefined;
      throw error;
    }
  }

  private requestCompare(after: ObjectKey | undefined, mode: CompareMode = 'unseen versions') {
    const out = new ByteWriter();
    writeCompareRequest(out, { epoch: this.view.epoch, partition: this.partition, after, mode });
    return this.call(COMPARE, out, readCompareReply);
  }

  /** Undefined if the peer rejects the request or does not reply. */
  private async call<T>(method: Method, out: ByteWriter, read: (body: ByteReader) => T): Promise<T | undefined> {
    const outcome = await this.deps.calls.request(this.peer, method, out.view(), PULL_CALL_MS);
    if (outcome.kind === 'failed') this.hasTimedOut = true;
    else this.repliedMs = this.deps.clock.monotonicMs();
    return outcome.kind === 'reply' ? tryDecode(() => read(outcome.body)) : undefined;
  }

  /**
   * A key that is unreadable, or that the peer has yet to purge, stays missing, and does not block the others. Errors:
   * conflict, if no longer an owner.
   */
  private mergeKeys(keys: readonly ReceivedKey[], theirClock: DotSet): Damage | undefined {
    // A late reply must not bring back a part of a replica that was dropped meanwhile.
    this.deps.replicas.ownership.check({ epoch: this.view.epoch, partition: this.partition });
    let damage: Damage | undefined;
    for (const { key, dots, theirs, bytes } of keys) {
      try {
        if (theirs.siblings.length > 0) checkNotDeleted(this.deps.currentView(), { epoch: this.view.epoch, key });
        this.replica.sync.mergeKey(key, theirs, theirClock, dots);
      } catch (error) {
        const failure = storeErrorOf(error);
        damage = { error: damage?.error ?? failure, keys: (damage?.keys ?? 0) + 1 };
        continue;
      }
      this.counts.keys++;
      this.counts.bytes += bytes;
      this.receivedBytes += bytes;
    }
    return damage;
  }

  /** If the peer lacks a key that is here, it has overwritten or deleted whatever its clock covers. */
  private dropAbsent(mine: readonly StoredObject[], theirs: readonly ReceivedKey[], theirClock: DotSet): void {
    const there = new Set(theirs.map(({ key }) => key));
    for (const { key } of mine) {
      if (!there.has(key)) this.replica.sync.mergeKey(key, EMPTY_CONTAINER, theirClock, []);
    }
  }

  private async pause(keys: readonly Pick<ReceivedKey, 'bytes'>[]): Promise<void> {
    await this.job.rest(this.throttle.pauseAfter(keys, this.deps.calls));
    await this.awaitStore();
  }

  private async awaitStore(): Promise<void> {
    const { calls, clock, store } = this.deps;
    const begunMs = clock.monotonicMs();
    await this.job.awaitStore(store, () => {
      // Other owners may be waiting for this node's clock.
      if (clock.monotonicMs() - begunMs > PULL_CALL_MS) this.replica.deferredDots.release();
      return calls.isStopped;
    });
  }
}

const isFurther = (key: ObjectKey | undefined, than: ObjectKey | undefined): boolean =>
  key !== undefined && (than === undefined || compareKeys(key, than) > 0);

const PAUSE_MS_MIN = 1;
const PAUSE_MS_MAX = 16;
const BYTES_PER_S_MAX = 16 << 20;

/**
 * Throttles pulls: the pause after each merged reply doubles while requests are in flight, and halves while none are. A
 * reply takes about a millisecond of this node's time. So requests get nine tenths of it, and the pull still makes
 * progress.
 */
export class PullThrottle {
  private pauseMs = 4;

  /** The minimum pause after these keys were merged, in milliseconds. */
  pauseAfter(
    keys: readonly Pick<ReceivedKey, 'bytes'>[],
    calls: { serving: number; stats(): { pending: number } },
  ): number {
    const bytes = keys.reduce((sum, one) => sum + one.bytes, 0);
    const foreground = calls.stats().pending + calls.serving;
    this.pauseMs = foreground > 0 ? Math.min(PAUSE_MS_MAX, 2 * this.pauseMs) : Math.max(PAUSE_MS_MIN, this.pauseMs / 2);
    return Math.max(this.pauseMs, (1000 * bytes) / BYTES_PER_S_MAX);
  }
}
