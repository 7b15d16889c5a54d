import type { NodeId } from '../../../core/ids.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';

/** The maximum clock skew. Wall clocks that differ by more disagree. */
export const SKEW_MS_MAX = 500;
/** The number of a peer's heartbeats that are compared. The least delayed one is the most accurate. */
const SAMPLES = 16;
/**
 * Heartbeats that arrive within this time count as one. After a pause of this process, hundreds of old ones arrive at
 * once. They must not displace the earlier samples, or the time would lag by the length of the pause.
 */
const BURST_MS = 100;
/** A wall clock that is corrected by more than this has jumped. */
const JUMP_MS = 100;

/**
 * Clock-skew detection: compares this node's wall clock with those of its peers, from their heartbeats.
 *
 * Time decides which values have expired, and which write is the last. So a node whose clock disagrees uses the time of
 * most nodes. Until its clock is corrected it drops nothing, and leaves LWW writes to others. If its clock jumps, it
 * continues as before until its peers have shown which time is right.
 *
 * A member's clock counts even while the member is unreachable. Otherwise a node that is an hour ahead would trust its
 * own clock as soon as a network partition isolates it, and drop an hour's worth of values that have not expired.
 */
export class PeerClocks {
  /** By peer: its wall clock minus this node's, and minus the latency of the heartbeat. */
  private readonly skews = new Map<NodeId, number[]>();
  /** By peer: the part of its skew that no delay explains. A suspicion makes a node careful; a warning needs proof. */
  private readonly proven = new Map<NodeId, number>();
  /** The connected peers, and when the latest sample of each began, on the monotonic clock. */
  private readonly connected = new Map<NodeId, number>();
  /** The wall clock minus the monotonic one, at the last heartbeat. */
  private wallAheadMs: number;
  /** This node's clock minus that of most nodes. */
  private ownSkewMs = 0;
  /** {@link PeerClocks.nowMs} minus the monotonic clock, at the last comparison. */
  private agreedAheadMs: number;
  /** Since when {@link PeerClocks.nowMs} is known not to have jumped ahead, on the monotonic clock. */
  steadySinceMs: number;

  constructor(private readonly clock: Pick<Clock, 'wallMs' | 'monotonicMs'>) {
    this.wallAheadMs = clock.wallMs() - clock.monotonicMs();
    this.agreedAheadMs = this.wallAheadMs;
    this.steadySinceMs = clock.monotonicMs();
  }

  /** The heartbeat was in flight for at most `roundTripMs`. Default: that is not known, and it counts as prompt. */
  heard(peer: NodeId, theirWallMs: number, roundTripMs?: number): void {
    const wallMs = this.clock.wallMs();
    const aheadMs = wallMs - this.clock.monotonicMs();
    const jumpMs = aheadMs - this.wallAheadMs;
    this.wallAheadMs = aheadMs;
    const hasJumped = Math.abs(jumpMs) > JUMP_MS;
    if (hasJumped) this.jumped(jumpMs);
    const known = this.skews.get(peer);
    // As far as the delay explains a change, the skew stays. Otherwise slow links would set this node's time back.
    const leastMs = theirWallMs - wallMs;
    const explainedMs = Math.min(known === undefined ? 0 : Math.max(...known), leastMs + (roundTripMs ?? 0));
    if (roundTripMs !== undefined)
      this.proven.set(peer, Math.max(leastMs, Math.min(this.proven.get(peer) ?? 0, leastMs + roundTripMs)));
    const skews = this.samplesWith(peer, Math.max(leastMs, explainedMs));
    this.skews.set(peer, skews);
    const isSettled = known !== undefined && !hasJumped && this.areOnOneSide(Math.max(...known), Math.max(...skews));
    if (!isSettled) this.compare();
  }

  private samplesWith(peer: NodeId, skewMs: number): number[] {
    const nowMs = this.clock.monotonicMs();
    const sampledMs = this.connected.get(peer);
    const before = sampledMs === undefined ? [] : (this.skews.get(peer) ?? []);
    if (sampledMs !== undefined && nowMs - sampledMs < BURST_MS)
      return [...before.slice(0, -1), Math.max(skewMs, ...before.slice(-1))];
    this.connected.set(peer, nowMs);
    return [...before, skewMs].slice(-SAMPLES);
  }

  disconnected(peer: NodeId): void {
    this.connected.delete(peer);
  }

  keepOnly(members: readonly { readonly id: NodeId }[]): void {
    const before = this.skews.size;
    for (const known of [this.skews, this.proven])
      for (const peer of known.keys()) if (!members.some(({ id }) => id === peer)) known.delete(peer);
    if (this.skews.size < before) this.compare();
  }

  get skewMs(): number {
    return this.ownSkewMs;
  }

  get provenSkewMs(): number {
    return leadOverMedian(this.proven.values());
  }

  /** A live peer's clock minus that of most nodes, as far as it is proven. */
  skewOf(peer: NodeId): number {
    const skewMs = this.proven.get(peer);
    return skewMs === undefined || !this.connected.has(peer) ? 0 : skewMs + this.provenSkewMs;
  }

  /** Whether other nodes should coordinate LWW writes. False while no peer is reachable. */
  get isAhead(): boolean {
    return this.ownSkewMs > SKEW_MS_MAX && this.connected.size > 0;
  }

  get agrees(): boolean {
    return Math.abs(this.ownSkewMs) <= SKEW_MS_MAX;
  }

  /** The current time, by most clocks if this node's disagrees. */
  nowMs(): number {
    if (this.skews.size === 0) return this.clock.wallMs();
    return this.clock.monotonicMs() + this.wallAheadMs - (this.agrees ? 0 : this.ownSkewMs);
  }

  /**
   * Adjusts the samples to a jump of this node's clock. To drop them would be wrong: the next heartbeats may be
   * delayed, and without better samples, the peers' time would seem to go back.
   */
  private jumped(jumpMs: number): void {
    const moved = (skewMs: number): number => skewMs - jumpMs;
    for (const [peer, skews] of this.skews) this.skews.set(peer, skews.map(moved));
    for (const [peer, skewMs] of this.proven) this.proven.set(peer, moved(skewMs));
  }

  /**
   * Whether a peer's skew stays on one side of the median, which then need not be computed again. With 50 nodes, that
   * saves a quarter of an idle node's processor time.
   */
  private areOnOneSide(beforeMs: number, afterMs: number): boolean {
    const mostMs = -this.ownSkewMs;
    return beforeMs === afterMs || (beforeMs < mostMs && afterMs < mostMs) || (beforeMs > mostMs && afterMs > mostMs);
  }

  private compare(): void {
    this.ownSkewMs = leadOverMedian(Array.from(this.skews.values(), (samples) => Math.max(...samples)));
    const monotonicMs = this.clock.monotonicMs();
    const aheadMs = this.nowMs() - monotonicMs;
    // Smaller steps occur whenever this node's clock begins or ceases to agree.
    if (aheadMs - this.agreedAheadMs > 2 * SKEW_MS_MAX) this.steadySinceMs = monotonicMs;
    this.agreedAheadMs = aheadMs;
  }
}

/** This node's clock minus the median of all. If two clocks disagree, the one that is behind is trusted. */
function leadOverMedian(peerSkews: Iterable<number>): number {
  const skews = [0, ...peerSkews].sort((a, b) => a - b);
  return 0 - (skews[(skews.length - 1) >> 1] ?? 0);
}
