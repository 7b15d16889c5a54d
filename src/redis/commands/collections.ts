import { glob } from '../glob.ts';
import type { Reply } from '../reply.ts';
import { type Call, CommandError, numberIn, Options, SYNTAX } from './command.ts';

/** Redis rejects larger counts, since it could not reply to them. */
const COUNT_MAX = 2 ** 62;
/** Maximum reply size if members may repeat: otherwise a short value could yield a reply of any length. */
export const REPEATED_BYTES_MAX = 1024 * 1024;

/** Draws random members: one without a count, and possibly repeated ones with a negative count. */
export function sample<T>(all: readonly T[], count: string | undefined, seed: number): readonly T[] {
  const random = randomFrom(seed);
  const many = count === undefined ? 1 : numberIn(count);
  if (Math.abs(many) > COUNT_MAX) throw new CommandError('ERR value is out of range');
  if (all.length === 0) return [];
  if (many < 0) {
    let longest = 0;
    for (const one of all) longest = Math.max(longest, String(one).length);
    if (-many * (longest + 1) > REPEATED_BYTES_MAX) throw new CommandError('ERR value is out of range');
    return Array.from({ length: -many }, () => all[Math.floor(random() * all.length)] as T);
  }
  const rest = [...all];
  const length = Math.min(many, rest.length);
  // A partial Fisher-Yates shuffle.
  for (let at = 0; at < length; at++) {
    const other = at + Math.floor(random() * (rest.length - at));
    [rest[at], rest[other]] = [rest[other] as T, rest[at] as T];
  }
  return rest.slice(0, length);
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

/** Replies to `HSCAN` and the like with all matching members at once: `COUNT` is only a hint. */
export function scanReply<T>(
  members: Iterable<readonly [name: string, rest: T]>,
  { args: [, ...options] }: Call,
  show: (name: string, rest: T, isBare: boolean) => readonly Reply[],
): Reply {
  const left = new Options(options);
  let [matches, isBare]: [(name: string) => boolean, boolean] = [() => true, false];
  for (let option = left.next(); option !== undefined; option = left.next()) {
    if (option === 'MATCH') matches = glob(left.value()).matches;
    else if (option === 'COUNT') numberIn(left.value());
    else if (option === 'NOVALUES') isBare = true;
    else throw new CommandError(SYNTAX);
  }
  const found: Reply[] = [];
  for (const [name, rest] of members) if (matches(name)) found.push(...show(name, rest, isBare));
  return ['0', found];
}
