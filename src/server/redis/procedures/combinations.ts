/** Commands that compute a value from several keys. Each key is read separately, without a common snapshot. */

import { mapWithPages } from '../../../core/pages/page.ts';
import { Dictionary, SMALL_MEMBERS_MAX } from '../../../features/collections/types/dictionary.ts';
import { List } from '../../../features/collections/types/list.ts';
import { type Scored, SortedSet } from '../../../features/collections/types/sorted-set.ts';
import { type Entry, sizeOf, type Value } from '../../../features/collections/types/value.ts';
import { floatIn, numberIn, Options } from '../commands/arguments.ts';
import { asType } from '../commands/command.ts';
import { CommandError, SYNTAX } from '../commands/command-error.ts';
import { inRange } from '../commands/score-ranges.ts';
import { sort } from '../commands/sort.ts';
import { rankedReply, scoresOf as sortedSetOf } from '../commands/sorted-sets.ts';
import { withEntries } from '../keys/stored-reads.ts';
import { sameValue } from '../keys/watched-key.ts';
import { Members, type Reply } from '../protocol/reply.ts';
import type { Procedure, ProcedureOf } from './procedure.ts';

type Combine = (entries: readonly (Entry | undefined)[]) => Value | undefined;

export function storeRange([target = '', source = '', ...args]: readonly string[]): Procedure {
  return storing(target, [source], ([entry]) => {
    const { count, part, hasScores } = inRange(sortedSetOf(entry), args);
    if (hasScores) throw new CommandError(SYNTAX);
    return { type: 'zset', scores: SortedSet.of(part(0, count)) };
  });
}

export function storeBits([operation = '', target = '', ...sources]: readonly string[]): Procedure {
  const word = operation.toUpperCase();
  if (!Object.hasOwn(BIT_OPERATIONS, word)) throw new CommandError(SYNTAX);
  if (word === 'NOT' && sources.length > 1)
    throw new CommandError('ERR BITOP NOT must be called with a single source key.');
  return storing(target, sources, (entries) => ({ type: 'string', text: bitsOf(entries, word) }));
}

/** Reads only what it needs of large sets. Transactions and scripts run no procedures, and read each set in full. */
export function returnSet(operation: Operation): ProcedureOf {
  return (keys) =>
    keys.length < 2
      ? undefined
      : returning(keys, (entries) => new Members([...combined(operation, entries.map(setOf)).keys()]));
}

function returning(sources: readonly string[], replyOf: (entries: readonly (Entry | undefined)[]) => Reply): Procedure {
  return { reads: sources, writes: [], run: async (keys) => withEntries(await keys.readAll(sources), 0, replyOf) };
}

/**
 * Defines a command that replaces the destination with what it computes from the keys, and returns its size. A
 * destination that is also a source is written with compare-and-set: otherwise concurrent writes to it would be lost.
 */
function storing(target: string, sources: readonly string[], combine: Combine): Procedure {
  return {
    reads: sources,
    writes: [target],
    run: async (keys) => {
      const own = sources.indexOf(target);
      for (;;) {
        const found = await keys.readAll(sources);
        const value = await withEntries(found, 0, combine);
        const size = value === undefined ? 0 : sizeOf(value);
        const content = value === undefined || size === 0 ? undefined : keys.contents.of(value);
        const condition = own < 0 ? undefined : sameValue(found[own]?.dot);
        if ((await keys.write(target, content, condition)) !== undefined) return size;
      }
    },
  };
}

type Operation = 'UNION' | 'INTER' | 'DIFF';

/** A set or sorted set. Members of a plain set have a score of 1. */
interface Scores {
  readonly size: number;
  readonly bytes: number;
  get(member: string): number | undefined;
  all(): readonly Scored[];
}

interface Weighting {
  readonly weights: readonly number[];
  readonly aggregate: (one: number, other: number) => number;
}

const PLAIN: Weighting = { weights: [], aggregate: (one, other) => one + other };
/** What one command may read in full. It computes its result in one step. */
const READ_BYTES_MAX = 64 * 1024 * 1024;

function viewOf<V>(members: Dictionary<V>, scoreOf: (value: V) => number): Scores {
  return {
    size: members.size,
    bytes: members.bytes,
    get(member) {
      const value = members.get(member);
      return value === undefined ? undefined : scoreOf(value);
    },
    all: () => members.slice().map(([member, value]) => [member, scoreOf(value)]),
  };
}

function setOf(entry: Entry | undefined): Scores {
  return viewOf(asType(entry, 'set')?.members ?? Dictionary.EMPTY, () => 1);
}

function scoresOf(entry: Entry | undefined): Scores {
  return entry?.value.type === 'set' ? setOf(entry) : viewOf(sortedSetOf(entry).byMember, (score) => score);
}

/** Opposite infinities add up to 0, and infinity times 0 is 0. */
const orZero = (score: number): number => (Number.isNaN(score) ? 0 : score);

function checkReadBytes(bytes: number): void {
  if (bytes > READ_BYTES_MAX)
    throw new CommandError(`ERR the values of these keys have more than ${READ_BYTES_MAX} bytes in total`);
}

