/**
 * An interval set of counters from 1 up, as pairs `[first, last, first, last, ...]`: both ends included, ascending,
 * with a gap between two runs. Equal sets have one representation, and its size grows with the gaps, not with the
 * counters.
 *
 * {@link ALL_COUNTERS} is the only set whose first run starts at 0. Subtracting from it leaves it whole: the rest could
 * not be written down.
 */
import { type ByteReader, type ByteWriter, DecodeError } from '../bytes.ts';

export type Runs = readonly number[];

export const ALL_COUNTERS: Runs = [0, Number.POSITIVE_INFINITY];
const NO_COUNTERS: Runs = [];

export const isAll = (runs: Runs): boolean => runs[0] === 0;

export const hasCounter = (runs: Runs, counter: number): boolean => runEnd(runs, counter) > 0;

/** The last counter of the run that has this one; 0 if none has it. */
export function runEnd(runs: Runs, counter: number): number {
  const at = boundAt(runs, counter);
  return at % 2 === 1 || runs[at] === counter ? (runs[at | 1] ?? 0) : 0;
}

/** Hot path of every write: the next counter only extends the last run. */
export function addCounter(runs: Runs, counter: number): Runs {
  const last = runs[runs.length - 1];
  if (last === undefined || counter !== last + 1) return insertCounter(runs, counter);
  if (runs.length === 2) return [runs[0] ?? 0, counter];
  const longer = runs.slice();
  longer[runs.length - 1] = counter;
  return longer;
}

/** A clock that catches up has thousands of runs. Copying 8,000 takes 21 us; {@link unionRuns} would take 285. */
function insertCounter(runs: Runs, counter: number): Runs {
  const at = boundAt(runs, counter);
  if (at % 2 === 1 || runs[at] === counter) return runs;
  const joinsBefore = at > 0 && runs[at - 1] === counter - 1;
  const joinsAfter = runs[at] === counter + 1;
  if (joinsBefore && joinsAfter) return runs.toSpliced(at - 1, 2);
  if (joinsBefore) return runs.with(at - 1, counter);
  return joinsAfter ? runs.with(at, counter) : runs.toSpliced(at, 0, counter, counter);
}

/** Returns `a` or `b` itself if it includes the other. */
export function unionRuns(a: Runs, b: Runs): Runs {
  if (includesRuns(a, b)) return a;
  if (includesRuns(b, a)) return b;
  if (b.length <= FEW_BOUNDS && a.length > FEW_BOUNDS) return withRuns(a, b);
  if (a.length <= FEW_BOUNDS && b.length > FEW_BOUNDS) return withRuns(b, a);
  // Overwrites a copy: that is faster than growing an array, and leaves it without holes.
  const merged = a.concat(b);
  let [i, j, length, end] = [0, 0, 0, -1];
  while (i < a.length || j < b.length) {
    const isFromA = j === b.length || (i < a.length && (a[i] ?? 0) <= (b[j] ?? 0));
    const first = (isFromA ? a[i++] : b[j++]) ?? 0;
    const last = (isFromA ? a[i++] : b[j++]) ?? 0;
    if (first > end + 1) {
      merged[length] = first;
      length += 2;
    }
    end = Math.max(end, last);
    merged[length - 1] = end;
  }
  merged.length = length;
  return merged;
}

const FEW_BOUNDS = 8;

/** Adds a few runs to many, which are copied instead of merged one by one. */
function withRuns(many: Runs, few: Runs): Runs {
  let runs = many;
  for (let i = 0; i < few.length; i += 2) {
    const [first = 0, last = 0] = [few[i], few[i + 1]];
    // The bounds from `from` up to `to` are those of the runs that overlap or touch the new one.
    const from = boundAt(runs, first - 1) & ~1;
    const to = (boundAt(runs, last + 2) + 1) & ~1;
    const joined = [Math.min(first, runs[from] ?? first), Math.max(last, runs[to - 1] ?? last)];
    runs = runs.toSpliced(from, to - from, ...joined);
  }
  return runs;
}

