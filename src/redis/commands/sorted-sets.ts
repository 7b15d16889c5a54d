/** Commands on sorted sets, whose members are ordered by score, then by their bytes. */
import { Double, formatDouble, NULL_ARRAY, type Reply, Rows } from '../reply.ts';
import type { Entry } from '../value.ts';
import { sample, scanReply } from './collections.ts';
import {
  ANY_NUMBER,
  type Apply,
  asType,
  type Call,
  CommandError,
  changed,
  countIn,
  draftOf,
  floatIn,
  type KeyCommands,
  numberIn,
  Options,
  put,
  rangeOf,
  read,
  SYNTAX,
  storableFloatIn,
  write,
} from './command.ts';

type Scores = ReadonlyMap<string, number>;
type Ranked = readonly [member: string, score: number];
const NOTHING: Scores = new Map();

const scoresOf = (entry: Entry | undefined): Scores => asType(entry, 'zset')?.scores ?? NOTHING;

const isBefore = ([a, x]: Ranked, [b, y]: Ranked): boolean => (x === y ? a < b : x < y);

const RANKED = new WeakMap<Scores, readonly Ranked[]>();

function withScores(before: Entry | undefined, scores: Scores): Entry | undefined {
  RANKED.delete(scores);
  return scores.size === 0 ? undefined : changed(before, { type: 'zset', scores });
}

export function ranked(entry: Entry | undefined): readonly Ranked[] {
  const scores = scoresOf(entry);
  let all = RANKED.get(scores);
  if (all === undefined) {
    all = [...scores].sort((one, other) => (isBefore(one, other) ? -1 : 1));
    RANKED.set(scores, all);
  }
  return all;
}

export const SORTED_SET_COMMANDS: KeyCommands = {
  ZADD: put(2, ANY_NUMBER, add),
  ZINCRBY: write(2, 2, (before, call) => {
    const [by, member = ''] = call.args;
    const score = sumOf(scoresOf(before).get(member) ?? 0, storableFloatIn(by));
    if (score === scoresOf(before).get(member)) return [new Double(score), before];
    return [new Double(score), withScores(before, draftOf(scoresOf(before), call).set(member, score))];
  }),
  ZREM: put(1, ANY_NUMBER, (before, call) => without(before, call, call.args)),
  ZREMRANGEBYRANK: write(2, 2, removeWhere(byRank)),
  ZREMRANGEBYSCORE: put(2, 2, removeWhere(byScore)),
  ZREMRANGEBYLEX: put(2, 2, removeWhere(byLex)),
  ZPOPMIN: write(
    0,
    1,
    pop((all) => all),
  ),
  ZPOPMAX: write(
    0,
    1,
    pop((all) => all.toReversed()),
  ),
  /** Non-blocking, with the replies of the blocking commands. */
  BZPOPMIN: write(1, 1, popNamed('MIN')),
  BZPOPMAX: write(1, 1, popNamed('MAX')),
  /** The first argument is the key, which the reply contains. */
  ZMPOP: write(2, 4, multiPop),
  ZSCORE: read(1, 1, (before, { args: [member = ''] }) => scoreOf(before, member)),
  ZMSCORE: read(1, ANY_NUMBER, (before, { args }) => args.map((member) => scoreOf(before, member))),
  ZCARD: read(0, 0, (before) => scoresOf(before).size),
  ZCOUNT: read(2, 2, (before, { args: [min, max] }) => byScore(ranked(before), min, max).length),
  ZLEXCOUNT: read(2, 2, (before, { args: [min, max] }) => byLex(ranked(before), min, max).length),
  ZRANK: read(1, 2, rank(false)),
  ZREVRANK: read(1, 2, rank(true)),
  ZRANGE: read(2, ANY_NUMBER, (before, { args }) => range(before, args)),
  ZREVRANGE: read(2, ANY_NUMBER, rangeAs('REV')),
  ZRANGEBYSCORE: read(2, ANY_NUMBER, rangeAs('BYSCORE')),
  ZREVRANGEBYSCORE: read(2, ANY_NUMBER, rangeAs('BYSCORE', 'REV')),
  ZRANGEBYLEX: read(2, ANY_NUMBER, rangeAs('BYLEX')),
  ZREVRANGEBYLEX: read(2, ANY_NUMBER, rangeAs('BYLEX', 'REV')),
  ZRANDMEMBER: read(0, 2, (before, { args: [count, option], seed }) => {
    if (option !== undefined && option.toUpperCase() !== 'WITHSCORES') throw new CommandError(SYNTAX);
    const found = sample(ranked(before), count, seed);
    return count === undefined ? (found[0]?.[0] ?? null) : rankedReply(found, option !== undefined);
  }),
  ZSCAN: read(1, ANY_NUMBER, (before, call) =>
    // Clients expect these scores as strings, in both protocol versions.
    scanReply(scoresOf(before), call, (member, score) => [member, formatDouble(score)]),
  ),
};

