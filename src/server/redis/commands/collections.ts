import { mapWithPages } from '../../../core/pages/page.ts';
import type { Dictionary } from '../../../features/collections/types/dictionary.ts';
import { LongReply, type Reply } from '../protocol/reply.ts';
import { numberIn, Options } from './arguments.ts';
import type { Call } from './command.ts';
import { CommandError, SYNTAX } from './command-error.ts';
import { glob } from './glob.ts';

/** Redis rejects larger counts, since it could not reply to them. */
const COUNT_MAX = 2 ** 62;
/** Maximum reply size if members may repeat: otherwise a short value could yield a reply of any length. */
export const REPEATED_BYTES_MAX = 1024 * 1024;
/** A longer reply is computed in parts of this size. */
export const PART_BYTES = 64 * 1024;
/** What a member adds to a reply beside its bytes. */
const MEMBER_BYTES = 16;

interface Sized {
  readonly size: number;
  readonly bytes: number;
}

/** The reply that shows `count` members of the collection. `part` shows those with the given numbers, from 0. */
export function rangeReply(of: Sized, count: number, part: (from: number, to: number) => Reply): Reply {
  const bytes = count < 2 ? 0 : count * (MEMBER_BYTES + of.bytes / of.size);
  return bytes > PART_BYTES ? new LongReply(count, bytes, part) : part(0, count);
}

/** Draws random members: one without a count, and possibly repeated ones with a negative count. */
export function sample<T>(
  all: { readonly size: number; slice(from: number, to: number): readonly T[] },
  count: string | undefined,
  seed: number,
): readonly T[] {
  const { size } = all;
  const many = count === undefined ? 1 : numberIn(count);
  if (Math.abs(many) > COUNT_MAX) throw new CommandError('ERR value is out of range');
  if (size === 0) return [];
  if (-many > REPEATED_BYTES_MAX) throw new CommandError('ERR value is out of range');
  const random = randomFrom(seed);
  const positions =
    many < 0
      ? Array.from({ length: -many }, () => Math.floor(random() * size))
      : distinctBelow(size, Math.min(many, size), random);
  // A lookup takes as long as reading this many neighbours.
  const whole = size <= 64 * positions.length ? all.slice(0, size) : undefined;
  const found = mapWithPages(positions, (at) => (whole?.[at] ?? all.slice(at, at + 1)[0]) as T);
  let bytes = 0;
  if (many < 0)
    for (const one of found) {
      bytes += String(one).length + 1;
      if (bytes > REPEATED_BYTES_MAX) throw new CommandError('ERR value is out of range');
    }
  return found;
}

/** A partial Fisher-Yates shuffle, which stores only the positions that it has swapped. */
function distinctBelow(size: number, length: number, random: () => number): readonly number[] {
  const swapped = new Map<number, number>();
  return Array.from({ length }, (_, at) => {
    const other = at + Math.floor(random() * (size - at));
    const drawn = swapped.get(other) ?? other;
    swapped.set(other, swapped.get(at) ?? at);
    return drawn;
  });
}

/** A seeded pseudorandom generator (mulberry32), so that commands remain pure functions. */
export function randomFrom(seed: number): () => number {
  let state = Math.floor(seed * 2 ** 32) | 0;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

const SCAN_COUNT = 10;
/** `COUNT` is only a hint, so a page of a scan can be limited. */
const SCAN_BYTES_MAX = 4 * PART_BYTES;

/** Replies to `HSCAN` and the like. A small collection is returned at once, as in Redis. */
export function scanReply<T>(
  members: Dictionary<T>,
  { args: [cursor = '', ...options] }: Call,
  show: (name: string, rest: T, isBare: boolean) => readonly Reply[],
): Reply {
  if (!/^\d{1,20}$/.test(cursor) && members.isTree) throw new CommandError('ERR invalid cursor');
  const left = new Options(options);
  let [matches, isBare, count]: [(name: string) => boolean, boolean, number] = [() => true, false, SCAN_COUNT];
  for (let option = left.next(); option !== undefined; option = left.next()) {
    if (option === 'MATCH') matches = glob(left.value()).matches;
    else if (option === 'COUNT') count = numberIn(left.value());
    else if (option === 'NOVALUES') isBare = true;
    else throw new CommandError(SYNTAX);
  }
  const fitting = Math.floor(SCAN_BYTES_MAX / (MEMBER_BYTES + members.bytes / members.size));
  const [next, found] = members.scan(Number(cursor), Math.max(1, Math.min(count, fitting)));
  return [String(next), found.flatMap(([name, rest]) => (matches(name) ? show(name, rest, isBare) : []))];
}
