/** Takes previously seen items for blocked clients, with one conditional update at the key's coordinator. */

import { createHash } from 'node:crypto';
import { List } from '../../../features/collections/types/list.ts';
import { SortedSet } from '../../../features/collections/types/sorted-set.ts';
import type { Entry } from '../../../features/collections/types/value.ts';
import { ANY_NUMBER, type CallEnv, type Outcome, write } from '../commands/command.ts';
import { CommandError } from '../commands/command-error.ts';
import { COMMANDS_ON_KEYS } from '../commands/single-key.ts';
import { fromSide } from '../commands/sorted-sets.ts';
import { Double, Failure, formatDouble, type Reply } from '../protocol/reply.ts';

export interface PopCommand {
  readonly name: string;
  readonly args: readonly string[];
}

export type End = 'LEFT' | 'RIGHT' | 'MIN' | 'MAX';

export interface Item {
  readonly text: string;
  readonly score?: number;
}

/** Applies the command. An error becomes the reply, and changes nothing. */
export function attempt({ name, args }: PopCommand, before: Entry | undefined, env: CallEnv): Outcome {
  try {
    return COMMANDS_ON_KEYS.get(name)?.apply(before, { ...env, args }) ?? [new Failure(`ERR no ${name}`), before];
  } catch (error) {
    if (error instanceof CommandError) return [error.reply, before];
    throw error;
  }
}

/** Returns the end from which the command removes items. Undefined if it only moves them. */
export const endOf = ({ name, args }: PopCommand): End | undefined =>
  isMultiPop(name) ? (args[1]?.toUpperCase() as End) : ENDS[name];

const ENDS: Readonly<Record<string, End>> = { BLPOP: 'LEFT', BRPOP: 'RIGHT', BZPOPMIN: 'MIN', BZPOPMAX: 'MAX' };
/** Their arguments are `KEY END [COUNT n]`. */
const isMultiPop = (name: string): boolean => name === 'LMPOP' || name === 'ZMPOP';
const isOfList = (end: End): boolean => end === 'LEFT' || end === 'RIGHT';

/** Returns up to `most` items, starting from this end. Empty if the key holds another type. */
export function itemsFrom(entry: Entry | undefined, end: End, most: number): readonly Item[] {
  const { value } = entry ?? {};
  if (end === 'LEFT' || end === 'RIGHT')
    return value?.type === 'list'
      ? value.items.fromEnd(end === 'LEFT' ? 'first' : 'last', most).map((text) => ({ text }))
      : [];
  return value?.type === 'zset' ? fromSide(value.scores, end, most).map(([text, score]) => ({ text, score })) : [];
}

/** The most items that the command takes. */
export const countOf = ({ name, args }: PopCommand): number => (isMultiPop(name) && Number(args[3])) || 1;

/** A small entry of the same type, on which pops of up to `count` items have the same replies. Errors: MissingPages. */
export function endsOf({ value, expiresMs }: Entry, count: number): Entry {
  const ends = <T>(all: { readonly size: number; slice(from: number, to: number): T[] }): T[] =>
    all.slice(0, count).concat(all.slice(Math.max(count, all.size - count), all.size));
  if (value.type === 'list') return { value: { type: 'list', items: List.of(ends(value.items)) }, expiresMs };
  if (value.type === 'zset') return { value: { type: 'zset', scores: SortedSet.of(ends(value.scores)) }, expiresMs };
  return { value, expiresMs };
}

export const without = (entry: Entry | undefined, end: End, count: number, env: CallEnv): Entry | undefined =>
  attempt({ name: isOfList(end) ? 'LMPOP' : 'ZMPOP', args: ['', end, 'COUNT', String(count)] }, entry, env)[1];

export function replyWith({ name, args: [key = ''] }: PopCommand, items: readonly Item[]): Reply {
  const parts = items.map(({ text, score }) => (score === undefined ? text : [text, new Double(score)]));
  return isMultiPop(name) ? [key, parts] : [key, ...parts.flat()];
}

/** The command that restores the items of a disconnected client. A member that was added again keeps its score. */
export function putBack(end: End, items: readonly Item[]): PopCommand {
  if (isOfList(end)) return { name: end === 'LEFT' ? 'LPUSH' : 'RPUSH', args: items.map(({ text }) => text).reverse() };
  return { name: 'ZADD', args: ['NX', ...items.flatMap(({ text, score = 0 }) => [formatDouble(score), text])] };
}

/** `COMMAND ARGUMENT...` applies the result of {@link putBack}. The size limit of values does not apply to it. */
export const UNTAKE = write(2, ANY_NUMBER, (before, { args: [name = '', ...args], ...call }) =>
  attempt({ name, args }, before, call),
);

/** Maximum number of items that one {@link TAKE} names, and takes. */
export const ITEMS_MAX = 2 ** 15 - 1;

/** Decodes the reply of {@link TAKE}: the range of the seen items that it took, which is empty if `count` is 0. */
export const takenIn = (reply: number): readonly [start: number, count: number] => [reply >> 15, reply & ITEMS_MAX];

/**
 * `END COUNT MODE SEEN...` takes up to COUNT items if the first one is among those seen, and the others follow in the
 * same order. So nodes that have seen the same items can each take some, in one round trip to the owners. In mode
 * `any`, it takes a single seen item wherever it is. The reply encodes which items were taken as a number, which
 * fits in the update's receipt.
 */
export const TAKE = write(4, ANY_NUMBER, (before, { args: [word, count, mode, ...seen], ...env }) => {
  const end = word as End;
  const there = itemsFrom(before, end, Number(count)).map(fingerprintOf);
  const start = there[0] === undefined ? -1 : seen.indexOf(there[0]);
  if (start < 0) return mode === 'any' ? takeAny(before, end, seen, env) : [0, before];
  const differs = there.findIndex((fingerprint, at) => fingerprint !== seen[start + at]);
  const taken = differs < 0 ? there.length : differs;
  return [start * (ITEMS_MAX + 1) + taken, without(before, end, taken, env)];
});

/** How far from its end {@link TAKE} looks for a seen item. */
const SEARCHED_MAX = 4096;

function takeAny(before: Entry | undefined, end: End, seen: readonly string[], env: CallEnv): Outcome {
  const there = new Map(itemsFrom(before, end, SEARCHED_MAX).map((item) => [fingerprintOf(item), item.text]));
  const start = seen.findIndex((fingerprint) => there.has(fingerprint));
  if (start < 0) return [0, before];
  const text = there.get(seen[start] ?? '') ?? '';
  const pop = isOfList(end)
    ? { name: 'LREM', args: [end === 'LEFT' ? '1' : '-1', text] }
    : { name: 'ZREM', args: [text] };
  return [start * (ITEMS_MAX + 1) + 1, attempt(pop, before, env)[1]];
}

const FINGERPRINT_CHARS_MAX = 40;

/** Identifies an item by its text, or by a hash if that is long. A hash is longer than any text used here. */
export function fingerprintOf({ text, score }: Item): string {
  const whole = score === undefined ? text : `${formatDouble(score)} ${text}`;
  if (whole.length <= FINGERPRINT_CHARS_MAX) return whole;
  return createHash('sha256').update(whole, 'latin1').digest('base64url');
}
