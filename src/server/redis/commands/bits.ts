/** Commands on bits and bit fields of strings. Bit 0 is the highest bit of the first byte. */

import type { Entry } from '../../../features/collections/types/value.ts';
import { Failure } from '../protocol/reply.ts';
import { integerIn, numberIn, Options, stringRangeOf } from './arguments.ts';
import { ANY_NUMBER, type Call, type KeyCommands, type Outcome, put, read, write } from './command.ts';
import { CommandError, SYNTAX } from './command-error.ts';
import { textOf, tooLong, withText } from './strings.ts';

export const BIT_COMMANDS: KeyCommands = {
  GETBIT: read(1, 1, (before, { args: [offset] }) => bitAt(textOf(before) ?? '', bitOffset(offset))),
  SETBIT: put(2, 2, setBit),
  BITCOUNT: read(0, 3, bitCount),
  BITPOS: read(1, 4, firstBit),
  BITFIELD: write(0, ANY_NUMBER, bitField),
  BITFIELD_RO: read(0, ANY_NUMBER, (before, call) => {
    const steps = fieldStepsIn(call.args);
    if (steps.some(({ word }) => word !== 'GET'))
      throw new CommandError('ERR BITFIELD_RO only supports the GET subcommand');
    return bitField(before, call)[0];
  }),
};

const BITS_MAX = 2 ** 32;
const BAD_OFFSET = 'ERR bit offset is not an integer or out of range';

function bitOffset(text: string | undefined): number {
  const offset = numberIn(text, BAD_OFFSET);
  if (offset < 0 || offset >= BITS_MAX) throw new CommandError(BAD_OFFSET);
  return offset;
}

function bitAt(text: string, offset: number): number {
  const byte = offset < 8 * text.length ? text.charCodeAt(Math.floor(offset / 8)) : 0;
  return (byte >> (7 - (offset % 8))) & 1;
}

function setBit(before: Entry | undefined, { args: [where, bit], bytesMax }: Call): Outcome {
  const offset = bitOffset(where);
  if (bit !== '0' && bit !== '1') throw new CommandError('ERR bit is not an integer or out of range');
  const text = textOf(before) ?? '';
  const at = Math.floor(offset / 8);
  if (at >= bytesMax) throw tooLong();
  const longer = text.padEnd(at + 1, '\0');
  const mask = 1 << (7 - (offset % 8));
  const byte = bit === '1' ? longer.charCodeAt(at) | mask : longer.charCodeAt(at) & ~mask;
  const next = longer.slice(0, at) + String.fromCharCode(byte) + longer.slice(at + 1);
  return [bitAt(text, offset), next === text ? before : withText(before, next)];
}

function isInBits(unit: string | undefined): boolean {
  const word = unit?.toUpperCase() ?? 'BYTE';
  if (word !== 'BIT' && word !== 'BYTE') throw new CommandError(SYNTAX);
  return word === 'BIT';
}

function bitRange(length: number, start: string, stop: string, unit: string | undefined): readonly [number, number] {
  const isBits = isInBits(unit);
  const [from, to] = stringRangeOf(isBits ? 8 * length : length, numberIn(start), numberIn(stop));
  return isBits ? [from, to] : [8 * from, 8 * to];
}

function bitCount(before: Entry | undefined, { args }: Call): number | Failure {
  if (args.length === 1) return new Failure(SYNTAX);
  const text = textOf(before) ?? '';
  const [start = '0', stop = '-1', unit] = args;
  const [from, to] = bitRange(text.length, start, stop, unit);
  let count = 0;
  for (let at = from; at < to; )
    if (at % 8 === 0 && at + 8 <= to) {
      for (let byte = text.charCodeAt(at / 8); byte > 0; byte &= byte - 1) count++;
      at += 8;
    } else count += bitAt(text, at++);
  return count;
}

/** The position of the first bit that is 1, or 0. Zeros follow the string, unless the command names an end. */
function firstBit(before: Entry | undefined, { args: [bit, start = '0', stop, unit] }: Call): number {
  const wanted = numberIn(bit);
  if (wanted !== 0 && wanted !== 1) throw new CommandError('ERR The bit argument must be 1 or 0.');
  const text = textOf(before);
  const [from, to] = bitRange(text?.length ?? 0, start, stop ?? '-1', unit);
  if (text === undefined) return wanted === 0 ? 0 : -1;
  const other = wanted === 1 ? 0 : 0xff;
  for (let at = from; at < to; )
    if (at % 8 === 0 && text.charCodeAt(at / 8) === other) at += 8;
    else if (bitAt(text, at) === wanted) return at;
    else at++;
  return wanted === 0 && stop === undefined && from < to ? to : -1;
}

