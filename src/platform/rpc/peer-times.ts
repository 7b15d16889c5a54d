import type { NodeId } from '../../core/ids.ts';

/** The number of heartbeats that are compared. The least delayed one is the most accurate. */
const SAMPLES = 16;

interface PeerTime {
  /** The peer's clock minus this node's when each heartbeat arrived. */
  readonly offsetsMs: number[];
  offsetMs: number;
}

/**
 * Estimates the peers' monotonic clocks, so that a message can carry its deadline on the clock of its receiver (rule
 * no-late-writes). A receiver alone cannot tell how long a message was in flight: after a pause of its process, all
 * waiting messages look new.
 *
 * The estimate is too low by the time that the fastest heartbeat took. So a deadline may come too early, and never too
 * late, whichever of the two processes was paused.
 */
export class PeerTimes {
  private readonly peers = new Map<NodeId, PeerTime>();

  /** `theirMs`: when the peer sent a heartbeat that arrives now. */
  heard(peer: NodeId, theirMs: number, nowMs: number): void {
    const offsetsMs = [...(this.peers.get(peer)?.offsetsMs ?? []), theirMs - nowMs].slice(-SAMPLES);
    this.peers.set(peer, { offsetsMs, offsetMs: Math.max(...offsetsMs) });
  }

  /** Call it when the peer may have restarted: its next process has another clock. */
  forget(peer: NodeId): void {
    this.peers.delete(peer);
  }

  /** The peer's time at `ms` on this node's clock. Undefined until its first heartbeat. */
  of(peer: NodeId, ms: number): number | undefined {
    const offsetMs = this.peers.get(peer)?.offsetMs;
    return offsetMs === undefined ? undefined : Math.max(0, Math.floor(ms + offsetMs));
  }
}
