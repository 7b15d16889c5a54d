/** Commands on sorted sets, whose members are ordered by score, then by their bytes. */

import { mapWithPages } from '../../../core/pages/page.ts';
import { type Scored, SortedSet } from '../../../features/collections/types/sorted-set.ts';
import type { Entry } from '../../../features/collections/types/value.ts';
import { Double, formatDouble, NULL_ARRAY, type Reply, Rows } from '../protocol/reply.ts';
import { countIn, numberIn, storableFloatIn } from './arguments.ts';
import { rangeReply, sample, scanReply } from './collections.ts';
import {
  ANY_NUMBER,
  type Apply,
  asType,
  type Call,
  type KeyCommands,
  longRead,
  namingMembers,
  type Outcome,
  put,
  read,
  withCollection,
  write,
} from './command.ts';
import { CommandError, SYNTAX } from './command-error.ts';
import { byLex, byRank, byScore, type Choose, inRange } from './score-ranges.ts';

export const scoresOf = (entry: Entry | undefined): SortedSet => asType(entry, 'zset')?.scores ?? SortedSet.EMPTY;

const withScores = (before: Entry | undefined, scores: SortedSet): Entry | undefined =>
  withCollection(before, { type: 'zset', scores });

export const SORTED_SET_COMMANDS: KeyCommands = {
  ZADD: put(2, ANY_NUMBER, add),
  ZINCRBY: write(2, 2, (before, call) => {
    const [by, member = ''] = call.args;
    const score = sumOf(scoresOf(before).get(member) ?? 0, storableFloatIn(by));
    if (score === scoresOf(before).get(member)) return [new Double(score), before];
    return [new Double(score), withScores(before, scoresOf(before).with([[member, score]]))];
  }),
  ZREM: put(
    1,
    ANY_NUMBER,
    namingMembers((before, call) => without(before, call.args)),
  ),
  ZREMRANGEBYRANK: write(2, 2, namingMembers(removeWhere(byRank))),
  ZREMRANGEBYSCORE: put(2, 2, namingMembers(removeWhere(byScore))),
  ZREMRANGEBYLEX: put(2, 2, namingMembers(removeWhere(byLex))),
  ZPOPMIN: write(0, 1, pop('MIN')),
  ZPOPMAX: write(0, 1, pop('MAX')),
  /** Non-blocking, with the replies of the blocking commands. */
  BZPOPMIN: write(1, 1, popNamed('MIN')),
  BZPOPMAX: write(1, 1, popNamed('MAX')),
  /** The first argument is the key, which the reply contains. */
  ZMPOP: write(2, 4, multiPop),
  ZSCORE: read(1, 1, (before, { args: [member = ''] }) => scoreOf(before, member)),
  ZMSCORE: read(1, ANY_NUMBER, (before, { args }) => mapWithPages(args, (member) => scoreOf(before, member))),
  ZCARD: read(0, 0, (before) => scoresOf(before).size),
  ZCOUNT: read(2, 2, countWhere(byScore)),
  ZLEXCOUNT: read(2, 2, countWhere(byLex)),
  ZRANK: read(1, 2, rank('MIN')),
  ZREVRANK: read(1, 2, rank('MAX')),
  ZRANGE: longRead(2, ANY_NUMBER, (before, { args }) => range(before, args)),
  ZREVRANGE: longRead(2, ANY_NUMBER, rangeAs('REV')),
  ZRANGEBYSCORE: longRead(2, ANY_NUMBER, rangeAs('BYSCORE')),
  ZREVRANGEBYSCORE: longRead(2, ANY_NUMBER, rangeAs('BYSCORE', 'REV')),
  ZRANGEBYLEX: longRead(2, ANY_NUMBER, rangeAs('BYLEX')),
  ZREVRANGEBYLEX: longRead(2, ANY_NUMBER, rangeAs('BYLEX', 'REV')),
  ZRANDMEMBER: read(0, 2, (before, { args: [count, option], seed }) => {
    if (option !== undefined && option.toUpperCase() !== 'WITHSCORES') throw new CommandError(SYNTAX);
    const found = sample(scoresOf(before), count, seed);
    return count === undefined ? (found[0]?.[0] ?? null) : rankedReply(found, option !== undefined);
  }),
  ZSCAN: read(1, ANY_NUMBER, (before, call) =>
    // Clients expect these scores as strings, in both protocol versions.
    scanReply(scoresOf(before).byMember, call, (member, score) => [member, formatDouble(score)]),
  ),
};

function scoreOf(entry: Entry | undefined, member: string): Reply {
  const score = scoresOf(entry).get(member);
  return score === undefined ? null : new Double(score);
}

export const rankedReply = (found: readonly Scored[], hasScores: boolean): Reply =>
  hasScores ? withDoubles(found) : found.map(([member]) => member);

const withDoubles = (found: readonly Scored[]): Rows =>
  new Rows(found.map(([member, score]) => [member, new Double(score)]));

function sumOf(score: number, by: number): number {
  const sum = score + by;
  if (Number.isNaN(sum)) throw new CommandError('ERR resulting score is not a number (NaN)');
  return sum;
}

const ADD_OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'];

