import { INLINE_BYTES_MAX, wordsIn } from './inline-command.ts';

export interface RequestLimits {
  /** Number of arguments, including the command's name. */
  readonly arguments: number;
  /** Total size of the arguments. A larger command is skipped without storing it, and rejected. */
  readonly bytes: number;
}

/** Malformed input. The start of the next command is unknown, so the connection must be closed. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError';
}

/** A command, or undefined if it exceeded the size limit. */
export type Request = readonly string[] | undefined;

/** Gets a command, and returns whether to parse the next one. */
type Take = (request: Request) => boolean;

/** A line has a type character and a number of up to 10 digits. */
const LINE_CHARS_MAX = 32;
/** Larger announced lengths are a protocol error, as in Redis. */
const ANNOUNCED_BYTES_MAX = 512 * 1024 * 1024;

/** The approximate memory of an argument, without its characters. */
export const ARGUMENT_BYTES = 40;

const NOTHING = Buffer.alloc(0);
const ASTERISK = 0x2a;
const DOLLAR = 0x24;
const CR = 0x0d;
const LF = 0x0a;
const MINUS = 0x2d;
const ZERO = 0x30;

/**
 * An incremental parser for commands: arrays of byte strings, as client libraries send them, and inline commands. Empty
 * ones are skipped.
 *
 * 1. A line of HTTP, which a web page may send here, is an error.
 * 2. Memory is allocated for what has arrived, never for a length that was only announced.
 * 3. Each byte is examined and copied a bounded number of times, however the stream is split.
 */
export class RequestParser {
  /** A buffer that starts with the input that was not parsed yet. */
  private buffer = NOTHING;
  private waitingBytes = 0;
  private neededBytes = 1;
  private missing = 0;
  private args: string[] = [];
  /** The memory that `args` take. */
  private argsBytes = 0;
  /** Total announced length of the arguments so far. */
  private announcedBytes = 0;
  private isTooLong = false;
  /** The length of the current argument, once its length line has been read. */
  private length: number | undefined;
  private bytesToSkip = 0;
  /** What `take` has returned last. */
  private continues = true;

  constructor(public limits: RequestLimits) {}

  /** How many arguments of an incomplete command have arrived. */
  get argumentCount(): number {
    return this.args.length;
  }

  get heldBytes(): number {
    return this.buffer.length + this.argsBytes;
  }

  /**
   * Calls `take` with each complete command. If that returns false, it stops there, and returns the rest of the input,
   * which must be pushed next. Errors: {@link ProtocolError}, after the commands before it.
   */
  push(chunk: Buffer, take: Take): Buffer | undefined {
    const skipped = Math.min(this.bytesToSkip, chunk.length);
    this.bytesToSkip -= skipped;
    const fresh = skipped === 0 ? chunk : chunk.subarray(skipped);
    const isEnough = this.waitingBytes + fresh.length >= this.neededBytes;
    // Most commands arrive whole, and are parsed in place.
    const all = isEnough && this.waitingBytes === 0 ? fresh : this.append(fresh);
    if (!isEnough) return undefined;
    this.continues = true;
    const rest = all.subarray(this.read(all, take));
    this.waitingBytes = 0;
    if (rest.length > 0 && this.continues) this.append(rest);
    else this.buffer = NOTHING;
    return rest.length > 0 && !this.continues ? rest : undefined;
  }

