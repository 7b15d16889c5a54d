/**
 * Repair of silent data corruption (rule compare-content). Owners with equal clocks must have equal siblings. Otherwise
 * a bug or a disk has lost, kept or changed something:
 *
 * 1. {@link ContentScan} reads all that is stored, and hashes it. From then on each write keeps the hash up to date.
 * 2. In each sync, owners with equal clocks compare their hashes. {@link ContentChecks} remembers which differ, and
 *    since when.
 * 3. What has differed twice is damage. {@link ContentRepair} compares the partition key by key, and restores what this
 *    node has lost.
 * 4. What still differs after that is reported as corrupt.
 */

import { type Clock, type Logger, sleep } from '../../contracts/ports.ts';
import { backoffMs } from '../../core/backoff.ts';
import { formatDot } from '../../core/causality/dot.ts';
import { equalDotSets } from '../../core/causality/dot-set.ts';
import { keyOf, type NodeId, type ObjectKey, type Partition } from '../../core/ids.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { mayBeDeleted } from '../../replica/deleted-buckets.ts';
import { storeErrorOf } from '../../replica/partition/damaged-records.ts';
import type { PartitionReplica } from '../../replica/partition/partition-replica.ts';
import type { Mismatch } from '../../replica/partition/peer-replica.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { ContentScan } from './content-scan.ts';
import { type PullDeps, PullThrottle, requestCompare, STEPS_MAX } from './partition-pull.ts';
import type { CompareReply } from './sync-messages.ts';

export interface ContentChecksOptions {
  readonly self: NodeId;
  readonly replicas: Pick<Replicas, 'of' | 'all'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly currentView: () => MembershipView | undefined;
}

export const CONTENT_DIFFERS = 'a partition differs from another owner although the clocks are equal';
export const CONTENT_CORRUPT = 'a partition is corrupt: repairs do not mend it';

/** Some differences are writes in flight: only what was found twice is repaired (rule no-idle-repair). */
const CHECKS_MIN = 2;
/** After this many unsuccessful repairs it counts as corruption. By then the peer has repaired its replica too. */
const REPAIRS_MIN = 2;
/** The pause between two repairs of the same mismatch. It doubles twice with each repair. */
const BACKOFF = { firstMs: 10_000, maxMs: 3_600_000 };
const POSTPONE_MS = 5000;

/** Tracks which partitions differ from another owner's although the clocks are equal, and schedules their repairs. */
export class ContentChecks {
  /** Since the start: hashes compared, differences confirmed, repairs completed. */
  readonly counts = { compared: 0, mismatches: 0, repairs: 0 };

  constructor(private readonly options: ContentChecksOptions) {}

  /**
   * The hash of the partition's contents, if it may be compared with that of an owner whose clock is equal.
   *
   * Before a restart this node may have stopped while it merged what another owner had. Its keys then reflect writes
   * that its clock lacks, and nothing shows which. So it must first have caught up with every other owner since the
   * start.
   */
  hashOf(partition: Partition): number | undefined {
    const { self, replicas, currentView } = this.options;
    const replica = replicas.of(partition);
    const owners = currentView()?.allOwnersOf(partition) ?? [];
    const isCaughtUp = owners.every(({ id }) => id === self || replica.peer(id).completedSync !== undefined);
    return isCaughtUp ? replica.contentHash() : undefined;
  }

  compared(peer: NodeId, partition: Partition, isSame: boolean): void {
    this.counts.compared++;
    const { clock, logger } = this.options;
    const other = this.options.replicas.of(partition).peer(peer);
    if (isSame) {
      if (isConfirmed(other.mismatch)) logger.info({ peer, partition }, 'the contents of a partition agree again');
      other.mismatch = undefined;
    } else if (other.mismatch !== undefined) {
      this.differsAgain(peer, partition, other.mismatch);
    } else {
      const nowMs = clock.monotonicMs();
      other.mismatch = {
        sinceMs: nowMs,
        detections: 1,
        repairs: 0,
        detectionsSinceRepair: 0,
        dueMs: nowMs,
        isCorrupt: false,
      };
      logger.debug({ peer, partition }, 'a partition seems to differ from another owner');
    }
  }

