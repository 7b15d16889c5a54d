import { invariant } from './invariant.ts';

/**
 * The compact binary format of log records, containers and messages between nodes.
 *
 * Integers are unsigned LEB128 varints up to 2^53-1. Strings and byte strings start with their length.
 * Truncated input and malformed varints throw a {@link DecodeError}.
 */
export class DecodeError extends Error {
  override readonly name = 'DecodeError';
}

/** Runs `read` on a message from another node. Undefined if the message is malformed. */
export function tryDecode<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Copies the bytes to the start of `reusable`, if that has about their size, or else of a new buffer. Returns it. */
export function copyInto(reusable: Buffer | undefined, bytes: Uint8Array): Buffer {
  const { length } = bytes;
  const spare = length >> 3;
  const fits = reusable !== undefined && reusable.length >= length && reusable.length <= length + 2 * spare;
  // Bytes that have outgrown a buffer will probably grow further.
  const buffer = fits ? reusable : Buffer.allocUnsafeSlow(reusable === undefined ? length : length + spare);
  buffer.set(bytes);
  return buffer;
}

type BufferClass = new (memory: ArrayBufferLike, offset: number, length: number) => Buffer;

/** The class of the views that `Buffer.subarray` returns. */
const BufferView: BufferClass = Reflect.get(Buffer, Symbol.species);

/** A view of memory that the caller keeps at hand: 30 ns. `subarray` takes 90, because it asks V8's runtime for it. */
export const viewOf = (memory: ArrayBufferLike, offset: number, length: number): Buffer =>
  new BufferView(memory, offset, length);

const INITIAL_BYTES = 512;
/** The longest text for the ASCII fast path: 15 characters take 30 ns, against 120 in Node's UTF-8 encoder. */
const SHORT_CHARS = 48;

export function utf8Length(text: string): number {
  if (text.length > SHORT_CHARS) return Buffer.byteLength(text);
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return Buffer.byteLength(text);
  return text.length;
}

/** `length` is the text's {@link utf8Length}. */
export function writeUtf8(target: Buffer, offset: number, text: string, length: number): void {
  if (length > SHORT_CHARS || length !== text.length) target.write(text, offset, length, 'utf8');
  else for (let i = 0; i < length; i++) target[offset + i] = text.charCodeAt(i);
}

/** A growable buffer. `reset` keeps the memory, so that a hot path can reuse one writer. */
export class ByteWriter {
  private buffer: Buffer = Buffer.allocUnsafeSlow(INITIAL_BYTES);
  private memory = this.buffer.buffer;
  private position = 0;

  get length(): number {
    return this.position;
  }

  reset(): this {
    this.position = 0;
    return this;
  }

  u8(value: number): this {
    this.reserve(1);
    this.buffer[this.position++] = value;
    return this;
  }

  u32(value: number): this {
    this.reserve(4);
    this.position = this.buffer.writeUInt32LE(value >>> 0, this.position);
    return this;
  }

  /** Most numbers take one byte. That case is short enough for V8 to inline. */
  varint(value: number): this {
    return (value & 0x7f) === value ? this.u8(value) : this.longVarint(value);
  }

  private longVarint(value: number): this {
    invariant(Number.isSafeInteger(value) && value >= 0, 'a varint is a whole number 0..2^53-1');
    this.reserve(8);
    let rest = value;
    while (rest >= 0x80) {
      this.buffer[this.position++] = (rest & 0x7f) | 0x80;
      rest = rest < 0x8000_0000 ? rest >>> 7 : Math.floor(rest / 0x80);
    }
    this.buffer[this.position++] = rest;
    return this;
  }

  /** Writes an integer from -(2^53-1) to 2^53-1. */
  signed(value: number): this {
    return this.u8(value < 0 ? 1 : 0).varint(Math.abs(value));
  }

  /** Writes bytes without their length. */
  raw(bytes: Uint8Array): this {
    this.reserve(bytes.length);
    this.buffer.set(bytes, this.position);
    this.position += bytes.length;
    return this;
  }

  bytes(bytes: Uint8Array): this {
    return this.varint(bytes.length).raw(bytes);
  }

  /** Begins a byte string whose length is not known yet. Returns what {@link endBytes} needs after its last byte. */
  beginBytes(): number {
    return this.u8(0).position;
  }

  endBytes(start: number): this {
    const length = this.position - start;
    const end = this.varint(length).position - 1;
    const moved = end - start - length;
    if (moved > 0) this.buffer.copyWithin(start + moved, start, start + length);
    this.position = start - 1;
    this.varint(length).position = end;
    return this;
  }

  /** Writes a byte string: each character stands for one byte. */
  latin1(text: string): this {
    return this.bytes(Buffer.from(text, 'latin1'));
  }

