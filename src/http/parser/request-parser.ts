import { StoreError } from '../../errors.ts';
import { IncomingRequest } from '../request/incoming-request.ts';
import { type HeadPart, type Listener, Llhttp, ParseError } from './llhttp.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);
const BLANK_LINE_BYTES = 2;
const SPACE = 0x20;
const TAB = 0x09;

/** Turns the bytes of one connection into requests, one at a time. */
export class RequestParser implements Listener {
  /** The newest request whose head is complete. */
  request: IncomingRequest | undefined;
  private state: 'idle' | 'head' | 'body' = 'idle';
  private readonly llhttp = new Llhttp(this);
  private input = NO_BYTES;
  /** The target, then the names and values of headers. */
  private parts: string[] = [];
  private lastPart: HeadPart | undefined;
  /** Start and end of each part in the input that is not in `parts` yet. */
  private offsets: number[] = [];
  /** Whether the first of those continues the last of `parts`. */
  private isContinued = false;
  /** Whether the input had the end of a head, a piece of a body, or the end of a request. */
  private hasProgressed = false;
  /** The bytes of all inputs since the last such one: a head, extensions of chunks, or trailers. */
  private framingBytes = 0;

  constructor(private readonly framingBytesMax: number) {}

  /** Whether a request has begun, and has not ended. */
  get isWithinRequest(): boolean {
    return this.state !== 'idle';
  }

  /**
   * Parses no further than the end of a request, and returns the number of bytes used. After an error, which may follow
   * a new request's head, it must not be called again. Errors: `bad-header`, `bad-body`, `headers-too-large`.
   */
  parse(bytes: Buffer): number {
    this.input = bytes;
    this.hasProgressed = false;
    try {
      const used = this.llhttp.execute(bytes);
      if (this.state === 'head') this.readParts();
      this.framingBytes = this.hasProgressed ? 0 : this.framingBytes + used;
      if (this.framingBytes > this.framingBytesMax + BLANK_LINE_BYTES) throw this.tooLong();
      if (this.hasProgressed && this.state === 'idle') this.llhttp.reset();
      return used;
    } catch (error) {
      throw error instanceof ParseError ? invalid(error.message) : error;
    } finally {
      this.input = NO_BYTES;
    }
  }

  free(): void {
    this.llhttp.free();
  }

  onBegin(): void {
    this.state = 'head';
  }

  onHeadPart(part: HeadPart, start: number, end: number): void {
    // Trailers are ignored.
    if (this.state !== 'head') return;
    if (this.offsets.length === 0) this.isContinued = part === this.lastPart;
    this.lastPart = part;
    this.offsets.push(start, end);
  }

  onHeadEnd(keepsAlive: boolean): void {
    this.readParts();
    const { parts, llhttp } = this;
    const target = parts.shift() ?? '';
    for (let i = 1; i < parts.length; i += 2) parts[i] = withoutTrailingSpace(parts[i] ?? '');
    this.request = new IncomingRequest(llhttp.method, target, llhttp.isHttp11, parts, keepsAlive);
    this.parts = [];
    this.lastPart = undefined;
    this.state = 'body';
    this.hasProgressed = true;
  }

  onBody(start: number, end: number): void {
    this.request?.add(this.input.subarray(start, end));
    this.hasProgressed = true;
  }

  onEnd(): void {
    this.request?.end();
    this.state = 'idle';
    this.hasProgressed = true;
  }

  /** Decodes all parts in one call, which is several times as fast as one for each. */
  private readParts(): void {
    const { offsets, parts } = this;
    const [first] = offsets;
    if (first === undefined) return;
    const text = this.input.toString('latin1', first, offsets.at(-1));
    for (let i = 0; i < offsets.length; i += 2) {
      const part = text.slice((offsets[i] ?? 0) - first, (offsets[i + 1] ?? 0) - first);
      if (i === 0 && this.isContinued) parts[parts.length - 1] += part;
      else parts.push(part);
    }
    this.offsets = [];
  }

  private tooLong(): StoreError {
    return this.state === 'body'
      ? new StoreError('bad-body', "a chunk's extensions, or the trailers, are over 16 KiB")
      : new StoreError('headers-too-large', 'request line and headers are over 16 KiB');
  }
}

/** `code` is llhttp's name of the error. */
export function invalid(code: string): StoreError {
  return /CHUNK|EOF|TRANSFER/.test(code)
    ? new StoreError('bad-body', `the request's body is not valid HTTP (${code})`)
    : new StoreError('bad-header', `the request's head is not valid HTTP (${code})`);
}

/** Not `trimEnd`: the byte 0xa0 may be the last of a character in UTF-8. */
function withoutTrailingSpace(value: string): string {
  let end = value.length;
  while (end > 0 && (value.charCodeAt(end - 1) === SPACE || value.charCodeAt(end - 1) === TAB)) end--;
  return end === value.length ? value : value.slice(0, end);
}
