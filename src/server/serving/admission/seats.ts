/** Work that has run for this long waits for something else than this node, such as a slow peer: it loses its seats. */
export const LEASE_MS = 250;
/** The same on a busy node: the default timeout of a request. */
export const BUSY_LEASE_MS = 2000;
/** The node counts as steady this long after the last late poll but one. */
const STEADY_MS = 500;
const SHRINK = 0.85;
/** Growth after a punctual poll soon after late ones: the limit grows only if under one poll in six is late. */
const GROWTH = 1.03;

/** The seats that were taken between two polls. They expire together, so no list of the running work is needed. */
export interface Lease {
  seats: number;
  readonly fromMs: number;
}

interface SeatsPoll {
  readonly isLate: boolean;
  /** Whether work waits for a seat. */
  readonly isWanted: boolean;
  readonly needsShortTicks: boolean;
}

/**
 * An adaptive limit of concurrent work: without one, an overloaded node finishes little before its deadline (Little's
 * law). It follows the delay of the event loop, which neither a slow disk nor a slow link causes, like TCP congestion
 * control: a multiplicative decrease, then slow growth, and doubling once the loop is steady.
 */
export class Seats {
  /** May be a fraction. */
  limit: number;
  private taken = 0;
  private lease: Lease = { seats: 0, fromMs: 0 };
  private earlierLeases: Lease[] = [];
  private lateMs = Number.NEGATIVE_INFINITY;
  /** The last late poll but one, since a single one may be a mere pause. */
  private lateBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly min: number,
    private readonly max: number,
    /** Whether the work can outlast a lease merely because the processors are busy. */
    private readonly isLongWork: boolean,
  ) {
    this.limit = Math.min(min, max);
  }

  /** Work of any cost may start then, so that none is too large ever to start. */
  get hasFree(): boolean {
    return this.taken < this.limit;
  }

  get isUnused(): boolean {
    return this.taken === 0;
  }

  take(seats: number): Lease {
    this.taken += seats;
    this.lease.seats += seats;
    return this.lease;
  }

  /** Does nothing if the lease has expired. */
  release(lease: Lease, seats: number): void {
    const held = Math.min(seats, lease.seats);
    lease.seats -= held;
    this.taken -= held;
  }

  poll(nowMs: number, { isLate, isWanted, needsShortTicks }: SeatsPoll): void {
    if (isLate) [this.lateBeforeMs, this.lateMs] = [this.lateMs, nowMs];
    const limit = isLate ? this.limit * SHRINK : this.limitIfPunctual(nowMs, isWanted, needsShortTicks);
    this.limit = Math.min(this.max, Math.max(this.min, limit));
    // On a busy node, work may well be waiting for the node itself. If one punctual poll ended the leases of long work,
    // more would start at a fixed rate, however slowly it finishes.
    const isBusy = isLate || (this.isLongWork && !this.isSteady(nowMs));
    for (const lease of this.earlierLeases)
      if (nowMs - lease.fromMs >= (isBusy ? BUSY_LEASE_MS : LEASE_MS)) this.release(lease, lease.seats);
    this.earlierLeases = [...this.earlierLeases, this.lease].filter(({ seats }) => seats > 0);
    this.lease = { seats: 0, fromMs: nowMs };
  }

  private limitIfPunctual(nowMs: number, isWanted: boolean, needsShortTicks: boolean): number {
    // An unused limit decays, so that it does not admit a burst later.
    if (!isWanted || this.hasFree) return Math.max(this.limit / GROWTH, Math.min(this.limit, this.taken));
    // The load of long work shows late, and mostly at other nodes. Doubling would admit a whole queue before that.
    const mayDouble = this.isSteady(nowMs) && !(this.isLongWork && needsShortTicks);
    return this.limit * (mayDouble ? 2 : GROWTH);
  }

  private isSteady(nowMs: number): boolean {
    return nowMs - this.lateBeforeMs > STEADY_MS;
  }
}
