import type { NodeId } from '../../core/ids.ts';
import type { Clock, Compaction, Store } from '../../platform/contracts/ports.ts';
import { BackgroundJob, DONE, idle, type Progress } from '../../platform/scheduling/background-job.ts';
import type { FailureDetector } from './failure-detection/failure-detector.ts';

export interface CompactionTurnsDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly store: Pick<Store, 'compaction'>;
  readonly detector: FailureDetector;
  readonly peers: () => readonly NodeId[];
  readonly onFatal: (error: Error) => void;
}

/** A node also waits this long after its claim, so that the heartbeats with concurrent claims can arrive. */
const POLL_MS = 1000;

/**
 * Lets one node at a time compact its state file. Deletes reach all owners together, so their disks would otherwise all
 * be busy at once.
 *
 * As in Fischer's mutual exclusion, a node claims the turn if no other does, in its heartbeats, and waits until all
 * concurrent claims have arrived. The lowest id wins. Claims of nodes that are down or stalled do not count. So nodes
 * that do not hear each other may compact concurrently, which costs only speed.
 */
export class CompactionTurns extends BackgroundJob {
  isClaimed = false;

  constructor(private readonly deps: CompactionTurnsDeps) {
    const { clock, store, onFatal } = deps;
    const failed = (error: Error): Progress => {
      onFatal(error);
      return DONE;
    };
    super(clock, () => (store.compaction === undefined ? DONE : this.step(store.compaction).catch(failed)));
  }

  start(): void {
    if (this.deps.store.compaction !== undefined) this.wake(POLL_MS);
  }

  /** A stop does not end a compaction in progress: the store abandons that when it closes. */
  private async step(compaction: Compaction): Promise<Progress> {
    if (this.isClaimed) {
      if (this.rivals().every((id) => id > this.deps.self)) await compaction.run();
      this.isClaimed = false;
    } else this.isClaimed = (await compaction.isDue()) && this.rivals().length === 0;
    return idle(POLL_MS);
  }

  private rivals(): readonly NodeId[] {
    const { clock, detector, peers } = this.deps;
    const nowMs = clock.monotonicMs();
    return peers().filter((id) => detector.seenAs(id, nowMs) === 'up' && detector.conditionOf(id).claimsCompaction);
  }
}
