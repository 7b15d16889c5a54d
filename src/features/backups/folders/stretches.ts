/** Condenses the timeline of a chain into the few spans of time in which nothing changes that decides its coverage. */
import { type Timestamp, timestampMs } from '../../../core/causality/timestamp.ts';
import type { NodeMetadata } from '../changes/metadata-history.ts';
import { type ChainOffsets, covers, type PlacedEntry } from './chain-files.ts';

/** The moments after `fromMs`, up to `toMs`. */
export interface Span {
  readonly fromMs: number;
  readonly toMs: number;
}

export const isIn = ({ fromMs, toMs }: Span, atMs: number): boolean => fromMs < atMs && atMs <= toMs;

/** Moments that a chain covers, and in which members and owners stay the same. */
export interface Stretch extends Span {
  /** Only its members, owners and `catchingUp` hold for the whole stretch. */
  readonly metadata: NodeMetadata;
  readonly start: ChainOffsets;
  readonly end: ChainOffsets;
  /** Undefined if its blocks have no timestamps. */
  readonly timestamps: StretchTimestamps | undefined;
}

interface StretchTimestamps {
  readonly first: Timestamp;
  readonly last: Timestamp;
  /** No timestamp that was recorded by a moment of the stretch is further ahead of that moment. */
  readonly leadMs: number;
}

/** Finding a block takes a scan of its stretch's lines. */
const TIMELINE_BYTES_MAX = 1 << 20;
/** After a jump of the node's clock, its earlier moments must keep their lead. */
const LEAD_JUMP_MS = 100;
/** See {@link CutClock.next}. The times of changes are rounded too. */
const ROUNDING_MS = 3;

/** Adds an entry to the stretches of its chain. `previous`: the entry before it. */
export function extend(stretches: Stretch[], entry: PlacedEntry, previous: PlacedEntry, metadata: NodeMetadata): void {
  if (!covers(entry)) return;
  const next: Stretch = {
    fromMs: entry.fromMs,
    toMs: entry.toMs,
    metadata,
    start: offsetsOf(previous),
    end: offsetsOf(entry),
    timestamps: timestampsOf(entry, previous),
  };
  const last = stretches.at(-1);
  if (last === undefined || !continues(last, next)) return void stretches.push(next);
  const timestamps = last.timestamps &&
    next.timestamps && {
      first: last.timestamps.first,
      last: next.timestamps.last,
      leadMs: Math.max(last.timestamps.leadMs, next.timestamps.leadMs),
    };
  stretches[stretches.length - 1] = { ...last, toMs: next.toMs, end: next.end, timestamps };
}

const offsetsOf = ({ timelineEnd, changesEnd }: ChainOffsets): ChainOffsets => ({ timelineEnd, changesEnd });

function timestampsOf(entry: PlacedEntry, previous: PlacedEntry): StretchTimestamps | undefined {
  const [first, last] = [previous.timestamp, entry.timestamp];
  if (first === undefined || last === undefined) return undefined;
  const leadMs = Math.max(timestampMs(first) - entry.fromMs, timestampMs(last) - entry.toMs);
  return { first, last, leadMs: leadMs + 2 * entry.errorMs + ROUNDING_MS };
}

function continues(last: Stretch, next: Stretch): boolean {
  const [before, after] = [last.timestamps?.leadMs, next.timestamps?.leadMs];
  return (
    last.toMs === next.fromMs &&
    next.end.timelineEnd - last.start.timelineEnd <= TIMELINE_BYTES_MAX &&
    (before === undefined || after === undefined ? before === after : Math.abs(after - before) < LEAD_JUMP_MS) &&
    placementOf(last.metadata) === placementOf(next.metadata)
  );
}

const placements = new WeakMap<NodeMetadata, string>();

/** A text that is equal if the metadata decide the coverage alike. */
function placementOf(metadata: NodeMetadata): string {
  const known = placements.get(metadata);
  if (known !== undefined) return known;
  const { members, ownership } = metadata.state;
  const placement = JSON.stringify([
    members.map(({ id, number, state }) => [id, number, state]),
    ownership.map(({ owners }) => owners),
    metadata.catchingUp,
  ]);
  placements.set(metadata, placement);
  return placement;
}
