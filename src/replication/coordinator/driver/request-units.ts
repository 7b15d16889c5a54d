import type { Clock, Timer } from '../../../platform/contracts/ports.ts';

export interface UnitMember {
  /** When to wake it, on the monotonic clock. Whoever sets it must call {@link RequestUnit.wakeBy}. */
  readonly dueMs: number;
  /** Must move `dueMs` on, or leave the unit. */
  wake(): void;
}

/** Limits the work of a timer, which looks at every member. A batched call has at most as many requests. */
const MEMBERS_MAX = 256;
/** Timers have a resolution of a millisecond, so requests that begin within one are due together. */
const OPEN_MS = 1;

/** Puts the requests that begin together, such as those of one tick or batch, into one {@link RequestUnit}. */
export class RequestUnits {
  private open: RequestUnit | undefined;
  private closesMs = 0;

  constructor(private readonly clock: Clock) {}

  unitAt(nowMs: number): RequestUnit {
    if (this.open === undefined || this.open.isFull || nowMs > this.closesMs) {
      this.open = new RequestUnit(this.clock);
      this.closesMs = nowMs + OPEN_MS;
    }
    return this.open;
  }
}

/**
 * Requests that share one timer, which is set for the earliest of them. Nearly all end before they are due, so this
 * saves setting and cancelling a timer for each step of each. They share nothing else: a late one delays no other.
 */
export class RequestUnit {
  private readonly members: (UnitMember | undefined)[] = [];
  private remaining = 0;
  private timer: Timer | undefined;
  private timerMs = Number.POSITIVE_INFINITY;

  constructor(private readonly clock: Clock) {}

  get isFull(): boolean {
    return this.members.length === MEMBERS_MAX;
  }

  /** Returns the member's index, for {@link leave}. */
  join(member: UnitMember): number {
    this.remaining++;
    return this.members.push(member) - 1;
  }

  leave(index: number): void {
    this.members[index] = undefined;
    if (--this.remaining > 0) return;
    this.timer?.cancel();
    this.timerMs = Number.POSITIVE_INFINITY;
  }

  /** Makes the timer fire at `dueMs`, unless it will before. */
  wakeBy(dueMs: number): void {
    if (dueMs >= this.timerMs) return;
    const { clock } = this;
    this.timer?.cancel();
    this.timerMs = dueMs;
    this.timer = clock.after(dueMs - clock.monotonicMs(), () => {
      const firedMs = Math.max(dueMs, clock.monotonicMs());
      // A busy process runs its timers before it reads its sockets, so the replies may have arrived already.
      this.timer = clock.after(0, () => this.wakeMembers(firedMs));
    });
  }

  private wakeMembers(firedMs: number): void {
    for (const member of this.members) if (member !== undefined && member.dueMs <= firedMs) member.wake();
    this.timerMs = Number.POSITIVE_INFINITY;
    this.wakeBy(this.members.reduce((ms, member) => Math.min(ms, member?.dueMs ?? ms), this.timerMs));
  }
}
