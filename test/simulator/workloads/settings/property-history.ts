import { type BucketProperties, parseTtl, UNLIMITED } from '../../../../src/core/cluster/bucket-properties.ts';
import type { GetResult, SiblingView } from '../../../../src/replication/coordinator/api.ts';
import type { Verdict } from './bucket-workload.ts';
import { type Call, isDone, precedes, textsIn } from './call.ts';
import type { ClockBounds } from './clock-bounds.ts';

/** A change back to siblings takes effect after this time (docs/reference/consistency.md). */
const CHANGE_BACK_MS = 1000;

interface Change {
  readonly properties: BucketProperties;
  readonly call: Call;
}

/** A request that depends on the bucket's properties. */
export interface Dependent {
  readonly call: Call;
  /** Whether its node could reach no peer that had later properties, although there were some. */
  readonly isCutOff: () => boolean;
}

interface Write extends Dependent {
  readonly key: string;
  /** Undefined for a delete. */
  readonly text: string | undefined;
  /** The values of the read whose context it has. */
  readonly seen: readonly string[];
  readonly ttlMs: number | undefined;
  readonly wasReadAsLww: boolean;
}

/**
 * The changes and writes of one bucket, and what they promise of its last values (rules causal-timestamps and
 * drop-on-proof):
 *
 * 1. An acknowledged value is there, unless it has expired, a writer had read it, or a write may have beaten it before
 *    the bucket left `lww` for the last time.
 * 2. It is gone if an acknowledged write had read it, or has certainly beaten it under `lww`.
 * 3. It has its own `ttl`, or that of the last acknowledged change before it, or of a concurrent change.
 */
export class PropertyHistory {
  /** Of `conflict` and the quorums. A change that merges may set these or the `ttl` alone. */
  private readonly changes: Change[] = [];
  private readonly ttlChanges: Change[] = [];
  private readonly writes: Write[] = [];

  constructor(
    private readonly clocks: ClockBounds,
    private readonly siblingsMax: number,
  ) {}

  changed(change: Change): void {
    if (!change.call.isRejected) this.changes.push(change);
  }

  changedTtl(change: Change): void {
    if (!change.call.isRejected) this.ttlChanges.push(change);
  }

  wrote(write: Write): void {
    this.writes.push(write);
  }

  /** Judges a request by each of the properties that may apply to it (rule current-view-first). */
  verdictOn(
    { call, isCutOff }: Dependent,
    judge: (properties: BucketProperties) => Verdict,
    changes = this.changes,
  ): Verdict {
    const isBroken = (verdict: Verdict): boolean => typeof verdict === 'object' && 'broken' in verdict;
    const verdicts = propertiesFor(changes, call, false).map(judge);
    if (!verdicts.every(isBroken)) return verdicts.find((verdict) => !isBroken(verdict));
    const isExcused = isCutOff() && !propertiesFor(changes, call, true).map(judge).every(isBroken);
    return isExcused ? { excused: 'the node reached no peer with later properties' } : verdicts[0];
  }

  /** `result` is from all owners, and has been returned at `nowMs`. */
  verdictsOn(key: string, result: GetResult, nowMs: number): readonly Verdict[] {
    const writes = this.writes.filter((write) => write.key === key && !write.call.isRejected);
    const shown = textsIn(result);
    const mayEnd = (write: Write): boolean =>
      write.text === undefined ||
      this.clocks.earliest(write.call) + Math.min(...this.ttlsOf(write)) <= this.clocks.latest(nowMs);
    const missing = writes.filter((write) => isDone(write.call) && !mayEnd(write) && !shown.includes(write.text ?? ''));
    if (missing.length > 0 && shown.length === 0 && !writes.some(mayEnd)) return [{ broken: 'no write has won' }];
    return [
      ...result.siblings.map((sibling) => this.mayStay(sibling, writes, nowMs)),
      ...missing.map((write) => this.mayGo(write, writes)),
    ];
  }

