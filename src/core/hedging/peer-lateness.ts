/**
 * Finds the peers that are slow compared with the others, so that requests turn to them last (rule no-single-wait).
 *
 * 1. A peer's *lateness* is its recent latency or, if that is more, how long it has been silent while calls to it are
 *    in flight. Calls that wait for a flush are compared apart from those that do not.
 * 2. A peer is late if that is several times the lateness of the median other peer. So an overload, which delays all of
 *    them, makes none late.
 * 3. A peer in another zone is measured from its own fastest reply: a distant data centre is not a sick node. And a
 *    near peer is late only once a distant one would be faster.
 * 4. The time for which a peer is late adds up to a *penalty*, which decays. The peer is avoided for twice as long, so
 *    a hiccup is soon forgotten, and a stutter is not.
 * 5. Then its share of reads grows again, for as long. The first of these are its probes, and are hedged like any read.
 * 6. A penalty counts only while it is twice that of the median other peer. Under overload, peers are late in turns, and
 *    after a partition, all of them return.
 *
 * Sources: Cassandra's dynamic snitch; Suresh et al., "C3: Cutting Tail Latency in Cloud Data Stores via Adaptive
 * Replica Selection" (NSDI 2015); the penalty is that of route flap damping (RFC 2439).
 */
import type { NodeId } from '../ids.ts';

export type CallKind = 'reads' | 'writes';

const FACTOR = 4;
/** Scheduling and garbage collection delay a healthy process by less than this. */
const NOISE_MS = 15;
const PENALTY_HALF_LIFE_MS = 1000;
/** About what a peer reaches that is always late. */
const PENALTY_MS_MAX = 1500;
/** Hiccups of a busy node stay below this penalty. */
const SUSTAINED_MS = 250;
/** The penalty for a request that another node has served first. */
const OVERTAKEN_MS = 50;
export const HOLD_MS_MAX = 2 * PENALTY_MS_MAX;
/** The weight of one reply in the recent latency. */
const WEIGHT = 0.125;
/** An older latency says nothing about the present. */
const FRESH_MS = 2000;
/** The fastest reply is forgotten slowly: it counts double after this time. */
const DOUBLING_MS = 30_000;
/** Peers are compared at most this often. */
const COMPARE_MS = 5;
/** Picks a share of the reads without random numbers: its multiples, modulo 1, are spread evenly over any period. */
const GOLDEN_RATIO = 0.618_034;
const NEVER = Number.NEGATIVE_INFINITY;

class Latency {
  inFlight = 0;
  /** Since the last reply, or since the first call after it. */
  silentSinceMs = 0;
  recentMs = 0;
  /** Of the last reply, if that has come since the last comparison. */
  newestMs = 0;
  fastestMs = Number.POSITIVE_INFINITY;
  repliedMs = NEVER;

  silenceMs(nowMs: number): number {
    return this.inFlight > 0 ? nowMs - this.silentSinceMs : 0;
  }
}

class Peer {
  readonly reads = new Latency();
  readonly writes = new Latency();
  isDistant = false;
  slowDiskMs = 0;
  /** When it was last found late, and its penalty then. */
  lateAtMs = NEVER;
  penaltyMs = 0;
  /** When it began to be avoided, without a full share in between. */
  slowSinceMs = 0;
  sign: SlowSign = 'returned';
  latenessMs = 0;
  /** Whether its penalty is twice that of the median other peer. Only then is it avoided. */
  standsOut = false;

  get avoidedUntilMs(): number {
    return this.lateAtMs + 2 * this.penaltyMs;
  }

  get recoveredAtMs(): number {
    return this.lateAtMs + 4 * this.penaltyMs;
  }

  /** NaN if it is distant, and has never replied. */
  get distanceMs(): number {
    const ms = this.isDistant ? Math.min(this.reads.fastestMs, this.writes.fastestMs) : 0;
    return Number.isFinite(ms) ? ms : Number.NaN;
  }
}

/** `reads`: its process or its link is slow. `writes`: only its flushes are. `returned`: it has just reconnected. */
export type SlowSign = CallKind | 'returned';

export interface SlowPeer {
  readonly id: NodeId;
  readonly sign: SlowSign;
  readonly forMs: number;
  /** The worst since then. */
  readonly latenessMs: number;
}

export class PeerLateness {
  private readonly peers = new Map<NodeId, Peer>();
  private comparedMs = NEVER;
  /** From then on, all peers have their full share. */
  private calmFromMs = NEVER;

  /** Forgets all other peers. */
  setPeers(peers: readonly { readonly id: NodeId; readonly isDistant: boolean }[]): void {
    for (const known of this.peers.keys()) if (!peers.some(({ id }) => id === known)) this.peers.delete(known);
    for (const { id, isDistant } of peers) this.peer(id).isDistant = isDistant;
  }