/** An intersection reads only its smallest set in full, and a difference its first. */
function combined(
  operation: Operation,
  all: readonly Scores[],
  { weights, aggregate }: Weighting = PLAIN,
): Map<string, number> {
  const weighted = (score: number, index: number): number => orZero(score * (weights[index] ?? 1));
  const result = new Map<string, number>();
  if (operation === 'UNION') {
    checkReadBytes(all.reduce((bytes, one) => bytes + one.bytes, 0));
    for (const [index, scores] of all.entries())
      for (const [member, score] of scores.all()) {
        const current = result.get(member);
        const own = weighted(score, index);
        result.set(member, current === undefined ? own : orZero(aggregate(current, own)));
      }
    return result;
  }
  const [first = setOf(undefined)] = all;
  const keepsOrder = operation === 'DIFF' || first.size <= SMALL_MEMBERS_MAX;
  const driver = keepsOrder ? first : all.reduce((least, one) => (one.size < least.size ? one : least));
  checkReadBytes(driver.bytes);
  mapWithPages(driver.all(), ([member, own]) => {
    const scores = all.map((one) => (one === driver ? own : one.get(member)));
    if (operation === 'DIFF') {
      if (scores.every((score, index) => index === 0 || score === undefined)) result.set(member, own);
    } else if (scores.every((score) => score !== undefined))
      result.set(
        member,
        scores.map(weighted).reduce((sum, score) => orZero(aggregate(sum, score))),
      );
  });
  return result;
}

export function storeSets(operation: Operation): ProcedureOf {
  return ([target = '', ...sources]) =>
    storing(target, sources, (entries) => ({
      type: 'set',
      members: Dictionary.ofNames(combined(operation, entries.map(setOf)).keys()),
    }));
}

export function storeScores(operation: Operation): ProcedureOf {
  return ([target = '', ...words], name) => {
    const { keys, options } = countedKeys(words, name);
    const { weighting } = weightingIn(options, keys.length, operation, 'stored');
    return storing(target, keys, (entries) => ({
      type: 'zset',
      scores: SortedSet.of(combined(operation, entries.map(scoresOf), weighting)),
    }));
  };
}

export function returnScores(operation: Operation): ProcedureOf {
  return (words, name) => {
    const { keys, options } = countedKeys(words, name);
    const { weighting, hasScores } = weightingIn(options, keys.length, operation, 'returned');
    return returning(keys, (entries) => {
      const scores = combined(operation, entries.map(scoresOf), weighting);
      return rankedReply(SortedSet.of(scores).slice(), hasScores);
    });
  };
}

export function countCommon(type: 'set' | 'zset'): ProcedureOf {
  const membersOf = type === 'set' ? setOf : scoresOf;
  return (words, name) => {
    const { keys, options } = countedKeys(words, name);
    const [word, text, ...more] = options;
    if (word !== undefined && (word.toUpperCase() !== 'LIMIT' || text === undefined || more.length > 0))
      throw new CommandError(SYNTAX);
    const problem = "ERR LIMIT can't be negative";
    const limit = numberIn(text ?? '0', problem);
    if (limit < 0) throw new CommandError(problem);
    return returning(keys, (entries) =>
      Math.min(combined('INTER', entries.map(membersOf)).size, limit || Number.POSITIVE_INFINITY),
    );
  };
}

/** `COUNT KEY... OPTION...` */
function countedKeys([count, ...words]: readonly string[], name: string) {
  const number = numberIn(count);
  if (number < 1) throw new CommandError(`ERR at least 1 input key is needed for '${name.toLowerCase()}' command`);
  if (number > words.length) throw new CommandError(SYNTAX);
  return { keys: words.slice(0, number), options: words.slice(number) };
}

const AGGREGATES: ReadonlyMap<string, Weighting['aggregate']> = new Map([
  ['SUM', PLAIN.aggregate],
  ['MIN', Math.min],
  ['MAX', Math.max],
]);

function weightingIn(words: readonly string[], keys: number, operation: Operation, result: 'stored' | 'returned') {
  const options = new Options(words);
  let [{ weights, aggregate }, hasScores] = [PLAIN, false];
  for (let option = options.next(); option !== undefined; option = options.next()) {
    if (option === 'WITHSCORES' && result === 'returned') hasScores = true;
    else if (option === 'WEIGHTS' && operation !== 'DIFF')
      weights = Array.from({ length: keys }, () => floatIn(options.value(), 'ERR weight value is not a float'));
    else if (option === 'AGGREGATE' && operation !== 'DIFF') {
      const named = AGGREGATES.get(options.value().toUpperCase());
      if (named === undefined) throw new CommandError(SYNTAX);
      aggregate = named;
    } else throw new CommandError(SYNTAX);
  }
  return { weighting: { weights, aggregate }, hasScores };
}

export function storeSorted([source, ...args]: readonly string[]): Procedure | undefined {
  const at = args.findIndex(
    (word, index) => word.toUpperCase() === 'STORE' && !/^(?:BY|GET)$/i.test(args[index - 1] ?? ''),
  );
  const target = args[at + 1];
  if (source === undefined || at < 0) return undefined;
  if (target === undefined) throw new CommandError(SYNTAX);
  const options = args.toSpliced(at, 2);
  return storing(target, [source], ([entry]) => ({
    type: 'list',
    items: List.of(sort(entry, options).map((item) => item ?? '')),
  }));
}

const BIT_OPERATIONS: Readonly<Record<string, (one: number, other: number) => number>> = {
  AND: (one, other) => one & other,
  OR: (one, other) => one | other,
  XOR: (one, other) => one ^ other,
  NOT: (one) => one,
};

/** Shorter strings are padded with zeros. */
function bitsOf(entries: readonly (Entry | undefined)[], word: string): string {
  const texts = entries.map((entry) => Buffer.from(asType(entry, 'string')?.text ?? '', 'latin1'));
  const result = Buffer.alloc(Math.max(...texts.map((text) => text.length)));
  texts[0]?.copy(result);
  if (word === 'NOT') return Buffer.from(result.map((byte) => ~byte)).toString('latin1');
  for (const text of texts.slice(1))
    for (let at = 0; at < result.length; at++) result[at] = BIT_OPERATIONS[word]?.(result[at] ?? 0, text[at] ?? 0) ?? 0;
  return result.toString('latin1');
}
