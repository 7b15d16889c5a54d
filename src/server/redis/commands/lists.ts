/** Commands on lists. A list without items does not exist. */

import { List, type ListEnd } from '../../../features/collections/types/list.ts';
import type { Entry } from '../../../features/collections/types/value.ts';
import { NULL_ARRAY, OK, type Reply } from '../protocol/reply.ts';
import { countIn, numberIn, Options, rangeOf } from './arguments.ts';
import { rangeReply } from './collections.ts';
import {
  ANY_NUMBER,
  type Apply,
  asType,
  type Call,
  COUNTS_AS_CHANGE,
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

const itemsOf = (entry: Entry | undefined): List => asType(entry, 'list')?.items ?? List.EMPTY;

const withItems = (before: Entry | undefined, items: List): Entry | undefined =>
  withCollection(before, { type: 'list', items });

export const LIST_COMMANDS: KeyCommands = {
  LPUSH: write(1, ANY_NUMBER, push('first')),
  RPUSH: write(1, ANY_NUMBER, push('last')),
  LPUSHX: write(1, ANY_NUMBER, push('first', 'skip')),
  RPUSHX: write(1, ANY_NUMBER, push('last', 'skip')),
  LPOP: write(0, 1, pop('first')),
  RPOP: write(0, 1, pop('last')),
  /** Non-blocking, with the replies of the blocking commands. */
  BLPOP: write(1, 1, popNamed('first')),
  BRPOP: write(1, 1, popNamed('last')),
  /** Only within one list. */
  LMOVE: write(2, 2, rotate),
  /** The first argument is the key, which the reply contains. */
  LMPOP: write(2, 4, multiPop),
  LLEN: read(0, 0, (before) => itemsOf(before).size),
  LRANGE: longRead(2, 2, (before, { args: [start, stop] }) => {
    const items = itemsOf(before);
    const [first, end] = rangeOf(items.size, numberIn(start), numberIn(stop));
    return rangeReply(items, end - first, (from, to) => items.slice(first + from, first + to));
  }),
  LINDEX: read(1, 1, (before, { args: [position] }) => {
    const items = itemsOf(before);
    const index = indexIn(items, position);
    return index === undefined ? null : (items.slice(index, index + 1)[0] ?? null);
  }),
  LPOS: read(1, ANY_NUMBER, positionsOf),
  LSET: put(2, 2, (before, { args: [position, item = ''] }) => {
    if (before === undefined) throw new CommandError('ERR no such key');
    const items = itemsOf(before);
    const index = indexIn(items, position);
    if (index === undefined) throw new CommandError('ERR index out of range');
    return [OK, withItems(before, items.withItem(index, item))];
  }),
  LTRIM: put(
    2,
    2,
    namingMembers((before, { args: [start, stop] }) => {
      const items = itemsOf(before);
      // As in Redis, it counts as a change for `WATCH` even if it removes nothing.
      return [OK, withItems(before, items.trimmed(...rangeOf(items.size, numberIn(start), numberIn(stop))))];
    }),
  ),
  LREM: write(2, 2, namingMembers(remove)),
  LINSERT: write(3, 3, insert),
};

/** Negative positions count from the end. Undefined outside the list. */
function indexIn({ size }: List, position: string | undefined): number | undefined {
  const at = numberIn(position);
  const index = at < 0 ? size + at : at;
  return index < 0 || index >= size ? undefined : index;
}

function push(end: ListEnd, ifMissing: 'create' | 'skip' = 'create'): Apply {
  return (before, { args }) => {
    const current = itemsOf(before);
    if (ifMissing === 'skip' && before === undefined) return [0, before];
    const items = current.pushed(end, args);
    return [items.size, withItems(before, items)];
  };
}

function take(before: Entry | undefined, end: ListEnd, most: number): readonly [readonly string[], Entry | undefined] {
  const items = itemsOf(before);
  const count = Math.min(most, items.size);
  return count === 0 ? [[], before] : [items.fromEnd(end, count), withItems(before, items.withoutEnd(end, count))];
}

function pop(end: ListEnd): Apply {
  return (before, { args: [count] }) => {
    asType(before, 'list');
    const most = count === undefined ? 1 : numberIn(count);
    if (most < 0) throw new CommandError('ERR value is out of range, must be positive');
    if (before === undefined) return [count === undefined ? null : NULL_ARRAY, before];
    const [taken, after] = take(before, end, most);
    return [count === undefined ? (taken[0] ?? null) : taken, after];
  };
}

function popNamed(end: ListEnd): Apply {
  return (before, { args }) => {
    const [taken, after] = take(before, end, 1);
    return [before === undefined ? NULL_ARRAY : [...args, ...taken], after];
  };
}

function multiPop(before: Entry | undefined, { args: [key = '', side, ...options] }: Call): Outcome {
  const [taken, after] = take(before, endIn(side), countIn(options));
  return [before === undefined ? NULL_ARRAY : [key, taken], after];
}

function endIn(side = ''): ListEnd {
  const word = side.toUpperCase();
  if (word !== 'LEFT' && word !== 'RIGHT') throw new CommandError(SYNTAX);
  return word === 'LEFT' ? 'first' : 'last';
}

function rotate(before: Entry | undefined, { args }: Call): Outcome {
  const [from, to] = [endIn(args[0]), endIn(args[1])];
  const items = itemsOf(before);
  const [item] = items.fromEnd(from, 1);
  if (item === undefined) return [null, before];
  if (from === to || items.size === 1) return [item, before, COUNTS_AS_CHANGE];
  return [item, withItems(before, items.withoutEnd(from, 1).pushed(to, [item]))];
}

/** Removes the first `count` equal items, the last ones if `count` is negative, or all if it is 0. */
function remove(before: Entry | undefined, { args: [count, item = ''] }: Call): Outcome {
  const items = itemsOf(before);
  const many = numberIn(count);
  const found = firstOf(items.positionsOf(item, many < 0 ? 'last' : 'first'), Math.abs(many) || ANY_NUMBER);
  return [found.length, found.length === 0 ? before : withItems(before, items.without(found))];
}

function insert(before: Entry | undefined, { args: [side = '', pivot = '', item = ''] }: Call): Outcome {
  const word = side.toUpperCase();
  if (word !== 'BEFORE' && word !== 'AFTER') throw new CommandError(SYNTAX);
  const items = itemsOf(before);
  if (before === undefined) return [0, before];
  const [found] = items.positionsOf(pivot, 'first');
  if (found === undefined) return [-1, before];
  return [items.size + 1, withItems(before, items.inserted(word === 'BEFORE' ? found : found + 1, item))];
}

function firstOf(positions: Iterable<number>, count: number): number[] {
  const found: number[] = [];
  for (const position of positions) if (found.push(position) >= count) break;
  return found;
}

function positionsOf(before: Entry | undefined, { args: [item = '', ...options] }: Call): Reply {
  const given = new Options(options);
  let [rank, count, compared]: [number, number | undefined, number] = [1, undefined, 0];
  for (let option = given.next(); option !== undefined; option = given.next()) {
    const number = numberIn(given.value());
    if (option === 'RANK') rank = number;
    else if (option === 'COUNT') count = number;
    else if (option === 'MAXLEN') compared = number;
    else throw new CommandError(SYNTAX);
  }
  if (rank === 0) throw new CommandError("ERR RANK can't be zero");
  if ((count ?? 0) < 0) throw new CommandError("ERR COUNT can't be negative");
  if (compared < 0) throw new CommandError("ERR MAXLEN can't be negative");
  const positions = itemsOf(before).positionsOf(item, rank < 0 ? 'last' : 'first', compared || undefined);
  const skipped = Math.abs(rank) - 1;
  const found = firstOf(positions, skipped + ((count ?? 1) || ANY_NUMBER)).slice(skipped);
  return count === undefined ? (found[0] ?? null) : found;
}