  sent(id: NodeId, kind: CallKind, nowMs: number): void {
    const latency = this.peer(id)[kind];
    if (latency.inFlight++ === 0) latency.silentSinceMs = nowMs;
    this.compareIfDue(nowMs);
  }

  /** Call it once for each call that was sent. `tookMs` is undefined if it got no reply. */
  ended(id: NodeId, kind: CallKind, tookMs: number | undefined, nowMs: number): void {
    const latency = this.peers.get(id)?.[kind];
    if (latency === undefined) return;
    latency.inFlight = Math.max(0, latency.inFlight - 1);
    if (tookMs === undefined) return;
    const sinceMs = nowMs - latency.repliedMs;
    latency.recentMs = sinceMs > FRESH_MS ? tookMs : latency.recentMs + WEIGHT * (tookMs - latency.recentMs);
    const isFirst = latency.fastestMs === Number.POSITIVE_INFINITY;
    latency.fastestMs = isFirst ? tookMs : Math.min(tookMs, latency.fastestMs * (1 + sinceMs / DOUBLING_MS));
    latency.newestMs = tookMs;
    latency.silentSinceMs = nowMs;
    latency.repliedMs = nowMs;
  }

  /** The peer has connected again after it was lost. It has yet to compile its code, and to receive its hints. */
  returned(id: NodeId, nowMs: number): void {
    const peer = this.peer(id);
    peer.lateAtMs = NEVER;
    this.penalize(peer, 'returned', PENALTY_MS_MAX, nowMs);
    peer.latenessMs = 0;
    this.comparePenalties(nowMs);
  }

