/**
 * A single-key command is a pure function of the key's entry: it returns a reply and the next entry. The key's
 * coordinator applies it, and proposes the result in a Paxos round.
 */

import type { Removal } from '../../../core/key-change.ts';
import {
  type Collection,
  contentBytesOfValue,
  type Entry,
  sizeOf,
  type Value,
  type ValueType,
} from '../../../features/collections/types/value.ts';
import type { Service } from '../../serving/service.ts';
import type { Reply } from '../protocol/reply.ts';
import { tooLarge } from '../protocol/size-errors.ts';
import { CommandError, WRONG_TYPE } from './command-error.ts';

export interface Call {
  /** Byte strings, without the command's name and key. */
  readonly args: readonly string[];
  /** In ms since 1970. */
  readonly nowMs: number;
  /** A random number in [0, 1), drawn for this call. */
  readonly seed: number;
  /** Maximum size of a value. Only writes at an offset must check it: all others grow by what they are given. */
  readonly bytesMax: number;
  /** The expiry of new values whose command names none. Undefined for reads. */
  readonly defaultExpiresMs?: number | undefined;
}

export type CallEnv = Omit<Call, 'args'>;

/** For commands that run on the client's node. */
export function envOf({ api, options }: Service, seed = options.random.next()): CallEnv {
  return { nowMs: api.nowMs(), seed, bytesMax: options.limits.valueBytes };
}

/** Its multiples, modulo 1, are spread evenly. */
const GOLDEN_RATIO = 0.618_033_988_749_895;

/** Derives a random number for each of several calls from one that was drawn for all. */
export const seedAt = (seed: number, index: number): number => (seed + index * GOLDEN_RATIO) % 1;

/**
 * The reply and the next entry. If that is the same object as before, nothing is written, unless `isChanged` says that
 * `WATCH` must notice the command: the key had another entry in between. A `removal` counts even if it has found
 * nothing. Errors: {@link CommandError}, MissingPages.
 */
export type Outcome = readonly [
  reply: Reply,
  after: Entry | undefined,
  isChanged?: boolean | undefined,
  removal?: Removal | undefined,
];
export const COUNTS_AS_CHANGE = true;

export type Apply = (before: Entry | undefined, call: Call) => Outcome;

export interface KeyCommand {
  /** Minimum number of arguments, without the command's name and key. */
  readonly minArgs: number;
  readonly maxArgs: number;
  readonly isWrite: boolean;
  /** Only such commands may form a transaction on several keys, which can fail halfway and must then be retried. */
  readonly isIdempotent: boolean;
  /** A read that may return a whole collection, as a `LongReply`. */
  readonly hasLongReply: boolean;
  readonly apply: Apply;
}

/** A call of a single-key command. Its name and arguments are sent to the coordinator of the key. */
export interface Step {
  readonly name: string;
  readonly command: KeyCommand;
  readonly args: readonly string[];
}

export type KeyCommands = Readonly<Record<string, KeyCommand>>;

export const ANY_NUMBER = Number.POSITIVE_INFINITY;

type Read = (before: Entry | undefined, call: Call) => Reply;

export function read(minArgs: number, maxArgs: number, replyOf: Read): KeyCommand {
  return { ...put(minArgs, maxArgs, (before, call) => [replyOf(before, call), before]), isWrite: false };
}

export function longRead(minArgs: number, maxArgs: number, replyOf: Read): KeyCommand {
  return { ...read(minArgs, maxArgs, replyOf), hasLongReply: true };
}

export function write(minArgs: number, maxArgs: number, apply: Apply): KeyCommand {
  return { minArgs, maxArgs, isWrite: true, isIdempotent: false, hasLongReply: false, apply };
}

/** Defines an idempotent write. */
export function put(minArgs: number, maxArgs: number, apply: Apply): KeyCommand {
  return { ...write(minArgs, maxArgs, apply), isIdempotent: true };
}

/** Declares that a command removes or adds the members that it names, so it counts even without a change. A pop names none. */
export const namingMembers =
  (apply: Apply): Apply =>
  (before, call) => {
    const [reply, after, isChanged] = apply(before, call);
    return [reply, after, isChanged, 'part'];
  };

/** The outcome of a command that removes the key only with some arguments. */
export const keyRemoved = (reply: Reply): Outcome => [reply, undefined, undefined, 'key'];

export const widerRemoval = (one: Removal | undefined, other: Removal | undefined): Removal | undefined =>
  one === 'key' ? one : (other ?? one);

/** Returns the entry's value, if there is one. Errors: WRONGTYPE. */
export function asType<T extends ValueType>(
  entry: Entry | undefined,
  type: T,
): Extract<Value, { type: T }> | undefined {
  if (entry === undefined) return undefined;
  if (entry.value.type !== type) throw new CommandError(WRONG_TYPE);
  return entry.value as Extract<Value, { type: T }>;
}

/** Replaces the value and keeps its expiry. A new value expires as its bucket says. */
export const changed = (before: Entry | undefined, value: Value): Entry => ({ value, expiresMs: before?.expiresMs });

/** As {@link changed}, but a collection without members does not exist. */
export const withCollection = (before: Entry | undefined, value: Collection): Entry | undefined =>
  sizeOf(value) === 0 ? undefined : changed(before, value);

/** A collection has a limit of its own, but each member has that of values. Errors: {@link CommandError}. */
export function checkMembers(before: Entry | undefined, after: Entry | undefined, { args, bytesMax }: Call): void {
  if (after === undefined || after === before || !args.some(({ length }) => length > bytesMax)) return;
  const added = contentBytesOfValue(after.value) - (before === undefined ? 0 : contentBytesOfValue(before.value));
  if (after.value.type !== 'string' && added > bytesMax) throw new CommandError(tooLarge('value', bytesMax));
}

/** Gives a new value its bucket's expiry, so that the next command sees it. */
export const withExpiry = (entry: Entry | undefined, defaultExpiresMs: number | undefined): Entry | undefined =>
  entry === undefined || entry.expiresMs !== undefined ? entry : { ...entry, expiresMs: defaultExpiresMs };