function scoreOf(entry: Entry | undefined, member: string): Reply {
  const score = scoresOf(entry).get(member);
  return score === undefined ? null : new Double(score);
}

export const rankedReply = (found: readonly Ranked[], hasScores: boolean): Reply =>
  hasScores ? withDoubles(found) : found.map(([member]) => member);

const withDoubles = (found: readonly Ranked[]): Rows =>
  new Rows(found.map(([member, score]) => [member, new Double(score)]));

function sumOf(score: number, by: number): number {
  const sum = score + by;
  if (Number.isNaN(sum)) throw new CommandError('ERR resulting score is not a number (NaN)');
  return sum;
}

const ADD_OPTIONS = ['NX', 'XX', 'GT', 'LT', 'CH', 'INCR'];

function add(before: Entry | undefined, call: Call): ReturnType<Apply> {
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
  const scores = draftOf(scoresOf(before), call);
  let [added, updated]: [number, number] = [0, 0];
  let sum: number | undefined;
  for (const [score, member] of given) {
    const current = scores.get(member);
    const next = isSum ? sumOf(current ?? 0, score) : score;
    if (current === undefined ? options.has('XX') : isSkipped(options, current, next)) continue;
    sum = next;
    if (current === undefined) added++;
    else if (current !== next) updated++;
    scores.set(member, next);
  }
  const after = added + updated === 0 ? before : withScores(before, scores);
  if (isSum) return [sum === undefined ? null : new Double(sum), after];
  return [options.has('CH') ? added + updated : added, after];
}

const isSkipped = (options: ReadonlySet<string>, current: number, next: number): boolean =>
  options.has('NX') || (options.has('GT') && next <= current) || (options.has('LT') && next >= current);

function without(before: Entry | undefined, call: Call, members: readonly string[]): ReturnType<Apply> {
  const scores = draftOf(scoresOf(before), call);
  const removed = members.filter((member) => scores.delete(member)).length;
  return [removed, removed === 0 ? before : withScores(before, scores)];
}

type Choose = (all: readonly Ranked[], from: string | undefined, to: string | undefined) => readonly Ranked[];

function removeWhere(choose: Choose): Apply {
  return (before, call) => {
    const [from, to] = call.args;
    const found = choose(ranked(before), from, to);
    return without(
      before,
      call,
      found.map(([member]) => member),
    );
  };
}

function pop(order: (all: readonly Ranked[]) => readonly Ranked[]): Apply {
  return (before, call) => {
    const [count] = call.args;
    const many = count === undefined ? 1 : numberIn(count);
    if (many < 0) throw new CommandError('ERR value is out of range, must be positive');
    const found = order(ranked(before)).slice(0, many);
    const [, after] = without(
      before,
      call,
      found.map(([member]) => member),
    );
    return [count === undefined ? withDoubles(found).all.flat() : withDoubles(found), after];
  };
}

function multiPop(before: Entry | undefined, call: Call): ReturnType<Apply> {
  const [key = '', side = '', ...options] = call.args;
  const word = side.toUpperCase();
  if (word !== 'MIN' && word !== 'MAX') throw new CommandError(SYNTAX);
  const [found, after] = taken(before, call, word, countIn(options));
  return [found.length === 0 ? NULL_ARRAY : [key, found], after];
}

