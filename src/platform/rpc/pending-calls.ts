import type { NodeId } from '../../core/ids.ts';
import { sum } from '../../core/lists.ts';
import type { Clock, Timer } from '../contracts/ports.ts';

interface PendingCall<Outcome> {
  readonly id: number;
  readonly peer: NodeId;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  readonly isLong: boolean;
  readonly done: (outcome: Outcome) => void;
}

/**
 * Calls in flight, by their ascending ids.
 *
 * 1. The latest ones are in a ring buffer; older ones move to a map. A map alone would cost more than it seems. V8
 *    gives a map whose entries come and go a new table every few insertions, and the old table points to the new one.
 *    Once an old table has reached the old generation, each later one survives until the next major collection, with
 *    all its entries. (With three nodes that served reads, 16 % of the young generation survived instead of less than 1
 *    %, and a minor collection took 8 ms instead of 0.8.)
 * 2. One timer serves all calls. It is set for the earliest deadline that the last sweep found: most calls complete
 *    long before their deadline, so this takes one sweep per timeout period, not a timer for each call.
 */
export class PendingCalls<Outcome> {
  timeouts = 0;
  private readonly latest = new Array<PendingCall<Outcome> | undefined>(LATEST).fill(undefined);
  private readonly older = new Map<number, PendingCall<Outcome>>();
  private readonly perPeer = new Map<NodeId, number>();
  private sweepAtMs = Number.POSITIVE_INFINITY;
  private timer: Timer | undefined;

  /** `timeout`: the outcome of a call that has timed out. `timedOut` is called before the call's `done`. */
  constructor(
    private readonly clock: Clock,
    private readonly perPeerMax: number,
    private readonly timeout: Outcome,
    private readonly timedOut: (peer: NodeId, waitedMs: number) => void,
  ) {}

  get size(): number {
    return sum([...this.perPeer.values()]);
  }

  isFull(peer: NodeId): boolean {
    return this.countOf(peer) >= this.perPeerMax;
  }

  /** `timedOut` is not called for a call that `isLong`. */
  add(peer: NodeId, id: number, timeoutMs: number, done: (outcome: Outcome) => void, isLong = false): void {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs;
    const at = id % LATEST;
    const before = this.latest[at];
    if (before !== undefined) this.older.set(before.id, before);
    this.latest[at] = { id, peer, timeoutMs, deadlineMs, isLong, done };
    this.perPeer.set(peer, this.countOf(peer) + 1);
    if (deadlineMs < this.sweepAtMs) this.sweepAt(deadlineMs, timeoutMs);
  }

  /** Removes the call and returns its `done`. Undefined if no such call to the peer is in flight. */
  take(peer: NodeId, id: number): ((outcome: Outcome) => void) | undefined {
    const at = id % LATEST;
    const latest = this.latest[at];
    const call = latest?.id === id ? latest : this.older.get(id);
    if (call?.peer !== peer) return undefined;
    if (call === latest) this.latest[at] = undefined;
    else this.older.delete(id);
    this.perPeer.set(peer, this.countOf(peer) - 1);
    return call.done;
  }

  failAll(peer: NodeId, outcome: Outcome): void {
    const calls = this.all().filter((call) => call.peer === peer);
    this.fail(calls, outcome);
  }

  failEverything(outcome: Outcome): void {
    this.timer?.cancel();
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    this.fail(this.all(), outcome);
  }

  private all(): readonly PendingCall<Outcome>[] {
    const latest = this.latest.filter((call) => call !== undefined);
    return [...this.older.values(), ...latest].sort(byId);
  }

  private fail(calls: readonly PendingCall<Outcome>[], outcome: Outcome): void {
    this.remove(calls);
    for (const { done } of calls) done(outcome);
  }

  /** Removes all of them before the first `done` is called, which may change the set. */
  private remove(calls: readonly PendingCall<Outcome>[]): void {
    for (const { peer, id } of calls) this.take(peer, id);
  }

  private countOf(peer: NodeId): number {
    return this.perPeer.get(peer) ?? 0;
  }

  private sweepAt(atMs: number, delayMs: number): void {
    this.timer?.cancel();
    this.sweepAtMs = atMs;
    this.timer = this.clock.after(delayMs, () => this.sweep());
  }

  /**
   * Runs every few milliseconds while a peer is frozen, so it copies and sorts only the calls that have expired. It sets
   * the next timer first: a call's `done` may add other calls, which set their own if it must be earlier.
   */
  private sweep(): void {
    const now = this.clock.monotonicMs();
    const expired: PendingCall<Outcome>[] = [];
    let earliestMs = Number.POSITIVE_INFINITY;
    const visit = (call: PendingCall<Outcome> | undefined): void => {
      if (call === undefined) return;
      if (call.deadlineMs <= now) expired.push(call);
      else earliestMs = Math.min(earliestMs, call.deadlineMs);
    };
    this.older.forEach(visit);
    this.latest.forEach(visit);
    this.remove(expired.sort(byId));
    this.sweepAtMs = Number.POSITIVE_INFINITY;
    if (earliestMs < Number.POSITIVE_INFINITY) {
      const nextMs = Math.max(earliestMs, now + GRAIN_MS);
      this.sweepAt(nextMs, nextMs - now);
    }
    this.timeouts += expired.length;
    for (const { peer, timeoutMs, isLong } of expired) if (!isLong) this.timedOut(peer, timeoutMs);
    for (const { done } of expired) done(this.timeout);
  }
}

const byId = (a: { readonly id: number }, b: { readonly id: number }): number => a.id - b.id;

/** Nearly all calls complete before this many others have begun. */
const LATEST = 4096;
/** Deadlines closer together than this share a sweep. No call times out early, and none later than this. */
const GRAIN_MS = 5;