  /** Returns the buffer's content. It doubles when full, so even single bytes are copied only a few times. */
  private append(bytes: Buffer): Buffer {
    const total = this.waitingBytes + bytes.length;
    if (total > this.buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(total, 2 * this.waitingBytes));
      this.buffer.copy(larger, 0, 0, this.waitingBytes);
      this.buffer = larger;
    }
    bytes.copy(this.buffer, this.waitingBytes);
    this.waitingBytes = total;
    return this.buffer.subarray(0, total);
  }

  /** Returns the offset of the unparsed rest, and sets how many bytes are needed to continue. */
  private read(all: Buffer, take: Take): number {
    let at = 0;
    for (;;) {
      if (this.missing === 0 && this.length === undefined && all[at] !== ASTERISK && at < all.length) {
        const end = this.readLine(all, at, take);
        if (end < 0) {
          this.neededBytes = all.length - at + 1;
          return at;
        }
        at = end;
      } else if (this.length === undefined) {
        const end = lineEnd(all, at);
        if (end < 0) {
          this.neededBytes = all.length - at + 1;
          return at;
        }
        if (this.missing === 0) this.beginRequest(all, at, end);
        else this.beginArgument(all, at, end);
        at = end + 2;
      }
      if (this.length !== undefined) {
        const next = at + this.length + 2;
        if (this.isTooLong) {
          this.bytesToSkip = Math.max(0, next - all.length);
          at = Math.min(next, all.length);
        } else if (next > all.length) {
          this.neededBytes = next - at;
          return at;
        } else {
          if (all[next - 2] !== CR || all[next - 1] !== LF)
            throw new ProtocolError('an argument is longer than announced');
          this.args.push(all.toString('latin1', at, next - 2));
          this.argsBytes += ARGUMENT_BYTES + this.length;
          at = next;
        }
        this.length = undefined;
        this.missing--;
      }
      if (this.missing === 0 && (this.args.length > 0 || this.isTooLong)) this.end(take);
      if (at === all.length || !this.continues) {
        this.neededBytes = 1;
        return at;
      }
    }
  }

  /** Returns the offset of the next line, or -1 if this one is incomplete. */
  private readLine(all: Buffer, at: number, take: Take): number {
    const bytesMax = Math.min(INLINE_BYTES_MAX, this.limits.bytes);
    const end = all.subarray(at, at + bytesMax).indexOf(LF);
    if (end < 0 && all.length - at < bytesMax) return -1;
    if (end < 0) throw new ProtocolError('too big inline request');
    const words = wordsIn(all.toString('latin1', at, at + end));
    if (typeof words === 'string') throw new ProtocolError(words);
    if (words.length > this.limits.arguments) throw this.tooMany();
    if (words.length > 0) this.continues = take(words);
    return at + end + 1;
  }

  private tooMany(): ProtocolError {
    return new ProtocolError(`a command can have at most ${this.limits.arguments} arguments`);
  }

  private beginRequest(all: Buffer, at: number, end: number): void {
    // Empty commands are skipped as in Redis, even those with a negative count.
    const isNegative = all[at + 1] === MINUS;
    const count = numberAt(all, at + (isNegative ? 2 : 1), end);
    if (count === undefined) throw new ProtocolError('invalid multibulk length');
    if (isNegative) return;
    if (count > this.limits.arguments) throw this.tooMany();
    this.missing = count;
  }

  private beginArgument(all: Buffer, at: number, end: number): void {
    if (all[at] !== DOLLAR) throw new ProtocolError(`expected '$', got '${printable(all[at])}'`);
    const length = numberAt(all, at + 1, end);
    if (length === undefined || length > ANNOUNCED_BYTES_MAX) throw new ProtocolError('invalid bulk length');
    this.length = length;
    this.announcedBytes += length;
    if (this.announcedBytes <= this.limits.bytes) return;
    this.isTooLong = true;
    this.args = [];
    this.argsBytes = 0;
  }

  private end(take: Take): void {
    const request = this.isTooLong ? undefined : this.args;
    this.args = [];
    this.argsBytes = 0;
    this.announcedBytes = 0;
    this.isTooLong = false;
    this.continues = take(request);
  }
}

/** Returns the offset of the line's CR LF, or -1 if it has not arrived yet. */
function lineEnd(all: Buffer, from: number): number {
  const last = Math.min(all.length, from + LINE_CHARS_MAX);
  for (let at = from; at < last; at++) {
    if (all[at] !== CR) continue;
    if (at + 1 === all.length) return -1;
    if (all[at + 1] !== LF) throw new ProtocolError('a line ends with CR LF');
    return at;
  }
  const first = all[from];
  if (first !== undefined && first !== ASTERISK && first !== DOLLAR)
    throw new ProtocolError(`expected '*' or '$', got '${printable(first)}'`);
  if (last - from === LINE_CHARS_MAX) throw new ProtocolError('a line is too long');
  return -1;
}

function numberAt(all: Buffer, from: number, end: number): number | undefined {
  if (from === end) return undefined;
  let number = 0;
  for (let at = from; at < end; at++) {
    const digit = (all[at] ?? 0) - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    number = number * 10 + digit;
  }
  return number;
}

const printable = (byte: number | undefined): string =>
  byte !== undefined && byte > 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '?';
