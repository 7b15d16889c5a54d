/** What clients asked of one key of a bucket that refuses conflicts, and were told. Times are of one clock, in ms. */
import type { Condition, Held } from '../../simulator/linearizability/linearizable-register.ts';

/** What an answer tells of the value that it is about. */
export interface Shown {
  /** The write that made it; null if nothing is there; undefined if the answer has only its names. */
  readonly id: Held | undefined;
  readonly etag?: string | undefined;
  readonly fence?: number | undefined;
}

/**
 * What became of one request: `unanswered` if the client gave up or its connection broke, `unmet` if the condition does
 * not hold.
 */
export type Outcome = 'acknowledged' | 'unmet' | 'unknown' | 'unanswered' | 'refused';

/** A write is sent again, under the same `Idempotency-Key`, until its outcome is known or its client gives up. */
export interface Attempt {
  readonly node: string;
  readonly startMs: number;
  readonly timeoutMs: number;
  readonly endMs: number;
  readonly outcome: Outcome;
  readonly shown: Shown | undefined;
  /** What the answer says, or why there is none. */
  readonly answer?: string;
}

export interface LinearizableWrite {
  readonly id: string;
  readonly client: string;
  readonly isDelete: boolean;
  readonly condition: Condition;
  readonly ttlMs: number | undefined;
  readonly attempts: Attempt[];
}

export interface LinearizableRead {
  readonly client: string;
  readonly node: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly shown: Shown;
}

/** So many keys are in use at a time. */
const PLACES = 3;
/** So many requests are checked within a second. */
const REQUESTS_MAX = 500;
const OPEN_MAX = 30;
/** How much later than its deadline a request may begin: the node counts from when it arrives. */
const LATE_MS = 200;

export class LinearizableHistory {
  readonly writes: LinearizableWrite[] = [];
  readonly reads: LinearizableRead[] = [];

  /** `isKept`: nobody deletes the value. So no write that may have been carried out explains a read that misses it. */
  constructor(
    readonly key: string,
    readonly isKept: boolean,
  ) {}

  /** What has no answer may have happened at any time, which is what makes a history hard to check. */
  get isFull(): boolean {
    const { reads, writes } = this;
    const outcomes = writes.map(({ attempts }) => attempts.at(-1)?.outcome);
    const open = outcomes.filter((outcome) => outcome === 'unknown' || outcome === 'unanswered').length;
    return (
      open >= OPEN_MAX || reads.length + outcomes.filter((outcome) => outcome !== 'refused').length >= REQUESTS_MAX
    );
  }
}

/** Whether a node may still have a request before it that nobody waits for. */
export function mayBegin({ attempts }: LinearizableWrite, nowMs: number): boolean {
  return attempts.some(
    ({ outcome, startMs, timeoutMs }) => outcome === 'unanswered' && startMs + timeoutMs + LATE_MS > nowMs,
  );
}

/**
 * The keys that clients choose from. Histories are checked whole, so a place begins a new key after some hundred
 * requests.
 */
export class LinearizableKeys {
  readonly histories: LinearizableHistory[] = [];
  /** `kind outcome` of each request that has ended: how many. */
  readonly totals = new Map<string, number>();
  private places: LinearizableHistory[] = [];

  /** `chance`: from 0 to 1. */
  at(chance: number): LinearizableHistory {
    const place = Math.floor(chance * PLACES);
    const present = this.places[place];
    if (present !== undefined && !present.isFull) return present;
    const isKept = place % 2 === 0;
    const next = new LinearizableHistory(`${isKept ? 'kept' : 'changed'}-${this.histories.length}`, isKept);
    this.places[place] = next;
    this.histories.push(next);
    return next;
  }

  /** Begins new keys. */
  renew(): void {
    this.places = [];
  }

  count(what: string): void {
    this.totals.set(what, (this.totals.get(what) ?? 0) + 1);
  }
}
