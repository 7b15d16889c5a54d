import { UNLIMITED } from '../../../../src/core/cluster/bucket-properties.ts';
import type { GetResult, SiblingView } from '../../../../src/replication/coordinator/api.ts';
import { SKEW_MS_MAX } from '../../../../src/replication/membership/failure-detection/peer-clocks.ts';
import type { Verdict } from './bucket-workload.ts';
import { type Call, intersect, isDone, precedes, type Quorums, textsIn } from './call.ts';
import type { ClockBounds } from './clock-bounds.ts';
import type { SessionOperation } from './session-plan.ts';

export const CLOCKS_DIFFER: Verdict = { excused: 'clocks differed' };

interface Write extends Pick<SessionOperation, 'kind' | 'quorums'> {
  readonly text: string;
  readonly ttlMs: number;
  readonly call: Call;
}

interface Read {
  readonly quorums: Quorums;
  readonly call: Call;
  readonly result: GetResult;
}

/**
 * The writes of one session, and what they promise to its reads (rule latest-touch-wins):
 *
 * 1. A value is shown only before its expiry, which one of the writes that may be the last has set.
 * 2. It is shown until the earliest of those expiries, unless the session was ended.
 * 3. No touch brings back a value that was deleted or replaced.
 * 4. A set has all members that were not removed, as long as each expiry was put off in time. Removals change no
 *    expiry (rule operations-keep-expiry).
 */
export class SessionHistory {
  private readonly sent: Write[] = [];
  private readonly removals: Write[] = [];

  constructor(private readonly clocks: ClockBounds) {}

  add(write: Write): void {
    (write.kind === 'remove' ? this.removals : this.sent).push(write);
  }

  /** Call it when the read returns. */
  verdictsOn(read: Read): readonly Verdict[] {
    const expiries = read.result.siblings.map((sibling) => this.hasRightExpiry(read, sibling));
    if (!this.writes.some((write) => isSeenBy(read, write))) return expiries;
    if (this.writes.some(({ kind }) => kind === 'add')) return [...expiries, this.hasAllMembers(read)];
    return [...expiries, this.writes.some(isEnd) ? this.hasEnded(read) : this.isAlive(read)];
  }

  private get writes(): readonly Write[] {
    return this.sent.filter(({ call }) => !call.isRejected);
  }

  private hasRightExpiry(read: Read, { expiresMs = UNLIMITED }: SiblingView): Verdict {
    const { clocks } = this;
    const lateMs = clocks.earliest(read.call) - expiresMs;
    if (lateMs > 0) return { broken: `shows a value that expired over ${Math.floor(lateMs)} ms ago` };
    const last = this.writes.some(isEnd) ? this.writes : this.possiblyLast(read);
    const hasSetIt = (write: Write): boolean =>
      this.earliestExpiry(write) <= expiresMs && expiresMs <= clocks.latest(read.call.doneMs) + write.ttlMs;
    return last.some(hasSetIt) ? 'kept' : { broken: `expires in ${Math.round(-lateMs)} ms, after ${namesOf(last)}` };
  }

  private isAlive(read: Read): Verdict {
    const last = this.possiblyLast(read);
    if (!last.every((write) => this.outlives(write, read.call))) return undefined;
    if (read.result.siblings.length > 0) return 'kept';
    const mayBeLate = ({ kind, call }: Write): boolean =>
      kind === 'touch' &&
      isDone(call) &&
      this.clocks.apartMs(call.doneMs) > 2 * SKEW_MS_MAX &&
      this.writes.some((write) => !this.outlives(write, call));
    return this.writes.some(mayBeLate) ? CLOCKS_DIFFER : { broken: `shows nothing after ${namesOf(last)}` };
  }

  private hasEnded(read: Read): Verdict {
    const first = this.writes.find(({ kind }) => kind === 'put');
    if (first === undefined) return undefined;
    // Under LWW, a put replaces by its timestamp alone.
    const replaces = (end: Write): boolean =>
      isEnd(end) && isSeenBy(end, first) && (end.kind === 'delete' || this.clocks.areInOrder(first.call, end.call));
    const end = this.writes.find((write) => replaces(write) && isSeenBy(read, write));
    if (end === undefined) return undefined;
    return textsIn(read.result).includes(first.text) ? { broken: `shows the value after ${end.call.name}` } : 'kept';
  }

  private hasAllMembers(read: Read): Verdict {
    const seen = this.writes.filter((write) => isSeenBy(read, write));
    const removals = this.removals.filter(({ call }) => !call.isRejected);
    const removalsOf = ({ text }: Write) => removals.filter((removal) => removal.text === text);
    // A removal that knows of no other member ends the set, with its expiry.
    const isPutOffBy = (write: Write, next: Write): boolean =>
      this.clocks.areInOrder(write.call, next.call) &&
      this.outlives(write, next.call) &&
      removals.every((removal) => isSeenBy(removal, write) || removalsOf(write).length > 0);
    const isPutOff = (write: Write): boolean => seen.some((next) => isPutOffBy(write, next));
    if (!this.writes.every((write) => this.outlives(write, read.call) || isPutOff(write))) return undefined;
    const lost = seen.filter((one) => removalsOf(one).length === 0 && !textsIn(read.result).includes(one.text));
    return lost.length === 0 ? 'kept' : { broken: `lacks the members of ${namesOf(lost)}` };
  }

  /** A touch has found the value, so it follows the put whatever their quorums. */
  private possiblyLast(read: Read): readonly Write[] {
    const touches = this.writes.filter((write) => write.kind === 'touch' && isSeenBy(read, write));
    const follows = (touch: Write, write: Write): boolean =>
      write.kind === 'put' ? precedes(write.call, touch.call) : isSeenBy(touch, write);
    return this.writes.filter((write) => !touches.some((touch) => follows(touch, write)));
  }

  private outlives(write: Write, { doneMs }: Call): boolean {
    return this.earliestExpiry(write) > this.clocks.latest(doneMs);
  }

  private earliestExpiry({ call, ttlMs }: Write): number {
    return this.clocks.earliest(call) + ttlMs;
  }
}

const isEnd = ({ kind }: Write): boolean => kind === 'delete' || kind === 'replace';
const namesOf = (writes: readonly Write[]): string => writes.map(({ call }) => call.name).join('; ');
const isSeenBy = (reader: Read | Write, { call, quorums }: Write): boolean =>
  precedes(call, reader.call) && intersect(quorums, reader.quorums);
