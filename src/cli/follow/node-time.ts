/**
 * Converts a node's monotonic times to the follower's wall clock, as NTP does: each poll bounds their offset. So a wrong
 * clock of a node does no harm.
 */
import type { Block, PollReply } from '../../features/backups/changes/poll.ts';
import type { BlockTimes } from '../../features/backups/folders/chain-files.ts';

/** The follower's time minus the node's lies between `lowMs` and `highMs`. */
interface Offset {
  readonly run: string;
  readonly lowMs: number;
  readonly highMs: number;
  /** The node's time when that was last known, and since when no clock has jumped. */
  readonly atMs: number;
  readonly sinceMs: number;
}

/** Two clocks that NTP slews in opposite directions. */
const DRIFT = 1e-3;
const ERROR_MS_MAX = 500;
/** Changes have whole milliseconds. */
const ROUNDING_MS = 0.5;
/** A single poll may have waited long, and says little. */
const SAMPLES_MIN = 4;

const middleOf = ({ lowMs, highMs }: Offset): number => (lowMs + highMs) / 2;
const errorOf = ({ lowMs, highMs }: Offset): number => (highMs - lowMs) / 2;
const rounded = (ms: number): number => Math.round(ms * 10) / 10;

export class NodeTime {
  private latest: Offset | undefined;
  /** The offset before the blocks that are yet to come, which may be old. */
  private earlier: Offset | undefined;
  private samples = 0;

  /** `last`: the times of the last block that was saved. */
  constructor(private last?: BlockTimes) {
    if (!last?.isTimed) return;
    const { run, toMs, nodeMs, errorMs } = last;
    const [lowMs, highMs] = [toMs - nodeMs - errorMs, toMs - nodeMs + errorMs];
    this.latest = this.earlier = { run, lowMs, highMs, atMs: nodeMs, sinceMs: 0 };
  }

  /** Until then, blocks should wait. */
  get isCalibrated(): boolean {
    return this.samples >= SAMPLES_MIN;
  }

  /** `sentMs` and `receivedMs`: the follower's times of the poll, rounded down. */
  sample({ run, arrivedMs, repliedMs }: PollReply, sentMs: number, receivedMs: number): void {
    const measured = { run, lowMs: sentMs - arrivedMs, highMs: receivedMs + 1 - repliedMs, atMs: repliedMs };
    const known = this.latest?.run === run ? this.latest : undefined;
    const driftMs = DRIFT * (repliedMs - (known?.atMs ?? 0));
    const lowMs = Math.max(measured.lowMs, (known?.lowMs ?? -Infinity) - driftMs);
    const highMs = Math.min(measured.highMs, (known?.highMs ?? Infinity) + driftMs);
    const hasJumped = lowMs > highMs;
    this.samples = known === undefined || hasJumped ? 1 : this.samples + 1;
    if (hasJumped) this.earlier = undefined;
    this.latest = hasJumped
      ? { ...measured, sinceMs: repliedMs }
      : { ...measured, lowMs, highMs, sinceMs: known?.sinceMs ?? 0 };
  }

  /** Call it for each block, in order. `nowMs` stands in for times that are unknown. */
  timesOf({ run, fromMs, toMs }: Block, nowMs: number): BlockTimes {
    const offsets = [this.earlier, this.latest].filter((one) => one?.run === run).flatMap((one) => one ?? []);
    const [first, offset] = [offsets[0], offsets.at(-1)];
    const offsetMs = offset === undefined ? nowMs - toMs : middleOf(offset);
    const driftMs = first === undefined ? 0 : Math.abs(middleOf(first) - offsetMs);
    const errorMs = rounded(Math.max(0, ...offsets.map(errorOf)) + driftMs + ROUNDING_MS);
    const isTimed = offset !== undefined && fromMs >= offset.sinceMs && errorMs <= ERROR_MS_MAX;
    const startMs = rounded(fromMs + offsetMs);
    const { last } = this;
    // Also across a planned restart, during which the store has not changed.
    const followsLast = isTimed && last?.isTimed === true && startMs + errorMs >= last.toMs - last.errorMs;
    const beginMs = followsLast ? last.toMs : startMs;
    const endMs = Math.max(beginMs, rounded(toMs + offsetMs));
    this.last = { fromMs: beginMs, toMs: endMs, startMs, errorMs, isTimed, run, nodeMs: rounded(toMs) };
    return this.last;
  }

  /** Call it when the node has no more blocks. */
  onCaughtUp(): void {
    this.earlier = this.latest;
  }

  /** Call it if changes are missing before the next block. */
  onGap(): void {
    this.last = undefined;
    this.onCaughtUp();
  }
}
