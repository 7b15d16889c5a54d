/** Commands that compute a value from several keys. Each key is read separately, without a common snapshot. */
import type { SiblingView } from '../../coordinator/api.ts';
import { asType, CommandError, floatIn, numberIn, Options, SYNTAX, wrongArity } from '../commands/command.ts';
import { sort } from '../commands/sort.ts';
import { inRange, ranked, rankedReply } from '../commands/sorted-sets.ts';
import type { Reply } from '../reply.ts';
import { entryOf } from '../update.ts';
import { type Entry, NEVER, sizeOf, storedValue, type Value } from '../value.ts';
import { sameValue } from '../watched-key.ts';
import type { Procedure, ProcedureOf } from './procedure.ts';

type Combine = (entries: readonly (Entry | undefined)[]) => Value | undefined;

export const COMBINATIONS: Readonly<Record<string, ProcedureOf>> = {
  SINTERSTORE: storeSets('INTER'),
  SUNIONSTORE: storeSets('UNION'),
  SDIFFSTORE: storeSets('DIFF'),
  SINTERCARD: countCommon(setOf),
  ZINTERCARD: countCommon(scoresOf),
  ZINTER: returnScores('INTER'),
  ZUNION: returnScores('UNION'),
  ZDIFF: returnScores('DIFF'),
  ZINTERSTORE: storeScores('INTER'),
  ZUNIONSTORE: storeScores('UNION'),
  ZDIFFSTORE: storeScores('DIFF'),
  ZRANGESTORE: ([target, source, ...args], name) => {
    if (target === undefined || source === undefined || args.length < 2) throw wrongArity(name);
    return storing(target, [source], ([entry]) => {
      const { found, hasScores } = inRange(entry, args);
      if (hasScores) throw new CommandError(SYNTAX);
      return { type: 'zset', scores: new Map(found) };
    });
  },
  SORT: storeSorted,
  BITOP: ([operation = '', target, ...sources], name) => {
    if (target === undefined || sources.length === 0) throw wrongArity(name);
    const word = operation.toUpperCase();
    if (!Object.hasOwn(BIT_OPERATIONS, word)) throw new CommandError(SYNTAX);
    if (word === 'NOT' && sources.length > 1)
      throw new CommandError('ERR BITOP NOT must be called with a single source key.');
    return storing(target, sources, (entries) => ({ type: 'string', text: bitsOf(entries, word) }));
  },
};

function returning(sources: readonly string[], replyOf: (entries: readonly (Entry | undefined)[]) => Reply): Procedure {
  return { reads: sources, writes: [], run: async (keys) => replyOf((await keys.readAll(sources)).map(entryIn)) };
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
        const value = combine(found.map(entryIn));
        const size = value === undefined ? 0 : sizeOf(value);
        const content = value === undefined || size === 0 ? undefined : { ...storedValue(value), meta: [] };
        const condition = own < 0 ? undefined : sameValue(found[own]?.dot);
        if ((await keys.write(target, content, condition)) !== undefined) return size;
      }
    },
  };
}

const entryIn = (found: SiblingView | undefined): Entry | undefined => found && entryOf(found, 0);

type Operation = 'UNION' | 'INTER' | 'DIFF';
type Scores = ReadonlyMap<string, number>;

interface Weighting {
  readonly weights: readonly number[];
  readonly aggregate: (one: number, other: number) => number;
}

const PLAIN: Weighting = { weights: [], aggregate: (one, other) => one + other };
const NOTHING: Scores = new Map();

function setOf(entry: Entry | undefined): Scores {
  return new Map(Array.from(asType(entry, 'set')?.members ?? [], (member) => [member, 1]));
}

/** Members of a plain set have a score of 1. */
function scoresOf(entry: Entry | undefined): Scores {
  return entry?.value.type === 'set' ? setOf(entry) : (asType(entry, 'zset')?.scores ?? NOTHING);
}

/** Opposite infinities add up to 0, and infinity times 0 is 0. */
const orZero = (score: number): number => (Number.isNaN(score) ? 0 : score);

function combined(operation: Operation, all: readonly Scores[], { weights, aggregate }: Weighting = PLAIN): Scores {
  const [first = NOTHING, ...others] = all.map(
    (scores, index) =>
      new Map(Array.from(scores, ([member, score]) => [member, orZero(score * (weights[index] ?? 1))])),
  );
  if (operation === 'DIFF') return new Map([...first].filter(([member]) => !others.some((other) => other.has(member))));
  const result = new Map(first);
  if (operation === 'INTER')
    for (const member of first.keys()) if (!others.every((other) => other.has(member))) result.delete(member);
  for (const other of others)
    for (const [member, score] of other) {
      const current = result.get(member);
      if (current !== undefined) result.set(member, orZero(aggregate(current, score)));
      else if (operation === 'UNION') result.set(member, score);
    }
  return result;
}

function storeSets(operation: Operation): ProcedureOf {
  return ([target, ...sources], name) => {
    if (target === undefined || sources.length === 0) throw wrongArity(name);
    return storing(target, sources, (entries) => ({
      type: 'set',
      members: new Set(combined(operation, entries.map(setOf)).keys()),
    }));
  };
}

function storeScores(operation: Operation): ProcedureOf {
  return ([target, ...words], name) => {
    const { keys, options } = countedKeys(words, name);
    const { weighting } = weightingIn(options, keys.length, operation, false);
    if (target === undefined) throw wrongArity(name);
    return storing(target, keys, (entries) => ({
      type: 'zset',
      scores: combined(operation, entries.map(scoresOf), weighting),
    }));
  };
}

function returnScores(operation: Operation): ProcedureOf {
  return (words, name) => {
    const { keys, options } = countedKeys(words, name);
    const { weighting, hasScores } = weightingIn(options, keys.length, operation, true);
    return returning(keys, (entries) => {
      const scores = combined(operation, entries.map(scoresOf), weighting);
      return rankedReply(ranked({ value: { type: 'zset', scores }, expiresMs: NEVER }), hasScores);
    });
  };
}

function countCommon(membersOf: typeof setOf): ProcedureOf {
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
  if (count === undefined || words.length === 0) throw wrongArity(name);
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

function weightingIn(words: readonly string[], keys: number, operation: Operation, isReturned: boolean) {
  const options = new Options(words);
  let [{ weights, aggregate }, hasScores] = [PLAIN, false];
  for (let option = options.next(); option !== undefined; option = options.next()) {
    if (option === 'WITHSCORES' && isReturned) hasScores = true;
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

function storeSorted([source, ...args]: readonly string[]): Procedure | undefined {
  const at = args.findIndex(
    (word, index) => word.toUpperCase() === 'STORE' && !/^(?:BY|GET)$/i.test(args[index - 1] ?? ''),
  );
  const target = args[at + 1];
  if (source === undefined || at < 0) return undefined;
  if (target === undefined) throw new CommandError(SYNTAX);
  const options = args.toSpliced(at, 2);
  return storing(target, [source], ([entry]) => ({
    type: 'list',
    items: sort(entry, options).map((item) => item ?? ''),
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