/** Returns `a` itself if nothing is removed. */
export function subtractRuns(a: Runs, b: Runs): Runs {
  if (includesRuns(b, a)) return NO_COUNTERS;
  if (isAll(a)) return a;
  const rest: number[] = [];
  let isUnchanged = true;
  for (let i = 0; i < a.length; i += 2) {
    let first = a[i] ?? 0;
    const last = a[i + 1] ?? 0;
    for (let k = boundAt(b, first) & ~1; k < b.length && (b[k] ?? 0) <= last && first <= last; k += 2) {
      isUnchanged = false;
      if ((b[k] ?? 0) > first) rest.push(first, (b[k] ?? 0) - 1);
      first = Math.max(first, (b[k + 1] ?? 0) + 1);
    }
    if (first <= last) rest.push(first, last);
  }
  return isUnchanged ? a : rest;
}

/** A lower bound of the number of runs in `a \ b`, found without visiting those of `b`. */
export function runsLeftMin(a: Runs, b: Runs): number {
  if (isAll(a) || b.length === 2) return 0;
  let count = 0;
  for (let i = 0; i < a.length; i += 2) count += (boundAt(b, a[i + 1] ?? 0) - boundAt(b, a[i] ?? 0)) >> 1;
  return count;
}

export function includesRuns(outer: Runs, inner: Runs): boolean {
  // Nearly every comparison is of one run with one run.
  if (outer.length === 2 && inner.length === 2) {
    return (outer[0] ?? 0) <= (inner[0] ?? 0) && (inner[1] ?? 0) <= (outer[1] ?? 0);
  }
  for (let i = 0; i < inner.length; i += 2) {
    const end = runEnd(outer, inner[i] ?? 0);
    if (end < (inner[i + 1] ?? 0)) return false;
    // Skips all further runs that this one includes.
    if (i + 3 < inner.length && (inner[i + 3] ?? 0) <= end) i = (boundAt(inner, end + 1) & ~1) - 2;
  }
  return true;
}

/**
 * Wire and disk form, delta-encoded: `runs * 2 + based, distances...`. Each bound is written as its distance from the
 * one before. `based` says that the first run starts at 1, which is then omitted: a replica that has seen every write
 * pays for one number. {@link ALL_COUNTERS} is a single 0.
 */
export function writeRuns(out: ByteWriter, runs: Runs): void {
  if (isAll(runs)) {
    out.varint(0);
    return;
  }
  const based = runs[0] === 1 ? 1 : 0;
  out.varint(runs.length + based);
  let previous = based;
  for (let i = based; i < runs.length; i++) {
    const bound = runs[i] ?? 0;
    out.varint(bound - previous);
    previous = bound;
  }
}

/** Errors: DecodeError, also if the encoding is not canonical. */
export function readRuns(source: ByteReader): Runs {
  const header = source.varint();
  if (header === 0) return ALL_COUNTERS;
  const based = header % 2 === 1;
  const bounds = based ? header - 1 : header;
  if (bounds === 0 || bounds - 1 > source.remaining) throw new DecodeError('runs longer than their message');
  // Runs are at least two apart, and a first run that starts at 1 must be written as based.
  let first = based ? 1 : readBound(source, 0, 2);
  let last = readBound(source, first, 0);
  const runs = [first, last];
  while (runs.length < bounds) {
    first = readBound(source, last, 2);
    last = readBound(source, first, 0);
    runs.push(first, last);
  }
  return runs;
}

function readBound(source: ByteReader, previous: number, distanceMin: number): number {
  const distance = source.varint();
  if (distance < distanceMin) throw new DecodeError('runs must not touch');
  const bound = previous + distance;
  if (bound > Number.MAX_SAFE_INTEGER) throw new DecodeError('a counter out of range');
  return bound;
}

/** The first bound not below `counter`. The counter is in a run if the index is odd or the bound equals it. */
function boundAt(runs: Runs, counter: number): number {
  let low = 0;
  let high = runs.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((runs[middle] ?? 0) < counter) low = middle + 1;
    else high = middle;
  }
  return low;
}
