/** Commands on lists. A list without items does not exist. */
import { NULL_ARRAY, OK, type Reply } from '../reply.ts';
import type { Entry } from '../value.ts';
import {
  ANY_NUMBER,
  type Apply,
  asType,
  type Call,
  CommandError,
  changed,
  countIn,
  draftOf,
  type KeyCommands,
  numberIn,
  Options,
  put,
  rangeOf,
  read,
  SYNTAX,
  write,
} from './command.ts';

const NOTHING: readonly string[] = [];

const itemsOf = (entry: Entry | undefined): readonly string[] => asType(entry, 'list')?.items ?? NOTHING;

const withItems = (before: Entry | undefined, items: readonly string[]): Entry | undefined =>
  items.length === 0 ? undefined : changed(before, { type: 'list', items });

export const LIST_COMMANDS: KeyCommands = {
  LPUSH: write(1, ANY_NUMBER, push(addFirst)),
  RPUSH: write(1, ANY_NUMBER, push(addLast)),
  LPUSHX: write(1, ANY_NUMBER, push(addFirst, true)),
  RPUSHX: write(1, ANY_NUMBER, push(addLast, true)),
  LPOP: write(0, 1, pop(takeFirst)),
  RPOP: write(0, 1, pop(takeLast)),
  /** Non-blocking, with the replies of the blocking commands. */
  BLPOP: write(1, 1, popNamed(takeFirst)),
  BRPOP: write(1, 1, popNamed(takeLast)),
  /** Only within one list. */
  LMOVE: write(2, 2, rotate),
  /** The first argument is the key, which the reply contains. */
  LMPOP: write(2, 4, multiPop),
  LLEN: read(0, 0, (before) => itemsOf(before).length),
  LRANGE: read(2, 2, (before, { args: [start, stop] }) => {
    const items = itemsOf(before);
    return items.slice(...rangeOf(items.length, numberIn(start), numberIn(stop)));
  }),
  LINDEX: read(1, 1, (before, { args: [position] }) => itemsOf(before).at(numberIn(position)) ?? null),
  LPOS: read(1, ANY_NUMBER, positionsOf),
  LSET: put(2, 2, (before, { args: [position, item = ''] }) => {
    if (before === undefined) throw new CommandError('ERR no such key');
    const items = itemsOf(before);
    const at = numberIn(position);
    const index = at < 0 ? items.length + at : at;
    if (index < 0 || index >= items.length) throw new CommandError('ERR index out of range');
    return [OK, withItems(before, items.with(index, item))];
  }),
  LTRIM: put(2, 2, (before, { args: [start, stop] }) => {
    const items = itemsOf(before);
    const rest = items.slice(...rangeOf(items.length, numberIn(start), numberIn(stop)));
    // As in Redis, it counts as a change for `WATCH` even if it removes nothing.
    return [OK, withItems(before, rest)];
  }),
  LREM: write(2, 2, remove),
  LINSERT: write(3, 3, insert),
};

/** JavaScript limits the number of arguments per call. */
const CHUNK_ITEMS = 10_000;

/** Prepends the items one by one, so the last one comes first. */
function addFirst(items: string[], added: readonly string[]): void {
  for (let at = 0; at < added.length; at += CHUNK_ITEMS) items.unshift(...added.slice(at, at + CHUNK_ITEMS).reverse());
}

function addLast(items: string[], added: readonly string[]): void {
  for (const item of added) items.push(item);
}

function push(add: typeof addLast, isOnlyIfThere = false): Apply {
  return (before, call) => {
    const current = itemsOf(before);
    if (isOnlyIfThere && before === undefined) return [0, before];
    const items = draftOf(current, call);
    add(items, call.args);
    return [items.length, withItems(before, items)];
  };
}

function takeFirst(items: string[], count: number): readonly string[] {
  return items.splice(0, count);
}

function takeLast(items: string[], count: number): readonly string[] {
  return items.splice(items.length - count).reverse();
}

function pop(take: typeof takeFirst): Apply {
  return (before, call) => {
    const [count] = call.args;
    const current = itemsOf(before);
    const most = count === undefined ? 1 : numberIn(count);
    if (most < 0) throw new CommandError('ERR value is out of range, must be positive');
    if (before === undefined) return [count === undefined ? null : NULL_ARRAY, before];
    if (most === 0) return [[], before];
    const items = draftOf(current, call);
    const taken = take(items, Math.min(most, items.length));
    return [count === undefined ? (taken[0] ?? null) : taken, withItems(before, items)];
  };
}

function popNamed(take: typeof takeFirst): Apply {
  return (before, call) => {
    const current = itemsOf(before);
    if (before === undefined) return [NULL_ARRAY, before];
    const items = draftOf(current, call);
    return [[...call.args, ...take(items, 1)], withItems(before, items)];
  };
}

function multiPop(before: Entry | undefined, call: Call): ReturnType<Apply> {
  const [key = '', side, ...options] = call.args;
  const take = isLeft(side) ? takeFirst : takeLast;
  const count = countIn(options);
  const current = itemsOf(before);
  if (before === undefined) return [NULL_ARRAY, before];
  const items = draftOf(current, call);
  const taken = take(items, Math.min(count, items.length));
  return [[key, taken], withItems(before, items)];
}

function isLeft(side = ''): boolean {
  const word = side.toUpperCase();
  if (word !== 'LEFT' && word !== 'RIGHT') throw new CommandError(SYNTAX);
  return word === 'LEFT';
}

function rotate(before: Entry | undefined, call: Call): ReturnType<Apply> {
  const [from, to] = call.args.map(isLeft);
  const current = itemsOf(before);
  if (before === undefined) return [null, before];
  if (from === to || current.length === 1) return [current.at(from ? 0 : -1) ?? null, before, true];
  const items = draftOf(current, call);
  const [item = ''] = from ? takeFirst(items, 1) : takeLast(items, 1);
  if (to) items.unshift(item);
  else items.push(item);
  return [item, withItems(before, items)];
}

/** Removes the first `count` equal items, the last ones if `count` is negative, or all if it is 0. */
function remove(before: Entry | undefined, { args: [count, item] }: Call): ReturnType<Apply> {
  const items = itemsOf(before);
  const many = numberIn(count);
  let left = many === 0 ? items.length : Math.abs(many);
  const isKept = (one: string): boolean => one !== item || left-- <= 0;
  const rest = many < 0 ? items.toReversed().filter(isKept).reverse() : items.filter(isKept);
  return [items.length - rest.length, rest.length === items.length ? before : withItems(before, rest)];
}

function insert(before: Entry | undefined, { args: [side = '', pivot = '', item = ''] }: Call): ReturnType<Apply> {
  const word = side.toUpperCase();
  if (word !== 'BEFORE' && word !== 'AFTER') throw new CommandError(SYNTAX);
  const items = itemsOf(before);
  if (before === undefined) return [0, before];
  const found = items.indexOf(pivot);
  if (found < 0) return [-1, before];
  return [items.length + 1, withItems(before, items.toSpliced(word === 'BEFORE' ? found : found + 1, 0, item))];
}

function positionsOf(before: Entry | undefined, { args: [item, ...options] }: Call): Reply {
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
  const items = itemsOf(before);
  const positions = Array.from(items.keys());
  if (rank < 0) positions.reverse();
  const searched = compared === 0 ? positions : positions.slice(0, compared);
  const found = searched.filter((position) => items[position] === item).slice(Math.abs(rank) - 1);
  return count === undefined ? (found[0] ?? null) : found.slice(0, count === 0 ? undefined : count);
}