/** A subcommand of `BITFIELD` on an integer of `bits` bits. */
interface FieldStep {
  readonly word: 'GET' | 'SET' | 'INCRBY';
  readonly isSigned: boolean;
  readonly bits: number;
  readonly offset: number;
  readonly value: bigint;
  readonly overflow: string;
}

const BAD_TYPE = 'ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.';

function fieldStepsIn(args: readonly string[]): readonly FieldStep[] {
  const options = new Options(args);
  const steps: FieldStep[] = [];
  let overflow = 'WRAP';
  for (let word = options.next(); word !== undefined; word = options.next()) {
    if (word === 'OVERFLOW') {
      overflow = options.value().toUpperCase();
      if (!['WRAP', 'SAT', 'FAIL'].includes(overflow)) throw new CommandError('ERR Invalid OVERFLOW type specified');
      continue;
    }
    if (word !== 'GET' && word !== 'SET' && word !== 'INCRBY') throw new CommandError(SYNTAX);
    const [type, where] = [options.value(), options.value()];
    const text = word === 'GET' ? '0' : options.value();
    const bits = /^[iu][1-9]\d?$/.test(type) ? Number(type.slice(1)) : 0;
    const isSigned = type.startsWith('i');
    if (bits === 0 || bits > (isSigned ? 64 : 63)) throw new CommandError(BAD_TYPE);
    const offset = where.startsWith('#') ? numberIn(where.slice(1), BAD_OFFSET) * bits : numberIn(where, BAD_OFFSET);
    if (offset < 0 || offset >= BITS_MAX) throw new CommandError(BAD_OFFSET);
    steps.push({ word, isSigned, bits, offset, value: integerIn(text), overflow });
  }
  return steps;
}

function bitField(before: Entry | undefined, { args, bytesMax }: Call): Outcome {
  const steps = fieldStepsIn(args);
  const text = textOf(before) ?? '';
  const ends = steps.map(({ word, offset, bits }) => (word === 'GET' ? 0 : Math.ceil((offset + bits) / 8)));
  const length = Math.max(text.length, ...ends);
  if (length > text.length && length > bytesMax) throw tooLong();
  const bytes = Buffer.alloc(length);
  bytes.write(text, 'latin1');
  const replies = steps.map((step) => {
    const current = fieldIn(bytes, step);
    if (step.word === 'GET') return current;
    const next = fitted(step.word === 'SET' ? givenTo(step) : current + step.value, step);
    if (next === undefined) return null;
    setField(bytes, step, next);
    return step.word === 'SET' ? current : next;
  });
  const next = bytes.toString('latin1');
  return [replies, next === text ? before : withText(before, next)];
}

function fieldIn(bytes: Buffer, { offset, bits, isSigned }: FieldStep): bigint {
  let value = 0n;
  for (let at = offset; at < offset + bits; at++)
    value = (value << 1n) | BigInt(((bytes[Math.floor(at / 8)] ?? 0) >> (7 - (at % 8))) & 1);
  return isSigned ? BigInt.asIntN(bits, value) : value;
}

function setField(bytes: Buffer, { offset, bits }: FieldStep, value: bigint): void {
  let rest = BigInt.asUintN(bits, value);
  for (let at = offset + bits - 1; at >= offset; at--) {
    const [index, mask] = [Math.floor(at / 8), 1 << (7 - (at % 8))];
    const byte = bytes[index] ?? 0;
    bytes[index] = (rest & 1n) === 1n ? byte | mask : byte & ~mask;
    rest >>= 1n;
  }
}

/** Unsigned fields read negative numbers as two's complement, as in Redis. */
const givenTo = ({ value, isSigned }: FieldStep): bigint => (isSigned ? value : BigInt.asUintN(64, value));

/** Returns undefined if the number overflows and the command says `OVERFLOW FAIL`. */
function fitted(value: bigint, { bits, isSigned, overflow }: FieldStep): bigint | undefined {
  const wrapped = isSigned ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value);
  if (wrapped === value || overflow === 'WRAP') return wrapped;
  if (overflow === 'FAIL') return undefined;
  const most = (1n << BigInt(isSigned ? bits - 1 : bits)) - 1n;
  return value > most ? most : isSigned ? -most - 1n : 0n;
}
