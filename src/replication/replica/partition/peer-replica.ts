import { type DotSet, equalDotSets } from '../../../core/causality/dot-set.ts';
import type { Epoch, ObjectKey } from '../../../core/ids.ts';

/** The clock that another node had on disk for a partition at a sync. */
export interface SyncRecord {
  /** On the monotonic clock. */
  readonly startedMs: number;
  /** The partition's stage at that time: the other node rejected requests from earlier ones. */
  readonly since: Epoch;
  readonly causalClock: DotSet;
}

/** Contents that differ although the clocks are equal. */
export interface Mismatch {
  readonly sinceMs: number;
  /** The number of syncs that have found the difference. */
  detections: number;
  /** Completed repairs by this node, and syncs that have found the difference after the last of them. */
  repairs: number;
  detectionsSinceRepair: number;
  /** When it may be repaired again. */
  dueMs: number;
  isCorrupt: boolean;
}

/** The full comparisons that have ended early since the last complete sync. */
export interface UnfinishedComparisons {
  /** The furthest key that one has passed, and how many have got no further since. */
  readonly lastKey: ObjectKey | undefined;
  readonly repeats: number;
  /** When the next one may begin, on the monotonic clock. */
  readonly retryMs: number;
}

/** What this node knows of another node's replica of a partition. In memory only. */
export class PeerReplica {
  /** The clocks of both replicas when they were last compared. Either node may have started that. */
  theirs: DotSet | undefined;
  mine: DotSet | undefined;
  /** Since when the clocks have differed at every comparison, on the monotonic clock. Undefined if they are equal. */
  divergedSinceMs: number | undefined;
  /** The latest sync over the current connection. A node that was down may have come back without its folder. */
  latestSync: SyncRecord | undefined;
  /** The latest sync after which this node had on disk all that the other one had. */
  completedSync: SyncRecord | undefined;
  mismatch: Mismatch | undefined;
  unfinished: UnfinishedComparisons | undefined;

  compared(mine: DotSet, theirs: DotSet, nowMs: number): void {
    this.divergedSinceMs = equalDotSets(mine, theirs) ? undefined : (this.divergedSinceMs ?? nowMs);
    this.mine = mine;
    this.theirs = theirs;
  }
}
