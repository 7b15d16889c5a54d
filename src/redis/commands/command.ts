/**
 * A single-key command is a pure function of the key's entry: it returns a reply and the next entry. The key's
 * coordinator applies it, and proposes the result in a Paxos round.
 */

import {
  type Collection,
  contentBytesOfValue,
  type Entry,
  sizeOf,
  type Value,
  type ValueType,
} from '../../features/collections/types/value.ts';
import type { Service } from '../../serving/service.ts';
import { Failure, type Reply } from '../protocol/reply.ts';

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
 * `WATCH` must notice the command: the key had another entry in between. Errors: {@link CommandError},
 * MissingPages.
 */
export type Outcome = readonly [reply: Reply, after: Entry | undefined, isChanged?: boolean];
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

/** An error reply. Nothing was changed. */
export class CommandError extends Error {
  override readonly name = 'CommandError';

  get reply(): Failure {
    return new Failure(this.message);
  }
}

/** Turns a {@link CommandError} into its reply. */
export function orFailure(compute: () => Reply): Reply {
  try {
    return compute();
  } catch (error) {
    if (error instanceof CommandError) return error.reply;
    throw error;
  }
}

export class WrongArity extends CommandError {
  constructor(command: string) {
    super(`ERR wrong number of arguments for '${command.toLowerCase()}' command`);
  }
}

export const unknownCommand = (name: string) => new CommandError(`ERR unknown command '${name.slice(0, 64)}'`);
export const notInMulti = (name: string) => new CommandError(`ERR ${name} is not supported within MULTI`);

/** Clients know this error code from Redis Cluster, where all keys of a command must be in one slot. */
export const crossSlot = (operation: string) =>
  new CommandError(`CROSSSLOT Atomic operations are limited to a single key, which rules out ${operation}`);

export const SYNTAX = 'ERR syntax error';
export const NOT_AN_INTEGER = 'ERR value is not an integer or out of range';
const NOT_A_FLOAT = 'ERR value is not a valid float';
export const WRONG_TYPE = 'WRONGTYPE Operation against a key holding the wrong kind of value';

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

export const tooLong = (bytesMax: number): string => `ERR the value would have more than ${bytesMax} bytes`;

/** A collection has a limit of its own, but each member has that of values. Errors: {@link CommandError}. */
export function checkMembers(before: Entry | undefined, after: Entry | undefined, { args, bytesMax }: Call): void {
  if (after === undefined || after === before || !args.some(({ length }) => length > bytesMax)) return;
  const added = contentBytesOfValue(after.value) - (before === undefined ? 0 : contentBytesOfValue(before.value));
  if (after.value.type !== 'string' && added > bytesMax) throw new CommandError(tooLong(bytesMax));
}

/** Gives a new value its bucket's expiry, so that the next command sees it. */
export const withExpiry = (entry: Entry | undefined, defaultExpiresMs: number | undefined): Entry | undefined =>
  entry === undefined || entry.expiresMs !== undefined ? entry : { ...entry, expiresMs: defaultExpiresMs };

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;

/** Parses a signed 64-bit integer. Errors: `problem`. */
export function integerIn(text: string | undefined, problem = NOT_AN_INTEGER): bigint {
  if (text === undefined || !/^(?:0|-?[1-9]\d{0,18})$/.test(text)) throw new CommandError(problem);
  return inRange(BigInt(text), problem);
}

export function inRange(value: bigint, problem: string): bigint {
  if (value < INT64_MIN || value > INT64_MAX) throw new CommandError(problem);
  return value;
}

/** Parses a position or a count, where it does not matter that integers beyond 2^53 are rounded. */
export const numberIn = (text: string | undefined, problem?: string): number => Number(integerIn(text, problem));

export function countFrom1(text: string | undefined, problem: string): number {
  const count = numberIn(text, problem);
  if (count < 1) throw new CommandError(problem);
  return count;
}