  /** Partitions that differ from the peer and are to be repaired now. */
  due(peer: NodeId): readonly Partition[] {
    const nowMs = this.options.clock.monotonicMs();
    const isDue = (mismatch: Mismatch | undefined): boolean => isConfirmed(mismatch) && mismatch.dueMs <= nowMs;
    return [...this.options.replicas.all()]
      .filter(({ knownPeers }) => isDue(knownPeers.get(peer)?.mismatch))
      .map(({ partition }) => partition);
  }

  repaired(peer: NodeId, partition: Partition): void {
    this.counts.repairs++;
    const { mismatch } = this.options.replicas.of(partition).peer(peer);
    if (mismatch === undefined) return;
    const retryMs = backoffMs(BACKOFF, 2 * mismatch.repairs);
    mismatch.repairs++;
    mismatch.detectionsSinceRepair = 0;
    mismatch.dueMs = this.options.clock.monotonicMs() + retryMs;
  }

  postpone(peer: NodeId, partition: Partition): void {
    const { mismatch } = this.options.replicas.of(partition).peer(peer);
    if (mismatch !== undefined) mismatch.dueMs = this.options.clock.monotonicMs() + POSTPONE_MS;
  }

  /** The number of partitions that cannot be compared now: not scanned, not caught up, or ahead of their clock. */
  get unknown(): number {
    const { self, currentView } = this.options;
    const owned = currentView()?.partitionsOf(self) ?? [];
    return owned.filter((partition) => this.hashOf(partition) === undefined).length;
  }

  get corrupt(): number {
    const all = [...this.options.replicas.all()].flatMap(({ knownPeers }) => [...knownPeers.values()]);
    return all.filter(({ mismatch }) => mismatch?.isCorrupt).length;
  }

  private differsAgain(peer: NodeId, partition: Partition, mismatch: Mismatch): void {
    mismatch.detections++;
    mismatch.detectionsSinceRepair++;
    if (mismatch.detections === CHECKS_MIN) {
      this.counts.mismatches++;
      this.options.logger.error({ peer, partition }, CONTENT_DIFFERS);
    }
    const { repairs, detectionsSinceRepair, isCorrupt } = mismatch;
    if (repairs < REPAIRS_MIN || detectionsSinceRepair < CHECKS_MIN || isCorrupt) return;
    mismatch.isCorrupt = true;
    this.options.logger.error({ peer, partition, repairs }, CONTENT_CORRUPT);
  }
}

export function isConfirmed(mismatch: Mismatch | undefined): mismatch is Mismatch {
  return mismatch !== undefined && mismatch.detections >= CHECKS_MIN;
}

export interface ContentRepairDeps extends Omit<PullDeps, 'self' | 'catchUp'> {
  readonly contents: ContentChecks;
  readonly scan: ContentScan;
}

/** Under traffic, clocks are equal only for moments: the attempts to find one, and the pause between them. */
const ATTEMPTS = 10;
const ATTEMPT_MS = 20;
/** If more keys than this change meanwhile, the repair stops, and is retried at a better time. */
const CHANGED_MAX = 100_000;
const LOGGED_MAX = 20;

/**
 * Compares one partition with a peer's replica, and restores the siblings that this node has lost. The peer does the
 * same for itself.
 *
 * It begins at a moment at which both clocks are equal, and then goes through all keys in pages. Both replicas change
 * meanwhile (rule adopt-clock-last). So it restores only siblings whose dots were in the clocks at that moment, and
 * skips each key that has changed here since: what such a key lacks may have been overwritten a moment ago.
 */
export class ContentRepair {
  private readonly throttle = new PullThrottle();
  private repairedKeys = 0;
  private readonly replica: PartitionReplica;

  constructor(
    private readonly deps: ContentRepairDeps,
    private readonly view: MembershipView,
    private readonly peer: NodeId,
    private readonly partition: Partition,
  ) {
    this.replica = deps.replicas.of(partition);
  }