  /** Writes text as UTF-8. It must be well-formed; keys are checked where they enter. */
  string(text: string): this {
    const length = utf8Length(text);
    this.varint(length).reserve(length);
    writeUtf8(this.buffer, this.position, text, length);
    this.position += length;
    return this;
  }

  /** The written bytes, valid until the next `reset` or write. */
  view(): Uint8Array {
    return viewOf(this.memory, 0, this.position);
  }

  base64url(): string {
    return this.buffer.toString('base64url', 0, this.position);
  }

  /** Copies into Node's shared pool if the copy is small: 0.2 us instead of 1 us. */
  copy(): Uint8Array {
    const copy = Buffer.allocUnsafe(this.position);
    copy.set(this.view());
    return copy;
  }

  private reserve(bytes: number): void {
    if (this.position + bytes > this.buffer.length) this.grow(this.position + bytes);
  }

  private grow(needed: number): void {
    const larger = Buffer.allocUnsafeSlow(Math.max(needed, this.buffer.length * 2));
    this.buffer.copy(larger, 0, 0, this.position);
    this.buffer = larger;
    this.memory = larger.buffer;
  }
}

/** Reads what {@link ByteWriter} wrote. Byte strings are views into the source; copy those that outlive it. */
export class ByteReader {
  readonly source: Buffer;
  position = 0;
  /** That of the source. Asking for it takes a call of V8's runtime. */
  private memory: ArrayBufferLike | undefined = undefined;

  constructor(source: Uint8Array) {
    this.source = bufferOf(source);
  }

  get remaining(): number {
    return this.source.length - this.position;
  }

  u8(): number {
    const byte = this.source[this.position];
    if (byte === undefined) throw new DecodeError('truncated');
    this.position++;
    return byte;
  }

  u32(): number {
    if (this.remaining < 4) throw new DecodeError('truncated');
    const value = this.source.readUInt32LE(this.position);
    this.position += 4;
    return value;
  }

  varint(): number {
    const first = this.u8();
    return first < 0x80 ? first : this.longVarint(first);
  }

  private longVarint(first: number): number {
    let value = first & 0x7f;
    let scale = 0x80;
    for (let length = 2; length <= 8; length++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (byte === 0 || value > Number.MAX_SAFE_INTEGER) throw new DecodeError('varint out of range');
        return value;
      }
      scale *= 0x80;
    }
    throw new DecodeError('varint too long');
  }

  /** The length of a list of `items`. Each takes at least a byte, so a damaged length cannot exhaust the memory. */
  count(items: string): number {
    const count = this.varint();
    if (count > this.remaining) throw new DecodeError(`more ${items} than bytes`);
    return count;
  }

  skipVarints(count: number): void {
    for (let left = count; left > 0; ) if (this.u8() < 0x80) left--;
  }

  signed(): number {
    const isNegative = this.u8() === 1;
    const size = this.varint();
    return isNegative && size !== 0 ? -size : size;
  }

  peekVarint(): number {
    const { position } = this;
    const value = this.varint();
    this.position = position;
    return value;
  }

  raw(length: number): Uint8Array {
    if (length > this.remaining) throw new DecodeError('truncated');
    const start = this.position;
    this.position += length;
    this.memory ??= this.source.buffer;
    return viewOf(this.memory, this.source.byteOffset + start, length);
  }

  bytes(): Uint8Array {
    return this.raw(this.varint());
  }

  latin1(): string {
    return bufferOf(this.bytes()).toString('latin1');
  }

  skipBytes(): void {
    this.skip(this.varint());
  }

  skip(length: number): void {
    if (length > this.remaining) throw new DecodeError('truncated');
    this.position += length;
  }

  string(): string {
    const length = this.varint();
    if (length > this.remaining) throw new DecodeError('truncated');
    const start = this.position;
    this.position += length;
    const text = this.source.toString('utf8', start, this.position);
    // Invalid UTF-8 decodes to U+FFFD, so two different byte strings could become the same key.
    if (text.includes('\uFFFD') && !this.source.subarray(start, this.position).equals(Buffer.from(text))) {
      throw new DecodeError('not UTF-8');
    }
    return text;
  }

  rest(): Uint8Array {
    return this.raw(this.remaining);
  }

  end(): void {
    if (this.remaining !== 0) throw new DecodeError(`${this.remaining} bytes too many`);
  }
}

/** Shares the memory. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return bytes instanceof BufferView ? bytes : viewOf(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Whether the text is well-formed UTF-16. Node would encode half a surrogate pair as a replacement character. */
export const isWellFormed = (text: string): boolean => text.isWellFormed();

/** Reads a count, and that many items of at least one byte each. Errors: DecodeError. */
export function readList<Item>(source: ByteReader, read: () => Item): Item[] {
  const items: Item[] = [];
  for (let left = source.count('items'); left > 0; left--) items.push(read());
  return items;
}