  /** A write that was forwarded to the peer was then served by another node. */
  overtaken(id: NodeId, nowMs: number): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    this.penalize(peer, 'writes', OVERTAKEN_MS, nowMs);
    this.comparePenalties(nowMs);
  }

  /** `slowDiskMs`: the longest that writes have waited for its disk lately, by its own account; 0 if that is little. */
  reported(id: NodeId, slowDiskMs: number): void {
    this.peer(id).slowDiskMs = slowDiskMs;
  }

  /** This process was paused, so the silence meanwhile says nothing about the others. */
  resumed(nowMs: number): void {
    for (const { reads, writes } of this.peers.values()) [reads.silentSinceMs, writes.silentSinceMs] = [nowMs, nowMs];
  }

  /** Whether the peer is avoided, or its share is still growing. */
  isSlow(id: NodeId, nowMs: number): boolean {
    this.compareIfDue(nowMs);
    const peer = nowMs < this.calmFromMs ? this.peers.get(id) : undefined;
    return peer?.standsOut === true && nowMs < peer.recoveredAtMs;
  }

  /**
   * 0 unless the peer is slow, and at most 1. It orders slow peers: a healthy one may seem slow for a moment because it
   * has waited for a sick one, and would go on doing so if the two counted the same.
   */
  slownessOf(id: NodeId, nowMs: number): number {
    return this.isSlow(id, nowMs) ? (this.peer(id).recoveredAtMs - nowMs) / (2 * HOLD_MS_MAX) : 0;
  }

  /** Whether this read should turn to the peer last. While its share grows, that is true for fewer and fewer. */
  avoids(id: NodeId, nowMs: number): boolean {
    if (!this.isSlow(id, nowMs)) return false;
    const { avoidedUntilMs, recoveredAtMs } = this.peer(id);
    return (nowMs * GOLDEN_RATIO) % 1 >= (nowMs - avoidedUntilMs) / (recoveredAtMs - avoidedUntilMs);
  }

  /**
   * Whether the peer is so clearly slow that the other nodes will have found the same: it has been late for a while,
   * has just returned, or reports a disk that is far slower than the others'.
   */
  isClearlySlow(id: NodeId, nowMs: number): boolean {
    this.compareIfDue(nowMs);
    const peer = this.peers.get(id);
    if (peer === undefined) return false;
    const isSustained = peer.standsOut && peer.penaltyMs >= SUSTAINED_MS && nowMs < peer.avoidedUntilMs;
    return isSustained || this.isSlowDisk(peer.slowDiskMs, peer);
  }

  /** Whether a disk that reports this time is far slower than the others'. Without `peer`, it is this node's. */
  isSlowDisk(slowDiskMs: number, peer?: Peer): boolean {
    return slowDiskMs > 0 && slowDiskMs > FACTOR * this.mediansOf((other) => other.slowDiskMs)(peer);
  }

  /** The fastest round trip to a peer in another zone; otherwise 0. */
  distanceMs(id: NodeId): number {
    return this.peers.get(id)?.distanceMs || 0;
  }

  /** The peers that do not have their full share. */
  slowPeers(nowMs: number): readonly SlowPeer[] {
    return [...this.peers].flatMap(([id, { sign, slowSinceMs, lateAtMs, latenessMs }]) =>
      this.isSlow(id, nowMs) ? { id, sign, forMs: lateAtMs - slowSinceMs, latenessMs } : [],
    );
  }

  private compareIfDue(nowMs: number): void {
    if (nowMs - this.comparedMs < COMPARE_MS) return;
    this.comparedMs = nowMs;
    this.compare('reads', nowMs);
    this.compare('writes', nowMs);
    if (nowMs < this.calmFromMs) this.comparePenalties(nowMs);
  }

  private comparePenalties(nowMs: number): void {
    const leftMs = ({ recoveredAtMs }: Peer): number => Math.max(0, recoveredAtMs - nowMs);
    const usualBeside = this.mediansOf(leftMs);
    for (const peer of this.peers.values())
      peer.standsOut = leftMs(peer) > 0 && leftMs(peer) > 2 * (usualBeside(peer) || 0);
  }

  private compare(kind: CallKind, nowMs: number): void {
    const usualBeside = this.mediansOf((other) => latenessOf(other, kind, nowMs));
    const distanceBeside = this.mediansOf((other) => other.distanceMs);
    for (const peer of this.peers.values()) {
      const latency = peer[kind];
      // Only a new reply or a continued silence counts, and a fast reply ends a slow spell.
      const tookMs = Math.max(Math.min(latency.newestMs, latency.recentMs), latency.silenceMs(nowMs));
      latency.newestMs = 0;
      if (tookMs <= NOISE_MS) continue;
      const lateMs = tookMs - baselineOf(peer, kind);
      const excessMs = lateMs - NOISE_MS - FACTOR * usualBeside(peer);
      if (excessMs > peer.distanceMs && excessMs > (distanceBeside(peer) || 0))
        this.penalize(peer, kind, lateMs, nowMs);
    }
  }

  private penalize(peer: Peer, sign: SlowSign, lateMs: number, nowMs: number): void {
    const isNew = nowMs >= peer.recoveredAtMs;
    if (isNew) [peer.slowSinceMs, peer.latenessMs] = [nowMs, 0];
    const isWarmingUp = peer.sign === 'returned' && nowMs < peer.slowSinceMs + HOLD_MS_MAX;
    // A slow process or link delays writes too.
    if (isNew || (peer.sign !== 'reads' && !isWarmingUp)) peer.sign = sign;
    peer.latenessMs = Math.max(peer.latenessMs, lateMs);
    const sinceMs = nowMs - peer.lateAtMs;
    const leftMs = peer.penaltyMs * 2 ** (-sinceMs / PENALTY_HALF_LIFE_MS);
    peer.penaltyMs = Math.min(PENALTY_MS_MAX, leftMs + Math.min(lateMs, sinceMs));
    peer.lateAtMs = nowMs;
    this.calmFromMs = Math.max(this.calmFromMs, peer.recoveredAtMs);
  }

  /**
   * For any peer, the lower median of the others. NaN, which fails every comparison, if nothing is known of them. It
   * sorts at most once: under load every peer is asked about, every few milliseconds.
   */
  private mediansOf(measure: (other: Peer) => number): (beside: Peer | undefined) => number {
    let known: number[] | undefined;
    return (beside) => {
      known ??= [...this.peers.values()]
        .map(measure)
        .filter((value) => !Number.isNaN(value))
        .sort((a, b) => a - b);
      const own = beside === undefined ? -1 : known.indexOf(measure(beside));
      if (own === -1) return known[(known.length - 1) >> 1] ?? Number.NaN;
      const middle = (known.length - 2) >> 1;
      return known[middle < own ? middle : middle + 1] ?? Number.NaN;
    };
  }

  private peer(id: NodeId): Peer {
    let peer = this.peers.get(id);
    if (peer === undefined) {
      peer = new Peer();
      this.peers.set(id, peer);
    }
    return peer;
  }
}

/** Infinite for a distant peer that has never replied. */
const baselineOf = (peer: Peer, kind: CallKind): number => (peer.isDistant ? peer[kind].fastestMs : 0);

/** NaN if the peer has not been called lately, or is distant and has never replied. */
function latenessOf(peer: Peer, kind: CallKind, nowMs: number): number {
  const latency = peer[kind];
  const isFresh = nowMs - latency.repliedMs <= FRESH_MS;
  const baselineMs = baselineOf(peer, kind);
  if ((!isFresh && latency.inFlight === 0) || !Number.isFinite(baselineMs)) return Number.NaN;
  return Math.max(0, Math.max(isFresh ? latency.recentMs : 0, latency.silenceMs(nowMs)) - baselineMs);
}
