import { invalidResponse, type ResponseHead, responseHead } from './response-head.ts';

export interface ParserListener {
  onContinue(): void;
  /** The head of the final response. */
  onHead(head: ResponseHead): void;
  /** A view of the input. */
  onBody(bytes: Buffer): void;
}

/** The limit for a head, the size line of a chunk, and a trailer. */
export const TEXT_BYTES_MAX = 256 * 1024;

const LINE_END = Buffer.from('\r\n');
const HEAD_END = Buffer.from('\r\n\r\n');

type State = 'head' | 'body' | 'until-close' | 'chunk-size' | 'chunk' | 'chunk-end' | 'trailer' | 'complete';

/**
 * Parses one response, and the interim responses before it (RFC 9112, 6.3 and 7.1). It rejects any whose length is
 * ambiguous, since the rest could be taken for the response to the next request.
 *
 * Not the server's llhttp: that is loaded from a file, which a program that bundles the client would not have.
 */
export class ResponseParser {
  private state: State = 'head';
  /** A head or line whose end has not arrived. */
  private pending: Buffer | undefined;
  /** Of the body, or of its current chunk. */
  private bytesLeft = 0;

  constructor(private readonly listener: ParserListener) {}

  get isComplete(): boolean {
    return this.state === 'complete';
  }

  /** Whether the body has no length, and ends with the connection. */
  get endsAtClose(): boolean {
    return this.state === 'until-close';
  }

  /** Returns the number of bytes that follow the response. Throws if it is not HTTP. */
  parse(input: Buffer): number {
    const bytes = this.pending === undefined ? input : Buffer.concat([this.pending, input]);
    this.pending = undefined;
    let at = 0;
    while (at < bytes.length && !this.isComplete) {
      at = this.bytesLeft > 0 ? this.readBody(bytes, at) : this.readText(bytes, at);
    }
    return bytes.length - at;
  }

  private readBody(bytes: Buffer, start: number): number {
    const end = Math.min(bytes.length, start + this.bytesLeft);
    this.bytesLeft -= end - start;
    if (this.bytesLeft === 0) this.state = this.state === 'chunk' ? 'chunk-end' : 'complete';
    this.listener.onBody(bytes.subarray(start, end));
    return end;
  }

  private readText(bytes: Buffer, start: number): number {
    const isHead = this.state === 'head';
    const delimiter = isHead ? HEAD_END : LINE_END;
    const end = bytes.indexOf(delimiter, start);
    if ((end < 0 ? bytes.length : end) - start > TEXT_BYTES_MAX) throw invalidResponse('a head or line is too long');
    if (end < 0) {
      this.pending = bytes.subarray(start);
      if (isHead && !mayBeginHead(this.pending)) throw invalidResponse('a malformed head');
      return bytes.length;
    }
    const text = bytes.toString('latin1', start, end);
    this.state = isHead ? this.afterHead(responseHead(text)) : this.afterLine(text);
    return end + delimiter.length;
  }

  private afterHead(head: ResponseHead): State {
    if (head.status === 101) throw invalidResponse('an upgrade that was not requested');
    if (head.status === 100) this.listener.onContinue();
    if (head.status < 200) return 'head';
    const length = bodyLength(head);
    this.listener.onHead(head);
    if (length === 'chunked') return 'chunk-size';
    this.bytesLeft = length;
    if (length === 0) return 'complete';
    return Number.isFinite(length) ? 'body' : 'until-close';
  }

  private afterLine(line: string): State {
    if (this.state === 'trailer') return line === '' ? 'complete' : 'trailer';
    if (this.state === 'chunk-end') {
      if (line !== '') throw invalidResponse('a chunk is longer than its size');
      return 'chunk-size';
    }
    if (!/^0*[\da-f]{1,12}(?:;.*)?$/i.test(line)) throw invalidResponse('a malformed chunk size');
    this.bytesLeft = Number.parseInt(line, 16);
    return this.bytesLeft === 0 ? 'trailer' : 'chunk';
  }
}

/** Infinite if the body ends with the connection. */
function bodyLength({ status, headers }: ResponseHead): number | 'chunked' {
  if (status === 204 || status === 304) return 0;
  const length = headers.get('content-length');
  const encoding = headers.get('transfer-encoding');
  if (encoding !== undefined) {
    if (length === undefined && encoding.toLowerCase() === 'chunked') return 'chunked';
    throw invalidResponse('an unexpected Transfer-Encoding');
  }
  if (length === undefined) return Number.POSITIVE_INFINITY;
  if (!/^\d{1,15}$/.test(length)) throw invalidResponse('a malformed Content-Length');
  return Number(length);
}

/** A server of another protocol, such as a node's Redis port, would never send the end of a head. */
function mayBeginHead(bytes: Buffer): boolean {
  return 'HTTP/'.startsWith(bytes.toString('latin1', 0, 'HTTP/'.length)) && !bytes.includes('\n\n');
}
