import { type LogIndex, logIndex } from '../ids.ts';
import { invariant } from '../invariant.ts';

/**
 * A leader's knowledge of one member's log, and its way of sending to that member. Other files read the fields; except
 * for `recentlyActive`, `silentTicks` and `sentCommit` they change them only through the methods.
 *
 * - `probe`: it is not known where the logs match. One append at a time, until the member replies to it or a heartbeat.
 * - `replicate`: appends are sent before earlier ones are acknowledged, at most `inflightMax` of them (rule
 *   bounded-replication).
 * - `snapshot`: the member needs entries that are compacted. It gets only heartbeats until the snapshot has arrived.
 */
export class Progress {
  state: 'probe' | 'replicate' | 'snapshot' = 'probe';
  /** The last index up to which the logs match and the member has the entries on disk. Always below `next`. */
  match: LogIndex = logIndex(0);
  /** The last index of each append that the member has not acknowledged, in ascending order. */
  inflight: readonly LogIndex[] = [];
  /** Whether the member was heard from since the leader last checked its quorum. */
  recentlyActive = false;
  /** Ticks since the member was last heard from, or since this leader was elected. */
  silentTicks = 0;
  /** The highest commit index that the member was sent. A higher one may need an empty append to tell it. */
  sentCommit: LogIndex = logIndex(0);
  /** Whether sending waits for a reply: a probe is unanswered, or the window of appends is full. */
  private isWaiting = false;
  /** The election timeouts that have passed since the snapshot was sent. */
  private snapshotTimeouts = 0;

  constructor(
    /** The index of the next entry to send. While probing, it is a guess, which each rejection lowers. */
    public next: LogIndex,
    private readonly inflightMax: number,
  ) {}

  get isInflightFull(): boolean {
    return this.inflight.length >= this.inflightMax;
  }

  get isPaused(): boolean {
    return this.state === 'snapshot' || this.isWaiting;
  }

  becomeProbe(): void {
    this.enter('probe', this.match + 1);
    this.sentCommit = logIndex(Math.min(this.sentCommit, this.match));
  }

  becomeReplicate(): void {
    this.enter('replicate', this.match + 1);
  }

  becomeSnapshot(index: LogIndex): void {
    this.enter('snapshot', index + 1);
    this.snapshotTimeouts = 0;
    this.sentCommit = index;
  }

  /** The snapshot was lost. Probing starts again once the member replies to a heartbeat. */
  snapshotLost(): void {
    this.becomeProbe();
    this.isWaiting = true;
  }

  /**
   * An election timeout has passed. The loss of a snapshot is not always reported, and the member's replies do not
   * reveal it: so one that was in flight for a whole timeout counts as lost and may be sent again.
   */
  timeoutPassed(): void {
    if (this.state === 'snapshot' && ++this.snapshotTimeouts > 1) this.snapshotLost();
  }

  sentAppend(count: number, commit: LogIndex): void {
    invariant(!this.isPaused, 'nothing is sent to a paused member');
    this.sentCommit = commit;
    if (this.state === 'probe') {
      this.isWaiting = count > 0;
      return;
    }
    if (count > 0) {
      this.next = logIndex(this.next + count);
      this.inflight = [...this.inflight, logIndex(this.next - 1)];
    }
    this.isWaiting = this.isInflightFull;
  }

  /** Whether the member needs an empty append to learn of the commit, because no message in flight tells it. */
  lacksCommit(commit: LogIndex): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** The member has replied to a heartbeat, so appends may resume, if only to find out what was lost. */
  resume(): void {
    this.isWaiting = false;
  }

  /** The logs match up to `index`. Returns false if that was known. */
  accepted(index: LogIndex): boolean {
    this.inflight = this.inflight.filter((last) => last > index);
    if (index <= this.match) return false;
    this.match = index;
    this.next = logIndex(Math.max(this.next, index + 1));
    this.isWaiting = false;
    return true;
  }

  /** The logs differ at `rejectedIndex`, and match at `hint` at the latest. Returns false for a stale reply. */
  rejected(rejectedIndex: LogIndex, hint: LogIndex): boolean {
    if (this.state === 'replicate') {
      if (rejectedIndex <= this.match) return false;
      this.becomeProbe();
      return true;
    }
    if (this.state === 'snapshot' || rejectedIndex !== this.next - 1) return false;
    this.next = logIndex(Math.max(Math.min(rejectedIndex, hint + 1), this.match + 1));
    this.sentCommit = logIndex(Math.min(this.sentCommit, this.next - 1));
    this.isWaiting = false;
    return true;
  }

  private enter(state: Progress['state'], next: number): void {
    invariant(next > this.match, 'the next entry to send comes after those that match');
    this.state = state;
    this.next = logIndex(next);
    this.inflight = [];
    this.isWaiting = false;
  }
}
