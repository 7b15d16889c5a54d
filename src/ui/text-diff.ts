/** Text diffs, based on the longest common subsequence of two lists. */
import { diffArrays } from 'diff';

/** Beyond this, everything between the common prefix and suffix counts as different: the cost is quadratic. */
const DIFFERENCES_MAX = 1000;

/** For each item of `a`, its index in `b`, or -1. The indexes are ascending. */
export function positionsIn(a: readonly string[], b: readonly string[]): readonly number[] {
  const positions = new Array<number>(a.length).fill(-1);
  let start = 0;
  while (start < a.length && start < b.length && a[start] === b[start]) positions[start] = start++;
  let [aEnd, bEnd] = [a.length, b.length];
  while (aEnd > start && bEnd > start && a[aEnd - 1] === b[bEnd - 1]) positions[--aEnd] = --bEnd;
  const changes = diffArrays(a.slice(start, aEnd), b.slice(start, bEnd), { maxEditLength: DIFFERENCES_MAX }) ?? [];
  let [x, y] = [start, start];
  for (const { added, removed, count } of changes) {
    if (added) y += count;
    else if (removed) x += count;
    else for (let i = 0; i < count; i++) positions[x++] = y++;
  }
  return positions;
}

export interface Piece {
  readonly text: string;
  /** Whether another text lacks it. */
  readonly isOwn: boolean;
}

/** Longer texts are compared by line. */
const WORDS_MAX = 20_000;

/** Splits a text into parts that all others have too, and parts that some lack. */
export function piecesOf(text: string, others: readonly string[]): readonly Piece[] {
  if (others.length === 0) return [{ text, isOwn: false }];
  const isLong = [text, ...others].some(({ length }) => length > WORDS_MAX);
  const cut = (one: string): readonly string[] =>
    one.match(isLong ? /[^\n]*\n|[^\n]+/g : /[\p{L}\p{N}_]+|\s+|./gsu) ?? [];
  const parts = cut(text);
  const positions = others.map((other) => positionsIn(parts, cut(other)));
  const pieces: { text: string; isOwn: boolean }[] = [];
  for (const [i, part] of parts.entries()) {
    const isOwn = positions.some((positions) => positions[i] === -1);
    const last = pieces.at(-1);
    if (last?.isOwn === isOwn) last.text += part;
    else pieces.push({ text: part, isOwn });
  }
  return pieces;
}

/**
 * Restores the line endings of `before` in a text that was edited, because text fields normalize them. A changed line
 * keeps the ending of the one that it replaces, and an added line gets that of the previous one.
 */
export function withLineEnds(typed: string, before: string): string {
  if (!before.includes('\r')) return typed;
  const ends = before.match(/\r\n|\r|\n/g) ?? [];
  const lines = typed.split('\n');
  const origins = originsOf(lines, before.split(/\r\n|\r|\n/));
  let end = ends[0] ?? '\n';
  return lines
    .map((line, i) => {
      if (i === lines.length - 1) return line;
      end = ends[origins[i] ?? -1] ?? end;
      return line + end;
    })
    .join('');
}

/** For each item, the index of the same or the replaced item in an earlier list. -1 if it was added. */
export function originsOf(items: readonly string[], before: readonly string[]): readonly number[] {
  const positions = positionsIn(items, before);
  const limits: number[] = [];
  let limit = before.length;
  for (let i = items.length - 1; i >= 0; i--) {
    const position = positions[i] ?? -1;
    if (position >= 0) limit = position;
    limits[i] = limit;
  }
  let next = 0;
  return positions.map((position, i) => {
    if (position < 0 && next >= (limits[i] ?? 0)) return -1;
    const origin = position < 0 ? next : position;
    next = origin + 1;
    return origin;
  });
}

export const withPlainEnds = (text: string): string => text.replace(/\r\n?/g, '\n');
