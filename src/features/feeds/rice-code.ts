/**
 * Rice coding, for lists of whole numbers of similar size. Small ones take a few bits each, where varints take a byte.
 *
 * ```
 * [count][u8 width][length][for each number: its quotient by 2^width in unary, its remainder in `width` bits][outliers]
 * ```
 *
 * An outlier has the quotient {@link OUTLIER} and no remainder. It follows as a varint.
 */
import { type ByteReader, type ByteWriter, DecodeError } from '../../core/bytes.ts';

const OUTLIER = 8;
/** Keeps all numbers but outliers within the range of bitwise operators. */
const WIDTH_MAX = 27;

/** 0 for an empty list. */
export const medianOf = (numbers: readonly number[]): number =>
  new Float64Array(numbers).sort()[numbers.length >> 1] ?? 0;

export function writeRice(out: ByteWriter, numbers: readonly number[]): void {
  const width = Math.min(WIDTH_MAX, Math.floor(Math.log2(medianOf(numbers) + 1)));
  const bits = new Uint8Array(Math.ceil((numbers.length * (OUTLIER + width)) / 8));
  let at = 0;
  const write = (value: number, count: number): void => {
    for (let bit = 0; bit < count; bit++, at++)
      bits[at >> 3] = (bits[at >> 3] ?? 0) | (((value >> bit) & 1) << (at & 7));
  };
  const outliers: number[] = [];
  for (const number of numbers) {
    if (number >= OUTLIER << width) {
      write(0, OUTLIER);
      outliers.push(number);
    } else {
      write(0, number >> width);
      write(1, 1);
      write(number, width);
    }
  }
  out.varint(numbers.length).u8(width);
  out.bytes(bits.subarray(0, Math.ceil(at / 8)));
  for (const outlier of outliers) out.varint(outlier);
}

/** Errors: DecodeError. */
export function readRice(source: ByteReader): readonly number[] {
  const count = source.varint();
  const width = source.u8();
  const bits = source.bytes();
  let at = 0;
  const readBit = (): number => {
    const byte = bits[at >> 3];
    if (byte === undefined) throw new DecodeError('more numbers than bits');
    return (byte >> (at++ & 7)) & 1;
  };
  const readNumber = (): number => {
    let quotient = 0;
    while (readBit() === 0) if (++quotient === OUTLIER) return source.varint();
    let number = quotient << width;
    for (let bit = 0; bit < width; bit++) number |= readBit() << bit;
    return number;
  };
  const numbers: number[] = [];
  while (numbers.length < count) numbers.push(readNumber());
  return numbers;
}
