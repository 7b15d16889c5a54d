/** The ranges of a sorted set that commands name by rank, score or text. */

import type { Scored, SortedSet } from '../../../features/collections/types/sorted-set.ts';
import { floatIn, numberIn, Options, rangeOf } from './arguments.ts';
import { CommandError, SYNTAX } from './command-error.ts';

type Ranks = readonly [from: number, to: number];

export type Choose = (scores: SortedSet, min: string | undefined, max: string | undefined) => Ranks;

export interface Selection {
  readonly count: number;
  /** The entries with these numbers, from 0, in the order that the command asks for. */
  readonly part: (from: number, to: number) => readonly Scored[];
  readonly hasScores: boolean;
}

/** Parses the arguments of `ZRANGE`. `given`: the options that the name of an older command implies. */
export function inRange(
  scores: SortedSet,
  [one, other, ...rest]: readonly string[],
  given: readonly string[] = [],
): Selection {
  const options = new Options(rest);
  const words = new Set(given);
  const known = given.length === 0 ? ['REV', 'BYSCORE', 'BYLEX', 'WITHSCORES'] : ['WITHSCORES'];
  let limit: readonly [offset: number, count: number] | undefined;
  for (let option = options.next(); option !== undefined; option = options.next()) {
    if (option === 'LIMIT') limit = [numberIn(options.value()), numberIn(options.value())];
    else if (known.includes(option)) words.add(option);
    else throw new CommandError(SYNTAX);
  }
  const choose = words.has('BYSCORE') ? byScore : words.has('BYLEX') ? byLex : byRank;
  if ((limit !== undefined && choose === byRank) || (words.has('WITHSCORES') && choose === byLex))
    throw new CommandError(SYNTAX);
  const isReversed = words.has('REV');
  const mirrored = ([from, to]: Ranks): Ranks => [scores.size - to, scores.size - from];
  // Ranks in the direction of the reply.
  const [start, end] =
    isReversed && choose !== byRank ? mirrored(choose(scores, other, one)) : choose(scores, one, other);
  const [offset, most] = limit ?? [0, -1];
  const left = offset < 0 ? 0 : Math.max(0, end - start - offset);
  const part: Selection['part'] = (from, to) => {
    const ranks: Ranks = [start + offset + from, start + offset + to];
    return isReversed ? scores.slice(...mirrored(ranks)).reverse() : scores.slice(...ranks);
  };
  return { count: most < 0 ? left : Math.min(left, most), part, hasScores: words.has('WITHSCORES') };
}

export const byRank: Choose = ({ size }, start, stop) => rangeOf(size, numberIn(start), numberIn(stop));

export const byScore: Choose = (scores, min, max) => {
  const [[least, isAbove], [most, isBelow]] = [boundIn(min), boundIn(max)];
  const from = isAbove ? scores.countThrough(least) : scores.rankOf(least, '');
  return [from, Math.max(from, isBelow ? scores.rankOf(most, '') : scores.countThrough(most))];
};

/** Parses a score bound. `(1.5` excludes the bound itself. */
function boundIn(text = ''): readonly [score: number, isExclusive: boolean] {
  const isExclusive = text.startsWith('(');
  return [floatIn(isExclusive ? text.slice(1) : text, 'ERR min or max is not a float'), isExclusive];
}

/**
 * `[a` includes the bound, `(a` excludes it, and `-` and `+` are the ends of the set. As in Redis, the result is defined
 * only if all members have the same score.
 */
export const byLex: Choose = (scores, min = '', max = '') => {
  for (const bound of [min, max])
    if (!/^(?:[-+]$|[[(])/.test(bound)) throw new CommandError('ERR min or max not valid string range item');
  const score = scores.slice(0, 1)[0]?.[1] ?? 0;
  const rankOf = (bound: string, isAfter: boolean): number => {
    if (bound === '-' || bound === '+') return bound === '-' ? 0 : scores.size;
    return scores.rankOf(score, isAfter ? `${bound.slice(1)}\0` : bound.slice(1));
  };
  const from = rankOf(min, min.startsWith('('));
  return [from, Math.max(from, rankOf(max, max.startsWith('[')))];
};