/** Parses a float. Errors: `problem`. */
export function floatIn(text: string | undefined, problem = NOT_A_FLOAT): number {
  const infinite = /^([+-]?)inf(?:inity)?$/i.exec(text ?? '');
  if (infinite !== null) return infinite[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  if (text === undefined || !/^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i.test(text))
    throw new CommandError(problem);
  return Number(text);
}

/** Parses a float to be stored. Unlike a bound, it must neither overflow nor underflow. */
export function storableFloatIn(text: string | undefined): number {
  const value = floatIn(text);
  const isGiven =
    value === 0 ? !/[1-9]/.test(text?.split(/e/i)[0] ?? '') : Number.isFinite(value) || /inf/i.test(text ?? '');
  if (!isGiven) throw new CommandError(NOT_A_FLOAT);
  return value;
}

/** Decimal places in sums, as in Redis. */
const DECIMALS = 17;
/** Longer than any sum. */
const DECIMAL_CHARS_MAX = 400;

/** Adds decimals exactly: they may be amounts of money. */
export function floatSum(before: string, increment: string | undefined, problem?: string): string {
  const [first, second] = [floatIn(before, problem), floatIn(increment)];
  if (!Number.isFinite(first + second)) throw new CommandError('ERR increment would produce NaN or Infinity');
  const sum = decimalIn(before, problem) + decimalIn(increment ?? '');
  const digits = String(sum < 0n ? -sum : sum).padStart(DECIMALS + 1, '0');
  const fraction = digits.slice(-DECIMALS).replace(/0+$/, '');
  return `${sum < 0n ? '-' : ''}${digits.slice(0, -DECIMALS)}${fraction && `.${fraction}`}`;
}

/** Converts a number that {@link floatIn} accepts to a fixed-point integer with {@link DECIMALS} decimal places. */
function decimalIn(text: string, problem = NOT_A_FLOAT): bigint {
  if (text.length > DECIMAL_CHARS_MAX) throw new CommandError(problem);
  // All other numbers have a bounded exponent.
  if (Number(text) === 0) return 0n;
  const [mantissa = '', exponent = '0'] = text.toLowerCase().split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  const shift = Number(exponent) - fraction.length + DECIMALS;
  const digits = BigInt((whole + fraction).replace(/^[+-]/, ''));
  const value = shift < 0 ? digits / 10n ** BigInt(-shift) : digits * 10n ** BigInt(shift);
  return text.startsWith('-') ? -value : value;
}

/** Converts inclusive bounds to a half-open range. Negative bounds count from the end. */
export function rangeOf(length: number, start: number, stop: number): readonly [from: number, to: number] {
  const from = start < 0 ? Math.max(0, length + start) : start;
  const to = (stop < 0 ? length + stop : Math.min(stop, length - 1)) + 1;
  return from < to ? [from, to] : [0, 0];
}

/** As {@link rangeOf}, for bytes or bits. Unlike in a list, a `stop` before the beginning selects the first one. */
export function stringRangeOf(length: number, start: number, stop: number): readonly [from: number, to: number] {
  return start < 0 && stop < start ? [0, 0] : rangeOf(length, start, Math.max(stop, -length));
}

export class Options {
  private at = 0;

  constructor(private readonly args: readonly string[]) {}

  /** Returns the next word in upper case, or undefined after the last. */
  next(): string | undefined {
    return this.args[this.at++]?.toUpperCase();
  }

  /** Returns the value of the last option. Errors: `ERR syntax error`. */
  value(): string {
    const value = this.args[this.at++];
    if (value === undefined) throw new CommandError(SYNTAX);
    return value;
  }
}

export function countIn([word, count, ...more]: readonly string[]): number {
  if (word === undefined) return 1;
  if (word.toUpperCase() !== 'COUNT' || count === undefined || more.length > 0) throw new CommandError(SYNTAX);
  return countFrom1(count, 'ERR count should be greater than 0');
}
