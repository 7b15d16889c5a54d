import type { ClusterShape, Plan } from '../planning/plan.ts';
import { NEVER } from '../workloads/race.ts';
import type { Call, Read } from '../workloads/retries/calls.ts';

/** Timestamps count whole milliseconds. */
const RESOLUTION_MS = 2;
/** After a restart, a node's timestamps continue from those that it had reserved, which are this far ahead. */
const RESERVED_MS = 250;

/** What follows for the order of calls from the times at which clients have sent them and got their responses. */
export class CallOrder {
  /** The most that the timestamps of two nodes differ at one moment. */
  readonly skewMs: number;
  private readonly shape: ClusterShape;

  constructor({ shape, faults }: Plan) {
    const restarts = faults.filter(({ kind }) => kind === 'crash').length;
    this.skewMs = RESOLUTION_MS + restarts * RESERVED_MS + Math.max(...shape.clocks.map(({ offsetMs }) => offsetMs));
    this.shape = shape;
  }

  /** Whether each attempt needs a majority of the owners. */
  needsMajority({ operation: { level, sloppy } }: Call): boolean {
    return level === 'quorum' && (!sloppy || this.shape.nodes === this.shape.n);
  }

  /**
   * The latest time at which the call takes effect. With majorities, that is its acknowledgement, whenever its abandoned
   * attempts appear. Otherwise each attempt may count as new when it is stored.
   */
  untilMs(call: Call): number {
    if (!isKeyed(call)) return call.operation.kind === 'delete' ? call.majorityAcknowledgedMs : call.acknowledgedMs;
    return Math.min(lastStoredMs(call), this.needsMajority(call) ? call.majorityAcknowledgedMs : NEVER);
  }

  /** Whether the read must reflect the call. */
  isDue(call: Call, { reach, beganMs }: Read): boolean {
    return reach !== 'minority' && (reach === 'all' ? call.acknowledgedMs : call.majorityAcknowledgedMs) < beganMs;
  }

  /** Whether the read may reflect the call. */
  mayShow(call: Call, { endedMs }: Read): boolean {
    return call.beganMs <= endedMs && (!isKeyed(call) || call.copies.some(({ atMs }) => atMs <= endedMs));
  }

  maySee(removal: Call, update: Call): boolean {
    return update.beganMs <= (removal.seen?.endedMs ?? this.untilMs(removal));
  }

  /** Whether some attempt of the delete may have the later timestamp. One with a context gets it when it is stored. */
  mayFollow(removal: Call, update: Call): boolean {
    const untilMs = Math.max(this.untilMs(removal), removal.seen === undefined ? 0 : lastStoredMs(removal));
    return update.beganMs <= untilMs + this.skewMs;
  }

  mustSee(removal: Call, update: Call): boolean {
    if (removal.seen !== undefined) return this.isDue(update, removal.seen);
    return this.needsMajority(removal) && update.majorityAcknowledgedMs < removal.beganMs;
  }

  /** Whether the clocks give all attempts of `first` earlier timestamps than `second`. */
  precedesByClocks(first: Call, second: Call): boolean {
    return this.untilMs(first) + this.skewMs < second.beganMs;
  }

  /** Whether `second` reads a majority that has `first`, and so follows it whatever the clocks say. */
  precedesByRead(first: Call, second: Call): boolean {
    const isSettled = Math.max(first.majorityAcknowledgedMs, this.untilMs(first)) < second.beganMs;
    return isSettled && this.needsMajority(second) && isKeyed(second) && !isPlainIncrement(second);
  }
}

const isKeyed = ({ operation }: Call): boolean => operation.headers !== 'none';

const lastStoredMs = ({ copies }: Call): number => copies.at(-1)?.atMs ?? 0;

/** Such an increment may skip the read. */
const isPlainIncrement = ({ operation: { type, kind, ttlMs } }: Call): boolean =>
  type === 'counter' && kind === 'change' && ttlMs === undefined;

export const setsExpiry = ({ operation }: Call): boolean =>
  operation.kind === 'change' && operation.ttlMs !== undefined;
