import { backoffMs } from '../../../core/backoff.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import type { Mismatch } from '../../replica/partition/peer-replica.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { RepairDeps } from '../repair-deps.ts';

export interface ContentChecksDeps extends RepairDeps<'self' | 'clock' | 'logger' | 'currentView'> {
  readonly replicas: Pick<Replicas, 'of' | 'all'>;
}

export const CONTENT_DIFFERS = 'a partition differs from another owner although the clocks are equal';
export const CONTENT_CORRUPT = 'a partition is corrupt: repairs do not fix it';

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

  constructor(private readonly deps: ContentChecksDeps) {}

  /** Drops the losers that would leave the partition without a hash, and returns the clock and hash after that write. */
  prepare(partition: Partition): { readonly causalClock: DotSet; readonly content: number | undefined } {
    const replica = this.deps.replicas.of(partition);
    if (replica.undecidedCount > 0 && replica.damaged.isIntact && this.isCaughtUp(partition)) replica.dropLosers();
    return { causalClock: replica.causalClock, content: this.hashOf(partition) };
  }

  /** The hash of the partition's contents, if it may be compared with that of an owner whose clock is equal. */
  hashOf(partition: Partition): number | undefined {
    return this.isCaughtUp(partition) ? this.deps.replicas.of(partition).contentHash() : undefined;
  }

  /**
   * Before a restart this node may have stopped while it merged what another owner had. Its keys then reflect writes
   * that its clock lacks, and nothing shows which. So it must first have caught up with every other owner since the
   * start.
   */
  private isCaughtUp(partition: Partition): boolean {
    const { self, replicas, currentView } = this.deps;
    const replica = replicas.of(partition);
    const owners = currentView()?.allOwnersOf(partition) ?? [];
    return owners.every(({ id }) => id === self || replica.sync.peer(id).completedSync !== undefined);
  }

  compared(peer: NodeId, partition: Partition, isSame: boolean): void {
    this.counts.compared++;
    const { clock, logger } = this.deps;
    const other = this.deps.replicas.of(partition).sync.peer(peer);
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
    const nowMs = this.deps.clock.monotonicMs();
    const isDue = (mismatch: Mismatch | undefined): boolean => isConfirmed(mismatch) && mismatch.dueMs <= nowMs;
    return [...this.deps.replicas.all()]
      .filter(({ sync }) => isDue(sync.peers.get(peer)?.mismatch))
      .map(({ partition }) => partition);
  }

  repaired(peer: NodeId, partition: Partition): void {
    this.counts.repairs++;
    const { mismatch } = this.deps.replicas.of(partition).sync.peer(peer);
    if (mismatch === undefined) return;
    const retryMs = backoffMs(BACKOFF, 2 * mismatch.repairs);
    mismatch.repairs++;
    mismatch.detectionsSinceRepair = 0;
    mismatch.dueMs = this.deps.clock.monotonicMs() + retryMs;
  }

  postpone(peer: NodeId, partition: Partition): void {
    const { mismatch } = this.deps.replicas.of(partition).sync.peer(peer);
    if (mismatch !== undefined) mismatch.dueMs = this.deps.clock.monotonicMs() + POSTPONE_MS;
  }

  /** How many partitions cannot be compared now: not scanned, not caught up, ahead of their clock, or with losers. */
  get unknown(): number {
    const { self, currentView } = this.deps;
    const owned = currentView()?.partitionsOf(self) ?? [];
    return owned.filter((partition) => this.hashOf(partition) === undefined).length;
  }

  get corrupt(): number {
    const all = [...this.deps.replicas.all()].flatMap(({ sync }) => [...sync.peers.values()]);
    return all.filter(({ mismatch }) => mismatch?.isCorrupt).length;
  }

  private differsAgain(peer: NodeId, partition: Partition, mismatch: Mismatch): void {
    mismatch.detections++;
    mismatch.detectionsSinceRepair++;
    if (mismatch.detections === CHECKS_MIN) {
      this.counts.mismatches++;
      this.deps.logger.error({ peer, partition }, CONTENT_DIFFERS);
    }
    const { repairs, detectionsSinceRepair, isCorrupt } = mismatch;
    if (repairs < REPAIRS_MIN || detectionsSinceRepair < CHECKS_MIN || isCorrupt) return;
    mismatch.isCorrupt = true;
    this.deps.logger.error({ peer, partition, repairs }, CONTENT_CORRUPT);
  }
}

export function isConfirmed(mismatch: Mismatch | undefined): mismatch is Mismatch {
  return mismatch !== undefined && mismatch.detections >= CHECKS_MIN;
}