function add(before: Entry | undefined, call: Call): Outcome {
  const { args } = call;
  const first = args.findIndex((arg) => !ADD_OPTIONS.includes(arg.toUpperCase()));
  const options = new Set(args.slice(0, first).map((option) => option.toUpperCase()));
  const pairs = args.slice(first);
  const isSum = options.has('INCR');
  if (first < 0 || pairs.length === 0 || pairs.length % 2 !== 0) throw new CommandError(SYNTAX);
  if (options.has('NX') && options.has('XX'))
    throw new CommandError('ERR XX and NX options at the same time are not compatible');
  if ([options.has('NX'), options.has('GT'), options.has('LT')].filter(Boolean).length > 1)
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible');
  if (isSum && pairs.length > 2) throw new CommandError('ERR INCR option supports a single increment-element pair');
  const given = pairs.flatMap((text, at) =>
    at % 2 === 0 ? [[storableFloatIn(text), pairs[at + 1] ?? ''] as const] : [],
  );
  const scores = scoresOf(before);
  const stored = mapWithPages(given, ([, member]) => scores.get(member));
  const changes = new Map<string, number>();
  let [added, updated]: [number, number] = [0, 0];
  let sum: number | undefined;
  for (const [index, [score, member]] of given.entries()) {
    const current = changes.get(member) ?? stored[index];
    const next = isSum ? sumOf(current ?? 0, score) : score;
    if (current === undefined ? options.has('XX') : isSkipped(options, current, next)) continue;
    sum = next;
    if (current === undefined) added++;
    else if (current !== next) updated++;
    changes.set(member, next);
  }
  const after = added + updated === 0 ? before : withScores(before, scores.with([...changes]));
  if (isSum) return [sum === undefined ? null : new Double(sum), after];
  return [options.has('CH') ? added + updated : added, after, undefined, changes.size > 0 ? 'part' : undefined];
}

const isSkipped = (options: ReadonlySet<string>, current: number, next: number): boolean =>
  options.has('NX') || (options.has('GT') && next <= current) || (options.has('LT') && next >= current);

function without(before: Entry | undefined, members: readonly string[]): Outcome {
  const scores = scoresOf(before).without(members);
  const removed = scoresOf(before).size - scores.size;
  return [removed, removed === 0 ? before : withScores(before, scores)];
}

const membersIn = (found: readonly Scored[]): readonly string[] => found.map(([member]) => member);

function removeWhere(choose: Choose): Apply {
  return (before, { args: [min, max] }) => {
    const scores = scoresOf(before);
    return without(before, membersIn(scores.slice(...choose(scores, min, max))));
  };
}

function countWhere(choose: Choose) {
  return (before: Entry | undefined, { args: [min, max] }: Call): Reply => {
    const [from, to] = choose(scoresOf(before), min, max);
    return to - from;
  };
}

type Side = 'MIN' | 'MAX';

function pop(side: Side): Apply {
  return (before, { args: [count] }) => {
    const many = count === undefined ? 1 : numberIn(count);
    if (many < 0) throw new CommandError('ERR value is out of range, must be positive');
    const [found, after] = taken(before, side, many);
    return [count === undefined ? found.flat() : new Rows(found), after];
  };
}

function multiPop(before: Entry | undefined, call: Call): Outcome {
  const [key = '', side = '', ...options] = call.args;
  const word = side.toUpperCase();
  if (word !== 'MIN' && word !== 'MAX') throw new CommandError(SYNTAX);
  const [found, after] = taken(before, word, countIn(options));
  return [found.length === 0 ? NULL_ARRAY : [key, found], after];
}

function popNamed(side: Side): Apply {
  return (before, call) => {
    const [found, after] = taken(before, side, 1);
    return [found.length === 0 ? NULL_ARRAY : [...call.args, ...found.flat()], after];
  };
}

/** Up to `count` entries, beginning with the one at this side. */
export const fromSide = (scores: SortedSet, side: Side, count: number): readonly Scored[] =>
  side === 'MIN' ? scores.slice(0, count) : scores.slice(scores.size - count).reverse();

function taken(before: Entry | undefined, side: Side, count: number) {
  const found = fromSide(scoresOf(before), side, count);
  return [withDoubles(found).all, without(before, membersIn(found))[1]] as const;
}

function rank(from: Side) {
  return (before: Entry | undefined, { args: [member = '', option] }: Call): Reply => {
    if (option !== undefined && option.toUpperCase() !== 'WITHSCORE') throw new CommandError(SYNTAX);
    const scores = scoresOf(before);
    const score = scores.get(member);
    if (score === undefined) return option === undefined ? null : NULL_ARRAY;
    const ascending = scores.rankOf(score, member);
    const index = from === 'MAX' ? scores.size - 1 - ascending : ascending;
    return option === undefined ? index : [index, new Double(score)];
  };
}

/** Older commands of Redis, whose names imply options of `ZRANGE`. */
function rangeAs(...words: readonly string[]) {
  return (before: Entry | undefined, { args }: Call): Reply => range(before, args, words);
}

function range(before: Entry | undefined, args: readonly string[], given: readonly string[] = []): Reply {
  const scores = scoresOf(before);
  const { count, part, hasScores } = inRange(scores, args, given);
  return rangeReply(scores.byMember, count, (from, to) => rankedReply(part(from, to), hasScores));
}
