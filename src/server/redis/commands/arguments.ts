/** Parsers for the arguments of commands: numbers, ranges and options. */
import { CommandError, NOT_AN_INTEGER, SYNTAX } from './command-error.ts';

const NOT_A_FLOAT = 'ERR value is not a valid float';
const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;

/** Parses a signed 64-bit integer. Errors: `problem`. */
export function integerIn(text: string | undefined, problem = NOT_AN_INTEGER): bigint {
  if (text === undefined || !/^(?:0|-?[1-9]\d{0,18})$/.test(text)) throw new CommandError(problem);
  return asInt64(BigInt(text), problem);
}

export function asInt64(value: bigint, problem: string): bigint {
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
