import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import {
  NO_TIMESTAMP,
  type Timestamp,
  timestampAfter,
  timestampAt,
  timestampMs,
} from '../../core/causality/timestamp.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import type { Sequence, Store } from '../../platform/contracts/ports.ts';
import type { MetaChange } from '../../platform/contracts/store-change.ts';

/** Timestamps are reserved on disk this far ahead: a record for each would double the log. */
const RESERVED_MS = 250;
/** A timestamp that is further ahead comes from a broken clock, and must not advance this one. */
const AHEAD_MS_MAX = 1000;
/** The step and the interval of {@link HybridClock.advanceTo}. Heartbeats are more frequent, so peers follow each step. */
const STEP_MS = AHEAD_MS_MAX / 2;
const RECORD = 'last-stamp';

/** The record with which a folder's clock begins at this timestamp. */
export const lastStampRecord = (timestamp: Timestamp): MetaChange => ({
  key: RECORD,
  value: new ByteWriter().varint(timestamp).copy(),
});

/**
 * This node's hybrid logical clock (HLC). It receives the timestamps of all messages and context tokens, and so exceeds
 * that of every write that this node can cover, including deleted ones (rule causal-timestamps).
 */
export class HybridClock {
  /** The latest timestamp that was given or received. */
  last: Timestamp;
  private readonly lastOfPeers = new Map<NodeId, Timestamp>();
  private reserved: Timestamp;
  /** The sequence of the record that reserves timestamps, until that is on disk. */
  private reservation: Sequence = 0;
  private steppedMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly store: Pick<Store, 'meta' | 'applyMeta' | 'durable'>,
    private readonly nowMs: () => number,
    private readonly members: () => readonly Pick<Member, 'id' | 'state'>[] = () => [],
  ) {
    const record = store.meta(RECORD);
    this.last = record === undefined ? NO_TIMESTAMP : (new ByteReader(record).varint() as Timestamp);
    this.reserved = this.last;
  }

  /** Returns the timestamp of a new write to a key. `latest` is the latest timestamp of its versions. */
  next(latest: Timestamp): Timestamp {
    this.observe(latest);
    this.last = timestampAfter(this.last, this.nowMs());
    return Math.max(this.last, latest + 1) as Timestamp;
  }

  /**
   * Call it after storing anything with a timestamp of this clock, as the change `sequence`. The returned sequence must
   * be durable before the acknowledgement: then later starts only give later timestamps (rule monotonic-timestamps).
   */
  reserve(sequence: Sequence): Sequence {
    if (this.last > this.reserved) this.reserveMore();
    return Math.max(sequence, this.reservation);
  }

  private reserveMore(): void {
    this.reserved = timestampAt(timestampMs(this.last) + RESERVED_MS);
    const sequence = this.store.applyMeta([lastStampRecord(this.reserved)]);
    this.reservation = sequence;
    const flushed = (): void => {
      if (this.reservation === sequence) this.reservation = 0;
    };
    // Disk errors are reported when the sequence is awaited.
    this.store.durable(sequence, 'flush').then(flushed, () => {});
  }

  /** Whether this clock has followed a time that was set back since. That lasts until the time has caught up. */
  get isAhead(): boolean {
    return this.isFarAhead(this.last, NO_TIMESTAMP);
  }

  /** How far this clock is ahead of the time, and so how much later a new value expires. Never negative. */
  get leadMs(): number {
    return Math.max(0, timestampMs(this.last) - Math.floor(this.nowMs()));
  }

  /**
   * Brings the clock up to date, and returns whether it has reached `target`. A clock that is ahead stands still until
   * the time catches up, which can take hours. Repeated calls let it run to `target`, no faster than real time.
   */
  advanceTo(target: Timestamp): boolean {
    if (this.last >= target || this.next(NO_TIMESTAMP) >= target) return true;
    const nowMs = this.nowMs();
    if (!this.isAhead || Math.abs(nowMs - this.steppedMs) < STEP_MS) return false;
    this.steppedMs = nowMs;
    this.last = Math.min(target, timestampAt(timestampMs(this.last) + STEP_MS)) as Timestamp;
    return this.last >= target;
  }

  /**
   * As {@link HybridClock.advanceTo}, for a distant target. It takes a step only once most members have followed the
   * last one: a node that ran on while it is cut off would get so far ahead that they reject its timestamps.
   */
  advanceWithMajority(target: Timestamp): void {
    const members = this.establishedMembers();
    const lagMsOf = (id: NodeId): number =>
      timestampMs(this.last) - timestampMs(this.lastOfPeers.get(id) ?? NO_TIMESTAMP);
    const followers = members.filter((id) => lagMsOf(id) < STEP_MS);
    if (followers.length + 1 > members.length / 2) this.advanceTo(target);
  }

  /** The nodes that accept this clock's timestamps, as far as is known. */
  followersAmong(nodes: readonly NodeId[]): readonly NodeId[] {
    return nodes.filter((node) => !this.isFarAhead(this.last, this.lastOfPeers.get(node) ?? this.last));
  }

  /** As {@link HybridClock.observe}, for the clock of another node. One that is far ahead counts if most are. */
  observePeer(peer: NodeId, timestamp: Timestamp): void {
    this.lastOfPeers.set(peer, timestamp);
    this.observe(timestamp);
    if (timestamp > this.last) this.followMajority();
  }

  /**
   * Advances to the latest timestamp that most members have reached. After their time was set back, they are ahead
   * together, and so are the stored ballots: a new node would otherwise reject all of them. Members that are joining do
   * not count, since they may outnumber the others.
   */
  private followMajority(): void {
    const reached = this.establishedMembers()
      .map((id) => this.lastOfPeers.get(id) ?? this.last)
      .sort((a, b) => a - b);
    this.last = Math.max(this.last, reached[(reached.length - 1) >> 1] ?? NO_TIMESTAMP) as Timestamp;
  }

  private establishedMembers(): readonly NodeId[] {
    return this.members()
      .filter(({ state }) => state === 'active' || state === 'leaving')
      .map(({ id }) => id);
  }

  /**
   * Advances the clock to a received timestamp, unless that is far ahead of both the wall clock and `last`. The wall
   * clock alone would not do: after all clocks were set back, nodes must still accept each other's timestamps.
   */
  observe(timestamp: Timestamp): void {
    if (timestamp > this.last && !this.isFarAhead(timestamp, this.last)) this.last = timestamp;
  }

  private isFarAhead(timestamp: Timestamp, other: Timestamp): boolean {
    return timestamp > timestampAt(Math.max(this.nowMs(), timestampMs(other)) + AHEAD_MS_MAX);
  }
}
