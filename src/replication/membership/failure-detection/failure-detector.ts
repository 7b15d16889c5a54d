import { PeerLateness } from '../../../core/hedging/peer-lateness.ts';
import type { NodeId } from '../../../core/ids.ts';

/** Suspicion timeout of a connected peer. Heartbeats come every {@link HEARTBEAT_MS}. */
export const SUSPECT_AFTER_MS = 1000;
export const HEARTBEAT_MS = 300;
/** A peer lost this often within the window is flapping, until it has been steady for {@link STEADY_MS}. */
export const FLAPS = 3;
export const FLAP_WINDOW_MS = 10_000;
export const STEADY_MS = 1000;
/** How long a peer counts as stalled after a call to it has timed out. Then it is tried again. */
export const STALLED_MS = 10_000;
/** About two seconds of heartbeats. */
const ROUND_TRIPS_KEPT = 6;

/**
 * `up`: its heartbeats arrive. `stalled`: they do, but its disk hangs, or calls to it time out. `suspect`: connected,
 * but no heartbeat for a second, or none yet. `down`: no connection.
 */
export type PeerState = 'up' | 'stalled' | 'suspect' | 'down';

/** A node's condition, in its heartbeats. */
export interface Condition {
  /** It has an incarnation and all of its data, and is not draining. */
  readonly mayCoordinate: boolean;
  readonly isStalled?: boolean;
  /** Its disk has no space for values: it accepts only deletes. */
  readonly isFull?: boolean;
  /** Its disk has no space for replicas that move to it, if there are any. */
  readonly movesLackSpace?: boolean;
  /** It has damaged or lost records, and does not reach a member that may have copies of them. */
  readonly repairAwaitsMembers?: boolean;
  readonly hasHints?: boolean;
  readonly isCatchingUp?: boolean;
  /** It serves no reads yet, because it has no incarnation. */
  readonly awaitsIncarnation?: boolean;
  /** Its process has not yet seen default quorums for all partitions, so writes it coordinates may fail. */
  readonly lacksQuorums?: boolean;
  /** It reaches too few owners to serve Redis clients. */
  readonly isCutOff?: boolean;
  /** It compacts its state file, or is about to. */
  readonly claimsCompaction?: boolean;
  readonly slowWritesMs?: number;
  /** Its {@link FailureDetector.unheardMs} of the receiver. */
  readonly unheardMs?: number;
}

interface Peer {
  connected: boolean;
  /** When the last heartbeat arrived over this connection, on this node's monotonic clock. */
  heardMs: number | undefined;
  condition: Condition;
  /** Until then it counts as stalled, because a call to it has timed out. */
  stalledUntilMs: number;
  /** When the peer was lost, the last {@link FLAPS} times. */
  readonly lostMs: number[];
  /** Since when its heartbeats have come without a gap, and reported no problem. */
  steadySinceMs: number;
  /** Since when every heartbeat has reported that it has no hints, and none was missed. */
  hintlessSinceMs: number;
  /** A round trip has shown that its latest heartbeat was sent after this time, on this node's monotonic clock. */
  sentAfterMs: number;
  /** See {@link FailureDetector.inContactMs}. */
  inContactMs: number;
  /** Of its latest heartbeats. */
  roundTripsMs: readonly number[];
}

const UNKNOWN: Condition = { mayCoordinate: false };
const UNHEARD = {
  heardMs: undefined,
  condition: UNKNOWN,
  stalledUntilMs: 0,
  steadySinceMs: 0,
  hintlessSinceMs: 0,
  sentAfterMs: Number.NEGATIVE_INFINITY,
  inContactMs: Number.NEGATIVE_INFINITY,
  roundTripsMs: [],
};

/**
 * Failure detector: the state of each peer as one node sees it, from connections, heartbeats and calls that have timed
 * out. This never changes membership. It only decides which nodes are tried first, and which requests cannot succeed.
 *
 * Steady peers are tried before flapping ones, which would make each request choose other nodes than the last. But a
 * flapping peer that is up counts where a quorum needs it. So does a stalled one, which may still respond; its
 * fallbacks are tried as well.
 *
 * Callers pass the time, so that after a pause of its process a node can call {@link FailureDetector.resumed} before it
 * judges others.
 */
export class FailureDetector {
  /** Of the peers that are up, which are slow. */
  readonly peerLateness = new PeerLateness();
  private readonly peers = new Map<NodeId, Peer>();
  /** When this node's last pause ended, if others may have suspected it meanwhile. */
  resumedMs = Number.NEGATIVE_INFINITY;
  /** How often peers were lost since the start: they became silent, disconnected or stalled. */
  losses = 0;