  /** A later sync retries it if necessary. Only one may run at a time: a replica has one scan and one key watch. */
  async run(): Promise<void> {
    const { contents, logger } = this.deps;
    const { peer, partition, replica } = this;
    if (replica.isInRepair) return contents.postpone(peer, partition);
    replica.isInRepair = true;
    try {
      await this.repair();
    } catch (error) {
      contents.postpone(peer, partition);
      logger.error({ peer, partition, reason: storeErrorOf(error).message }, 'a partition cannot be mended');
    } finally {
      replica.isInRepair = false;
    }
  }

  private async repair(): Promise<void> {
    const { scan, contents, logger, clock } = this.deps;
    const { peer, partition } = this;
    // The disk may have lost something that is still in the hash.
    await scan.rehash(partition);
    let outcome = await this.attempt();
    for (let attempts = 1; outcome === 'clocks differ' && attempts < ATTEMPTS; attempts++) {
      await sleep(clock, ATTEMPT_MS);
      outcome = await this.attempt();
    }
    if (outcome === 'contents agree') return contents.compared(peer, partition, true);
    if (outcome !== 'repaired') return contents.postpone(peer, partition);
    contents.repaired(peer, partition);
    logger.warn({ peer, partition, keys: this.repairedKeys }, 'mended a partition from another owner');
  }

  private async attempt(): Promise<'clocks differ' | 'contents agree' | 'broke off' | 'repaired'> {
    const { causalClock } = this.replica;
    const content = this.deps.contents.hashOf(this.partition);
    const changed = new Set<ObjectKey>();
    this.replica.changedKeys = changed;
    try {
      const first = await this.requestPage(undefined);
      if (first === undefined) return 'broke off';
      if (content === undefined || first.content === undefined || !equalDotSets(first.causalClock, causalClock))
        return 'clocks differ';
      if (first.content === content) return 'contents agree';
      return (await this.repairAll(first, changed)) ? 'repaired' : 'broke off';
    } finally {
      this.replica.changedKeys = undefined;
    }
  }

  /** Returns false if interrupted. `first`: the peer's first page, with the clock that both had then. */
  private async repairAll(first: CompareReply, changed: ReadonlySet<ObjectKey>): Promise<boolean> {
    let page: CompareReply | undefined = first;
    const job = this.deps.pacer.job();
    for (let step = 0; step < STEPS_MAX; step++) {
      if (page === undefined || page.runId !== first.runId || changed.size > CHANGED_MAX) return false;
      // This node has dropped its replica meanwhile, as a former owner.
      if (this.deps.replicas.of(this.partition) !== this.replica) return false;
      job.beginStep();
      this.repairPage(page, first, changed);
      if (page.isLast) return true;
      const last = page.keys.at(-1)?.key;
      if (last === undefined) return false;
      await job.rest(this.throttle.pauseAfter(page.keys, this.deps.calls));
      page = await this.requestPage(last);
    }
    return false;
  }

  private repairPage(page: CompareReply, { causalClock }: CompareReply, changed: ReadonlySet<ObjectKey>): void {
    for (const { key, theirs } of page.keys) {
      if (mayBeDeleted(this.deps.currentView(), { epoch: this.view.epoch, key })) continue;
      if (changed.has(key) || !this.replica.repairSiblings(key, theirs, causalClock)) continue;
      this.repairedKeys++;
      if (this.repairedKeys > LOGGED_MAX) continue;
      const dots = theirs.siblings.map(({ dot }) => formatDot(dot));
      this.deps.logger.warn({ peer: this.peer, partition: this.partition, key: keyOf(key), dots }, 'mended a key');
    }
  }

  private requestPage(after: ObjectKey | undefined): Promise<CompareReply | undefined> {
    // The clock has the dots of lost versions as well, so the peer must omit none.
    const request = { epoch: this.view.epoch, partition: this.partition, after, withAllVersions: true };
    return requestCompare(this.deps.calls, this.peer, request);
  }
}
