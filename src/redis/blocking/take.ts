/** Takes previously seen items for blocked clients, with one conditional update at the key's coordinator. */
import { createHash } from 'node:crypto';
import { ANY_NUMBER, type Call, CommandError, type KeyCommand, type Outcome } from '../commands/command.ts';
import { ranked } from '../commands/sorted-sets.ts';
import { COMMANDS_ON_KEYS } from '../commands/table.ts';
import { Double, Failure, formatDouble, type Reply } from '../reply.ts';
import type { Entry } from '../value.ts';

/** A command and its arguments, as in the command table. */
export interface Taking {
  readonly name: string;
  readonly args: readonly string[];
}

/** The end of a list or a sorted set. */
export type End = 'LEFT' | 'RIGHT' | 'MIN' | 'MAX';

/** An item of a list, or a member of a sorted set. */
export interface Item {
  readonly text: string;
  readonly score?: number;
}

type Moment = Omit<Call, 'args'>;

/** Applies the command. An error becomes the reply, and changes nothing. */
export function attempt({ name, args }: Taking, before: Entry | undefined, moment: Moment): Outcome {
  try {
    return COMMANDS_ON_KEYS.get(name)?.apply(before, { ...moment, args }) ?? [new Failure(`ERR no ${name}`), before];
  } catch (error) {
    if (error instanceof CommandError) return [error.reply, before];
    throw error;
  }
}

/** Returns the end from which the command removes items. Undefined if it only moves them. */
export function endOf({ name, args }: Taking): End | undefined {
  switch (name) {
    case 'BLPOP':
      return 'LEFT';
    case 'BRPOP':
      return 'RIGHT';
    case 'BZPOPMIN':
      return 'MIN';
    case 'BZPOPMAX':
      return 'MAX';
    case 'LMOVE':
      return undefined;
    default:
      return args[1]?.toUpperCase() as End;
  }
}

const isOfList = (end: End): boolean => end === 'LEFT' || end === 'RIGHT';

/** Returns up to `most` items, starting from this end. Empty if the key holds another type. */
export function itemsFrom(entry: Entry | undefined, end: End, most: number): readonly Item[] {
  const { value } = entry ?? {};
  const isFirst = end === 'LEFT' || end === 'MIN';
  const partOf = <T>(all: readonly T[]): readonly T[] => (isFirst ? all.slice(0, most) : all.slice(-most).reverse());
  if (value?.type === 'list' && isOfList(end)) return partOf(value.items).map((text) => ({ text }));
  if (value?.type !== 'zset' || isOfList(end)) return [];
  return partOf(ranked(entry)).map(([text, score]) => ({ text, score }));
}

/** Returns the entry without its first `count` items from this end. */
export const without = (entry: Entry | undefined, end: End, count: number, moment: Moment): Entry | undefined =>
  attempt({ name: isOfList(end) ? 'LMPOP' : 'ZMPOP', args: ['', end, 'COUNT', String(count)] }, entry, moment)[1];

export function replyWith({ name, args: [key = ''] }: Taking, items: readonly Item[]): Reply {
  const parts = items.map(({ text, score }) => (score === undefined ? text : [text, new Double(score)]));
  return name === 'LMPOP' || name === 'ZMPOP' ? [key, parts] : [key, ...parts.flat()];
}

/** Returns the command that restores items whose client has disconnected. A member that was added again keeps its score. */
export function putBack(end: End, items: readonly Item[]): Taking {
  if (isOfList(end)) return { name: end === 'LEFT' ? 'LPUSH' : 'RPUSH', args: items.map(({ text }) => text).reverse() };
  return { name: 'ZADD', args: ['NX', ...items.flatMap(({ text, score = 0 }) => [formatDouble(score), text])] };
}

/** The protocol version from which coordinators support {@link UNTAKE}. */
export const FIRST_WITH_UNTAKE = 17;

/** `COMMAND ARGUMENT...` applies the result of {@link putBack}. The size limit of values does not apply to it. */
export const UNTAKE: KeyCommand = {
  least: 2,
  most: ANY_NUMBER,
  isWrite: true,
  isRepeatable: false,
  apply: (before, { args: [name = '', ...args], ...call }) => attempt({ name, args }, before, call),
};

/** Maximum number of items that one {@link TAKE} names, and takes. */
export const ITEMS_MAX = 2 ** 15 - 1;

/** Decodes the reply of {@link TAKE}: the range of the seen items that it took, which is empty if `count` is 0. */
export const takenIn = (reply: number): readonly [start: number, count: number] => [reply >> 15, reply & ITEMS_MAX];

/**
 * `END COUNT MODE SEEN...` takes up to COUNT items if the first one present is among those seen, and the others follow in the same order. So nodes
 * that have seen the same items can each take some of them, in one round trip to the owners. In mode `any`, it takes a single seen item wherever it
 * is.
 *
 * The reply is a number that encodes which items were taken. A number is stored with the key and survives the loss of a coordinator, while a reply
 * with the items themselves would be lost.
 */
export const TAKE: KeyCommand = {
  least: 4,
  most: ANY_NUMBER,
  isWrite: true,
  isRepeatable: false,
  apply: (before, { args: [word, count, mode, ...seen], ...call }) => {
    const end = word as End;
    const moment = { ...call, drafts: {} };
    const there = itemsFrom(before, end, Number(count)).map(markOf);
    const start = there[0] === undefined ? -1 : seen.indexOf(there[0]);
    if (start < 0) return mode === 'any' ? takeAny(before, end, seen, moment) : [0, before];
    const differs = there.findIndex((mark, at) => mark !== seen[start + at]);
    const taken = differs < 0 ? there.length : differs;
    return [start * (ITEMS_MAX + 1) + taken, without(before, end, taken, moment)];
  },
};

function takeAny(before: Entry | undefined, end: End, seen: readonly string[], moment: Moment): Outcome {
  const there = new Map(itemsFrom(before, end, Number.POSITIVE_INFINITY).map((item) => [markOf(item), item.text]));
  const start = seen.findIndex((mark) => there.has(mark));
  if (start < 0) return [0, before];
  const text = there.get(seen[start] ?? '') ?? '';
  const taking = isOfList(end)
    ? { name: 'LREM', args: [end === 'LEFT' ? '1' : '-1', text] }
    : { name: 'ZREM', args: [text] };
  return [start * (ITEMS_MAX + 1) + 1, attempt(taking, before, moment)[1]];
}

const MARK_CHARS_MAX = 40;

/** Identifies an item by its text, or by a hash if that is long. A hash is longer than any text used here. */
export function markOf({ text, score }: Item): string {
  const whole = score === undefined ? text : `${formatDouble(score)} ${text}`;
  if (whole.length <= MARK_CHARS_MAX) return whole;
  return createHash('sha256').update(whole, 'latin1').digest('base64url');
}