  /** Records a new connection. The peer stays `suspect` until its first heartbeat, since it may only be starting. */
  connected(id: NodeId): void {
    const lostMs = this.peers.get(id)?.lostMs ?? [];
    this.peers.set(id, { connected: true, lostMs, ...UNHEARD });
  }

  disconnected(id: NodeId, nowMs: number): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    if (peer.connected) this.lost(peer, nowMs);
    peer.connected = false;
    peer.condition = UNKNOWN;
  }

  heard(id: NodeId, nowMs: number, condition: Condition): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    const isGap = peer.heardMs !== undefined && nowMs - peer.heardMs > SUSPECT_AFTER_MS;
    if (isGap || (condition.isStalled && !peer.condition.isStalled)) this.lost(peer, nowMs);
    if (isGap || condition.isStalled || peer.heardMs === undefined) peer.steadySinceMs = nowMs;
    if (isGap || condition.hasHints || peer.condition.hasHints || peer.heardMs === undefined)
      peer.hintlessSinceMs = nowMs;
    const isBack = peer.lostMs.length > 0 && (isGap || !peer.condition.mayCoordinate);
    if (isBack && condition.mayCoordinate) this.peerLateness.returned(id, nowMs);
    this.peerLateness.reported(id, condition.slowWritesMs ?? 0);
    peer.heardMs = nowMs;
    peer.condition = condition;
  }

  /** The heartbeat that has just arrived has completed a round trip. */
  measured(id: NodeId, nowMs: number, roundTripMs: number): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    peer.sentAfterMs = nowMs - roundTripMs;
    peer.inContactMs = peer.sentAfterMs - (peer.condition.unheardMs ?? 0);
    peer.roundTripsMs = [...peer.roundTripsMs, roundTripMs].slice(-ROUND_TRIPS_KEPT);
  }

  /**
   * A call has timed out after `waitedMs`. That says nothing about the peer if the time was short, if this node was
   * paused meanwhile, or if the peer's heartbeats explain it: without an incarnation, for example, reads wait.
   *
   * The peer counts as stalled for {@link STALLED_MS}, whatever it responds: it may serve reads while its writes hang.
   */
  timedOut(id: NodeId, nowMs: number, waitedMs: number): void {
    const peer = this.peers.get(id);
    if (peer === undefined || waitedMs < SUSPECT_AFTER_MS || nowMs - waitedMs < this.resumedMs) return;
    if (!this.mayCoordinate(id, nowMs) || peer.condition.isStalled) return;
    if (nowMs >= peer.stalledUntilMs) this.lost(peer, nowMs);
    peer.stalledUntilMs = nowMs + STALLED_MS;
  }

  /** This process was paused, so the silence meanwhile says nothing about the others (rule no-leases). */
  resumed(beganMs: number, nowMs: number): void {
    this.peerLateness.resumed(nowMs);
    const pausedMs = nowMs - beganMs;
    const isLong = pausedMs > SUSPECT_AFTER_MS;
    if (isLong) this.resumedMs = nowMs;
    for (const peer of this.peers.values()) {
      // Even a short pause can exceed the timeout, together with the time since the last heartbeat.
      if (peer.heardMs !== undefined) peer.heardMs = isLong ? nowMs : peer.heardMs + pausedMs;
      peer.hintlessSinceMs = nowMs;
    }
  }

  seenAs(id: NodeId, nowMs: number): PeerState {
    return this.stateOf(this.peers.get(id), nowMs);
  }

  private stateOf(peer: Peer | undefined, nowMs: number): PeerState {
    if (peer?.connected !== true) return 'down';
    if (peer.heardMs === undefined || nowMs - peer.heardMs > SUSPECT_AFTER_MS) return 'suspect';
    return peer.condition.isStalled || this.isSilent(peer, nowMs) ? 'stalled' : 'up';
  }

  /**
   * Whether calls to the peer time out, while those to some other peer do not. If all time out, the cause is load, or
   * this node itself. To blame the peers then would make every node choose itself as the Paxos proposer, and the
   * proposers would preempt each other.
   */
  private isSilent(peer: Peer, nowMs: number): boolean {
    if (nowMs >= peer.stalledUntilMs) return false;
    const others = [...this.peers.values()].filter((one) => one !== peer && one.connected);
    return others.length === 0 || others.some((one) => !one.condition.isStalled && nowMs >= one.stalledUntilMs);
  }

  /** Whether its heartbeats arrive, stalled or not. */
  isUp(id: NodeId, nowMs: number): boolean {
    const seen = this.seenAs(id, nowMs);
    return seen === 'up' || seen === 'stalled';
  }

  heardMs(id: NodeId): number | undefined {
    const peer = this.peers.get(id);
    return peer?.connected === true ? peer.heardMs : undefined;
  }

  /**
   * How long a round trip to the peer may take at present, or 0 if that is not known. It is the second longest of the
   * latest heartbeats: the longest may be a hiccup, and their median is often far too short on a link that varies.
   */
  roundTripMs(id: NodeId): number {
    const known = this.peers.get(id)?.roundTripsMs ?? [];
    return known.toSorted((a, b) => b - a)[1] ?? 0;
  }

  /** By how much the next heartbeat of a connected peer is overdue. */
  unheardMs(id: NodeId, nowMs: number): number {
    return Math.max(0, nowMs - (this.heardMs(id) ?? nowMs) - HEARTBEAT_MS);
  }

  /**
   * A time at which the peer still heard this node, and had not yet sent its latest heartbeat, however long that took
   * to arrive. Minus infinity if none is known.
   */
  inContactMs(id: NodeId): number {
    return this.peers.get(id)?.inContactMs ?? Number.NEGATIVE_INFINITY;
  }

  /** When the connection to the peer ended. Infinity if it is open, and minus infinity if there has been none. */
  connectedUntilMs(id: NodeId): number {
    const peer = this.peers.get(id);
    return peer?.connected === true ? Number.POSITIVE_INFINITY : (peer?.lostMs.at(-1) ?? Number.NEGATIVE_INFINITY);
  }

  /** Up, and neither stalled nor flapping. */
  isSteady(id: NodeId, nowMs: number): boolean {
    const peer = this.peers.get(id);
    return this.stateOf(peer, nowMs) === 'up' && !isFlapping(peer, nowMs);
  }

  /** Steady, able to coordinate writes, and neither slow nor full: no request has a reason to treat it specially. */
  isHealthy(id: NodeId, nowMs: number): boolean {
    const peer = this.peers.get(id);
    if (peer?.condition.mayCoordinate !== true || peer.condition.isFull === true) return false;
    return this.stateOf(peer, nowMs) === 'up' && !isFlapping(peer, nowMs) && !this.peerLateness.isSlow(id, nowMs);
  }

  /** Steady, and not avoided for being slow. A peer that has recovered is preferred for a growing share of calls. */
  isPreferred(id: NodeId, nowMs: number): boolean {
    return this.isSteady(id, nowMs) && !this.peerLateness.avoids(id, nowMs);
  }

  isFlapping(id: NodeId, nowMs: number): boolean {
    return isFlapping(this.peers.get(id), nowMs);
  }

  /** Up, and able to coordinate writes. */
  mayCoordinate(id: NodeId, nowMs: number): boolean {
    return this.isUp(id, nowMs) && this.peers.get(id)?.condition.mayCoordinate === true;
  }

  conditionOf(id: NodeId): Condition {
    return this.peers.get(id)?.condition ?? UNKNOWN;
  }

  isFull(id: NodeId): boolean {
    return this.conditionOf(id).isFull === true;
  }

  /**
   * Since when the peer has been up without hints for other nodes. Undefined if it is down, or has some, or has not
   * reported since `afterMs`: heartbeats that arrive now may have waited in the network, or in a paused process.
   */
  hintlessSinceMs(id: NodeId, nowMs: number, afterMs: number): number | undefined {
    const peer = this.isUp(id, nowMs) ? this.peers.get(id) : undefined;
    return peer === undefined || peer.condition.hasHints || peer.sentAfterMs <= afterMs
      ? undefined
      : peer.hintlessSinceMs;
  }

  /**
   * Since when the peer's messages have arrived without a gap, and without a long pause of this process. Undefined if
   * it is not up, or has not reported since `afterMs`.
   */
  heardSinceMs(id: NodeId, nowMs: number, afterMs: number): number | undefined {
    const peer = this.isUp(id, nowMs) ? this.peers.get(id) : undefined;
    return peer === undefined || peer.sentAfterMs <= afterMs ? undefined : Math.max(peer.steadySinceMs, this.resumedMs);
  }

  private lost(peer: Peer, nowMs: number): void {
    this.losses++;
    peer.lostMs.push(nowMs);
    if (peer.lostMs.length > FLAPS) peer.lostMs.shift();
  }
}

function isFlapping(peer: Peer | undefined, nowMs: number): boolean {
  if (peer === undefined || peer.lostMs.length < FLAPS) return false;
  const [first = 0] = peer.lostMs;
  const isSteady = peer.connected && peer.heardMs !== undefined && nowMs - peer.steadySinceMs >= STEADY_MS;
  return nowMs - first < FLAP_WINDOW_MS && !isSteady;
}