  private mayStay({ value, expiresMs = UNLIMITED }: SiblingView, writes: readonly Write[], nowMs: number): Verdict {
    const { clocks } = this;
    const text = Buffer.from(value).toString();
    const write = writes.find((one) => one.text === text);
    if (write === undefined) return { broken: `shows ${text}, whose write was rejected` };
    const beats = (other: Write): boolean => clocks.areInOrder(write.call, other.call) && this.isUnderLww(other);
    const successor = writes.find((other) => isDone(other.call) && (other.seen.includes(text) || beats(other)));
    if (successor !== undefined) return { broken: `shows ${text} after ${successor.call.name}` };
    const judgeTtl = (properties: BucketProperties): Verdict => {
      const ttlMs = ttlMsOf(write, properties);
      const hasTtl = clocks.earliest(write.call) + ttlMs <= expiresMs && expiresMs <= clocks.latest(nowMs) + ttlMs;
      return hasTtl ? 'kept' : { broken: `${text} expires at ${expiresMs}, with a ttl of ${ttlMs} ms` };
    };
    return this.verdictOn(write, judgeTtl, this.ttlChanges);
  }

  private ttlsOf(write: Write): readonly number[] {
    return propertiesFor(this.ttlChanges, write.call, write.isCutOff()).map((properties) => ttlMsOf(write, properties));
  }

  private mayGo(write: Write, writes: readonly Write[]): Verdict {
    const { clocks, lwwUntilMs } = this;
    const others = writes.filter((other) => other !== write);
    const mayBeat = ({ call }: Write): boolean =>
      !clocks.areInOrder(call, write.call) &&
      Math.max(clocks.earliest(call), clocks.earliest(write.call)) <= lwwUntilMs;
    if (others.some((other) => other.seen.includes(write.text ?? '') || mayBeat(other))) return 'kept';
    const mayHaveReadFullKey = ({ wasReadAsLww, call }: Write): boolean =>
      wasReadAsLww &&
      write.call.calledMs < call.calledMs &&
      writes.filter((one) => one.call.calledMs < call.calledMs).length > this.siblingsMax / 2;
    if (others.some(mayHaveReadFullKey)) return { excused: 'losers may have filled the key' };
    return { broken: `has lost ${write.call.name}` };
  }

  /** The latest time, by the nodes' clocks, until which the last write may have won. */
  private get lwwUntilMs(): number {
    const endOf = ({ call }: Change): number =>
      Math.min(
        ...this.changes.filter((next) => !isLww(next) && precedes(call, next.call)).map((next) => next.call.doneMs),
      );
    return this.clocks.latest(Math.max(...this.changes.filter(isLww).map(endOf))) + CHANGE_BACK_MS;
  }

  /** Whether its node had to know of `lww`, and no change back can have come before its timestamp. */
  private isUnderLww({ isCutOff, call }: Write): boolean {
    const lasts = (change: Change): boolean =>
      this.changes.every(
        (other) => isLww(other) || precedes(other.call, change.call) || this.clocks.areInOrder(call, other.call),
      );
    return !isCutOff() && this.changes.some((one) => isLww(one) && precedes(one.call, call) && lasts(one));
  }
}

/** The properties that may apply to a request. `withOutdated`: also those that an acknowledged change has replaced. */
function propertiesFor(changes: readonly Change[], call: Call, withOutdated: boolean): readonly BucketProperties[] {
  const acknowledged = withOutdated ? [] : changes.filter((change) => precedes(change.call, call));
  const current = changes.filter(
    (one) => one.call.calledMs <= call.doneMs && !acknowledged.some((later) => precedes(one.call, later.call)),
  );
  return [...current.map(({ properties }) => properties), ...(acknowledged.length === 0 ? [{}] : [])];
}

const isLww = ({ properties }: Change): boolean => properties.conflict === 'lww';

const ttlMsOf = ({ ttlMs }: Write, { ttl = '' }: BucketProperties): number => ttlMs ?? parseTtl(ttl) ?? UNLIMITED;