function popNamed(side: 'MIN' | 'MAX'): Apply {
  return (before, call) => {
    const [found, after] = taken(before, call, side, 1);
    return [found.length === 0 ? NULL_ARRAY : [...call.args, ...found.flat()], after];
  };
}

function taken(before: Entry | undefined, call: Call, side: 'MIN' | 'MAX', count: number) {
  const all = side === 'MIN' ? ranked(before) : ranked(before).toReversed();
  const found = all.slice(0, count);
  if (found.length === 0) return [[], before] as const;
  const [, after] = without(
    before,
    call,
    found.map(([member]) => member),
  );
  return [found.map(([member, score]): readonly Reply[] => [member, new Double(score)]), after] as const;
}

/** Counts the members before this one, which is ten times as fast as sorting them. */
function rank(isReversed: boolean) {
  return (before: Entry | undefined, { args: [member = '', option] }: Call): Reply => {
    if (option !== undefined && option.toUpperCase() !== 'WITHSCORE') throw new CommandError(SYNTAX);
    const scores = scoresOf(before);
    const score = scores.get(member);
    if (score === undefined) return option === undefined ? null : NULL_ARRAY;
    let index = 0;
    for (const one of scores) if (isBefore(one, [member, score])) index++;
    if (isReversed) index = scores.size - 1 - index;
    return option === undefined ? index : [index, new Double(score)];
  };
}

/** Older commands of Redis, whose names imply options of `ZRANGE`. */
function rangeAs(...words: readonly string[]) {
  return (before: Entry | undefined, { args }: Call): Reply => range(before, args, words);
}

function range(before: Entry | undefined, args: readonly string[], given: readonly string[] = []): Reply {
  const { found, hasScores } = inRange(before, args, given);
  return rankedReply(found, hasScores);
}

export function inRange(
  before: Entry | undefined,
  [from, to, ...rest]: readonly string[],
  given: readonly string[] = [],
): { readonly found: readonly Ranked[]; readonly hasScores: boolean } {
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
  let found: readonly Ranked[];
  if (choose === byRank) found = byRank(isReversed ? ranked(before).toReversed() : ranked(before), from, to);
  else found = isReversed ? choose(ranked(before), to, from).toReversed() : choose(ranked(before), from, to);
  if (limit !== undefined) {
    const [offset, count] = limit;
    found = offset < 0 ? [] : found.slice(offset, count < 0 ? undefined : offset + count);
  }
  return { found, hasScores: words.has('WITHSCORES') };
}

function byRank(all: readonly Ranked[], start: string | undefined, stop: string | undefined): readonly Ranked[] {
  return all.slice(...rangeOf(all.length, numberIn(start), numberIn(stop)));
}

function byScore(all: readonly Ranked[], min: string | undefined, max: string | undefined): readonly Ranked[] {
  const [least, isAbove] = boundIn(min);
  const [most, isBelow] = boundIn(max);
  return all.filter(
    ([, score]) => (isAbove ? score > least : score >= least) && (isBelow ? score < most : score <= most),
  );
}

/** Parses a score bound. `(1.5` excludes the bound itself. */
function boundIn(text = ''): readonly [score: number, isExclusive: boolean] {
  const isExclusive = text.startsWith('(');
  return [floatIn(isExclusive ? text.slice(1) : text, 'ERR min or max is not a float'), isExclusive];
}

/** `[a` includes the bound, `(a` excludes it, and `-` and `+` are the ends of the set. */
function byLex(all: readonly Ranked[], min = '', max = ''): readonly Ranked[] {
  for (const bound of [min, max])
    if (!/^(?:[-+]$|[[(])/.test(bound)) throw new CommandError('ERR min or max not valid string range item');
  const isFrom = (member: string): boolean =>
    min === '-' || (min !== '+' && (min.startsWith('[') ? member >= min.slice(1) : member > min.slice(1)));
  const isTo = (member: string): boolean =>
    max === '+' || (max !== '-' && (max.startsWith('[') ? member <= max.slice(1) : member < max.slice(1)));
  return all.filter(([member]) => isFrom(member) && isTo(member));
}
