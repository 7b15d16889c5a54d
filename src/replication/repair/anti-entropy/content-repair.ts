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

import { ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { formatDot } from '../../../core/causality/dot.ts';
import { equalDotSets } from '../../../core/causality/dot-set.ts';
import { keyOf, type NodeId, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { mayBeDeleted } from '../../replica/deleted-buckets.ts';
import type { PartitionReplica } from '../../replica/partition/partition-replica.ts';
import { storeErrorOf } from '../../replica/partition/record-errors.ts';
import type { ContentChecks } from './content-checks.ts';
import type { ContentScan } from './content-scan.ts';
import { COMPARE, type CompareReply, readCompareReply, writeCompareRequest } from './messages/compare.ts';
import { PULL_CALL_MS, type PullDeps, PullThrottle, STEPS_MAX } from './partition-pull.ts';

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
    if (replica.sync.isInRepair) return contents.postpone(peer, partition);
    replica.sync.beginRepair();
    try {
      await this.repair();
    } catch (error) {
      contents.postpone(peer, partition);
      logger.error({ peer, partition, reason: storeErrorOf(error).message }, 'cannot repair a partition');
    } finally {
      replica.sync.endRepair();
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
    logger.warn({ peer, partition, keys: this.repairedKeys }, 'repaired a partition from another owner');
  }

  private async attempt(): Promise<'clocks differ' | 'contents agree' | 'broke off' | 'repaired'> {
    const { causalClock, content } = this.deps.contents.prepare(this.partition);
    const changed = this.replica.sync.beginRepair();
    const first = await this.requestPage(undefined);
    if (first === undefined) return 'broke off';
    if (content === undefined || first.content === undefined || !equalDotSets(first.causalClock, causalClock))
      return 'clocks differ';
    if (first.content === content) return 'contents agree';
    return (await this.repairAll(first, changed)) ? 'repaired' : 'broke off';
  }

  /** Returns false if interrupted. `first`: the peer's first page, with the clock that both had then. */
  private async repairAll(first: CompareReply, changed: ReadonlySet<ObjectKey>): Promise<boolean> {
    let page: CompareReply | undefined = first;
    const { pacer, store, calls } = this.deps;
    const job = pacer.job();
    for (let step = 0; step < STEPS_MAX; step++) {
      await job.awaitStore(store, () => calls.isStopped);
      if (calls.isStopped) return false;
      if (page === undefined || page.runId !== first.runId || changed.size > CHANGED_MAX) return false;
      // This node has dropped its replica meanwhile, as a former owner.
      if (this.deps.replicas.of(this.partition) !== this.replica) return false;
      job.beginStep();
      this.repairPage(page, first, changed);
      if (page.isLast) return true;
      const last = page.keys.at(-1)?.key;
      if (last === undefined) return false;
      await job.rest(this.throttle.pauseAfter(page.keys, calls));
      page = await this.requestPage(last);
    }
    return false;
  }

  private repairPage(page: CompareReply, { causalClock }: CompareReply, changed: ReadonlySet<ObjectKey>): void {
    for (const { key, theirs } of page.keys) {
      if (mayBeDeleted(this.deps.currentView(), { epoch: this.view.epoch, key })) continue;
      if (changed.has(key) || !this.replica.sync.repairSiblings(key, theirs, causalClock)) continue;
      this.repairedKeys++;
      if (this.repairedKeys > LOGGED_MAX) continue;
      const dots = theirs.siblings.map(({ dot }) => formatDot(dot));
      this.deps.logger.warn({ peer: this.peer, partition: this.partition, key: keyOf(key), dots }, 'repaired a key');
    }
  }

  private async requestPage(after: ObjectKey | undefined): Promise<CompareReply | undefined> {
    // The peer would omit the versions whose dots are in this node's clock, and the lost ones are among those.
    const out = new ByteWriter();
    writeCompareRequest(out, { epoch: this.view.epoch, partition: this.partition, after, mode: 'all versions' });
    const outcome = await this.deps.calls.request(this.peer, COMPARE, out.view(), PULL_CALL_MS);
    return outcome.kind === 'reply' ? tryDecode(() => readCompareReply(outcome.body)) : undefined;
  }
}
