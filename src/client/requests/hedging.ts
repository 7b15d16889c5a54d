/**
 * The policy for hedged requests: when a call turns to a second node, and which nodes it asks last.
 *
 * 1. Each kind of wait has its own delay and its own comparison: a listing is not a slow read.
 * 2. The delay is the 99th percentile of recent calls, so about 1 % of them are hedged, however loaded the cluster is.
 *    A call counts until its first response from any node: the late ones of a slow node would raise the delay.
 * 3. A kind is not hedged before its usual latency is known.
 * 4. All kinds share one budget.
 *
 * Source: Dean and Barroso, "The Tail at Scale" (CACM 2013).
 */

import { HedgeBudget } from '../../core/hedging/hedge-budget.ts';
import { PeerLateness } from '../../core/hedging/peer-lateness.ts';
import { type NodeId, nodeId } from '../../core/ids.ts';
import type { Clock } from '../../platform/contracts/ports.ts';
import { systemClock } from '../../platform/system/system-clock.ts';

/**
 * Requests that two nodes may both execute, in either order. No write is among them: a duplicate can restore an element
 * or a field, add a sibling, create a key after its call has returned 412, or make a counter larger for good.
 */
export type HedgedRequest = 'read' | 'batch-read' | 'transaction-read' | 'listing';
export type WaitKind = HedgedRequest | 'handshake';

/** Scheduling and garbage collection often delay a healthy node by less than this. */
const DELAY_MS_MIN = 10;
/**
 * The nodes hedge after a multiple of the median. Clients see a longer tail of latencies, so that rule would use up
 * their budget even while all nodes are healthy.
 */
const QUANTILE = 0.99;
const SAMPLES = 256;
/** The delay is computed after this many calls, and again after as many more. */
export const WARM_CALLS = 64;

class Latencies {
  readonly peerLateness = new PeerLateness();
  delayMs: number | undefined;
  private readonly samples = new Float64Array(SAMPLES);
  private count = 0;

  record(ms: number): void {
    this.samples[this.count++ % SAMPLES] = ms;
    if (this.count % WARM_CALLS !== 0) return;
    const known = this.samples.slice(0, this.count).sort();
    this.delayMs = Math.max(DELAY_MS_MIN, known[Math.floor(known.length * QUANTILE)] ?? 0);
  }
}

export class Hedging {
  private readonly kinds = new Map<WaitKind, Latencies>();
  private readonly budget = new HedgeBudget();
  /** Whether some kind is hedged. */
  isWarm = false;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'> = systemClock) {}

  /** Undefined while too few calls of this kind are known. */
  delayMs(kind: WaitKind): number | undefined {
    return this.latencies(kind).delayMs;
  }

  /** Call it once for each call, with the time until its first response. */
  record(kind: WaitKind, tookMs: number): void {
    const latencies = this.latencies(kind);
    latencies.record(tookMs);
    if (latencies.delayMs !== undefined) this.isWarm = true;
    this.budget.earn();
  }

  /** Whether the budget allows one more hedge, which it then counts. */
  spend(): boolean {
    if (this.budget.isEmpty) return false;
    this.budget.spend();
    return true;
  }

  /** Times a wait for one node. Call the returned function once, when the wait ends. */
  time(kind: WaitKind, url: string): (hasResponded: boolean) => void {
    const { peerLateness } = this.latencies(kind);
    const id = nodeId(url);
    const sentMs = this.clock.monotonicMs();
    peerLateness.sent(id, 'reads', sentMs);
    return (hasResponded) => {
      const nowMs = this.clock.monotonicMs();
      peerLateness.ended(id, 'reads', hasResponded ? nowMs - sentMs : undefined, nowMs);
    };
  }

  /** The same nodes in the same order, but those that are slow last. */
  fastestFirst(urls: readonly string[]): readonly string[] {
    const nowMs = this.clock.monotonicMs();
    const slow = urls.filter((url) => this.avoids(nodeId(url), nowMs));
    return slow.length === 0 ? urls : [...urls.filter((url) => !slow.includes(url)), ...slow];
  }

  private avoids(id: NodeId, nowMs: number): boolean {
    for (const { peerLateness } of this.kinds.values()) if (peerLateness.avoids(id, nowMs)) return true;
    return false;
  }

  private latencies(kind: WaitKind): Latencies {
    const latencies = this.kinds.get(kind) ?? new Latencies();
    this.kinds.set(kind, latencies);
    return latencies;
  }
}
