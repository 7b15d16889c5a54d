import { StoreError } from '../../errors.ts';
import { HeadParts } from '../../system/llhttp/head-parts.ts';
import { type HeadPart, type Listener, Llhttp, ParseError } from '../../system/llhttp/llhttp.ts';
import { IncomingRequest } from './incoming-request.ts';

const NO_BYTES: Buffer = Buffer.alloc(0);
const BLANK_LINE_BYTES = 2;

/** Turns the bytes of one connection into requests, one at a time. */
export class RequestParser implements Listener {
  /** The newest request whose head is complete. */
  request: IncomingRequest | undefined;
  private state: 'idle' | 'head' | 'body' = 'idle';
  private readonly llhttp = new Llhttp('request', this);
  private input = NO_BYTES;
  private readonly parts = new HeadParts();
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
      this.parts.read(bytes);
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
    if (this.state === 'head') this.parts.add(part, start, end);
  }

  onHeadEnd(keepsAlive: boolean): void {
    const { llhttp } = this;
    const parts = this.parts.take(this.input);
    const target = parts.shift() ?? '';
    this.request = new IncomingRequest(llhttp.method, target, llhttp.isHttp11, parts, keepsAlive);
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
