import { HeadParts } from '../../system/llhttp/head-parts.ts';
import { type HeadPart, type Listener, Llhttp, ParseError } from '../../system/llhttp/llhttp.ts';
import { headersOf, type ResponseHead } from './response-head.ts';

export interface ParserListener {
  onContinue(): void;
  /** The head of the final response. */
  onHead(head: ResponseHead): void;
  /** A view of the input. */
  onBody(bytes: Buffer): void;
}

/** The limit for a head, the extensions of a chunk, and trailers. */
export const TEXT_BYTES_MAX = 256 * 1024;

const NO_BYTES: Buffer = Buffer.alloc(0);

/** Parses one response, and the interim responses before it. Must be followed by {@link free}. */
export class ResponseParser implements Listener {
  private state: 'head' | 'body' | 'complete' = 'head';
  private isFreed = false;
  private readonly llhttp = new Llhttp('response', this);
  private readonly parts = new HeadParts();
  private input = NO_BYTES;
  /** What the listener gets once llhttp has returned: it may free this parser. */
  private head: ResponseHead | undefined;
  private pieces: Buffer[] = [];
  /** The bytes since the last head or piece of the body. */
  private framingBytes = 0;

  constructor(private readonly listener: ParserListener) {}

  get isComplete(): boolean {
    return this.state === 'complete';
  }

  /** Whether the body has no length, and ends with the connection. */
  get endsAtClose(): boolean {
    return this.state === 'body' && this.llhttp.needsEof;
  }

  /** Returns the number of bytes that follow the response. Throws if it is not HTTP. */
  parse(bytes: Buffer): number {
    let at = 0;
    while (at < bytes.length && !this.isComplete && !this.isFreed) {
      at += this.execute(at === 0 ? bytes : bytes.subarray(at));
      this.report();
    }
    return bytes.length - at;
  }

  free(): void {
    this.isFreed = true;
    this.llhttp.free();
  }

  onBegin(): void {}

  onHeadPart(part: HeadPart, start: number, end: number): void {
    // Trailers are ignored.
    if (this.state === 'head') this.parts.add(part, start, end);
  }

  onHeadEnd(keepsAlive: boolean, status: number): void {
    this.head = { status, headers: headersOf(this.parts.take(this.input)), keepsAlive };
    this.state = 'body';
  }

  onBody(start: number, end: number): void {
    this.pieces.push(this.input.subarray(start, end));
  }

  onEnd(): void {
    this.state = 'complete';
  }

  private execute(input: Buffer): number {
    this.input = input;
    try {
      const used = this.llhttp.execute(input);
      this.parts.read(input);
      this.framingBytes = this.head === undefined && this.pieces.length === 0 ? this.framingBytes + used : 0;
      if (this.framingBytes > TEXT_BYTES_MAX) throw invalidResponse('a head or line is too long');
      return used;
    } catch (error) {
      throw error instanceof ParseError ? invalidResponse(error.message) : error;
    }
  }

  private report(): void {
    const { head, pieces, listener } = this;
    this.head = undefined;
    this.pieces = [];
    if (head !== undefined && head.status < 200) return this.onInterim(head.status);
    if (head !== undefined) listener.onHead(head);
    for (const piece of pieces) listener.onBody(piece);
  }

  private onInterim(status: number): void {
    if (status === 101 || !this.isComplete) throw invalidResponse(`an unexpected status ${status}`);
    this.llhttp.reset();
    this.state = 'head';
    if (status === 100) this.listener.onContinue();
  }
}

const invalidResponse = (what: string): Error => new Error(`the response is not valid HTTP: ${what}`);
