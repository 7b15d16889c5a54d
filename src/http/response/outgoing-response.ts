import { STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { bufferOf } from '../../core/bytes.ts';
import type { IncomingRequest } from '../request/incoming-request.ts';
import { httpDate } from './representations.ts';

/** Alternating names and values. Each character is one byte. */
export type FlatHeaders = string[];

export interface ResponseChannel {
  readonly socket: Socket;
  /** Whether the server would serve another request after the current one. */
  readonly mayStayOpen: boolean;
  wallMs(): number;
}

/** Up to this size, head and body are written as one string rather than as two buffers. */
const ONE_WRITE_BYTES = 2048;
const LAST_CHUNK = '0\r\n\r\n';
/** RFC 9110 5.1 and 5.5. */
const NAME = /^[\w!#$%&'*+.^`|~-]+$/;
const VALUE = /^[\t\x20-\x7e\x80-\xff]*$/;

/** Writes one response in HTTP/1.1 (RFC 9112): its head, its framing, and whether the connection stays open. */
export class OutgoingResponse {
  /** 0 until the head is written. */
  status = 0;
  isEnded = false;
  /** Whether the connection stays open after this response. Final once the head is written. */
  keepsAlive: boolean;
  private hasContinued = false;

  constructor(
    private readonly channel: ResponseChannel,
    private readonly request: IncomingRequest,
  ) {
    this.keepsAlive = request.keepsAlive;
  }

  get isBegun(): boolean {
    return this.status !== 0;
  }

  /** Invites the body, if the client waits for that. */
  sendContinue(): void {
    if (!this.request.expectsContinue) return;
    this.hasContinued = true;
    this.put('HTTP/1.1 100 Continue\r\n\r\n');
  }

  /** Sends a whole response, or only its head for HEAD. Without `body`, `headers` have no `Content-Length`. */
  send(status: number, headers: FlatHeaders, body?: Uint8Array): void {
    const isHead = this.request.method === 'HEAD';
    const mayHaveBody = !isHead && status !== 204 && status !== 304;
    const head = this.head(status, headers, mayHaveBody && body === undefined ? 'Content-Length: 0\r\n' : '');
    this.isEnded = true;
    if (!mayHaveBody || body === undefined) this.put(head);
    else if (body.length <= ONE_WRITE_BYTES) this.put(head + bufferOf(body).toString('latin1'));
    else this.putTogether(head, body, '');
  }

  /** Begins a streamed response, which must not be to HEAD. For HTTP/1.0, it ends with the connection. */
  begin(status: number, headers: FlatHeaders): void {
    const { isHttp11 } = this.request;
    this.keepsAlive &&= isHttp11;
    this.put(this.head(status, headers, isHttp11 ? 'Transfer-Encoding: chunked\r\n' : ''));
  }

  /** Sends more of a streamed response; text as UTF-8. Returns false if the next write should wait for `drain`. */
  write(content: Uint8Array | string): boolean {
    if (content.length === 0) return true;
    const bytes = typeof content === 'string' ? Buffer.from(content) : content;
    if (!this.request.isHttp11) return this.putTogether('', bytes, '');
    return this.putTogether(`${bytes.length.toString(16)}\r\n`, bytes, '\r\n');
  }

  /** Ends a streamed response. */
  end(last = ''): void {
    const { socket } = this.channel;
    this.isEnded = true;
    socket.cork();
    this.write(last);
    if (this.request.isHttp11) this.put(LAST_CHUNK);
    socket.uncork();
  }

  /** Errors: a header that would break the head. Whoever takes one from a user must have checked it. */
  private head(status: number, headers: FlatHeaders, framing: string): string {
    let text = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`;
    for (let i = 0; i < headers.length; i += 2) {
      const name = headers[i] ?? '';
      const value = headers[i + 1] ?? '';
      if (!NAME.test(name) || !VALUE.test(value)) throw new Error(`invalid header ${JSON.stringify(name)}`);
      text += `${name}: ${value}\r\n`;
    }
    const { channel, request } = this;
    this.status = status;
    // A client that was not invited may or may not send its body: where its next request begins is unknown.
    this.keepsAlive &&= channel.mayStayOpen && (this.hasContinued || !request.expectsContinue);
    const connection = this.keepsAlive ? 'keep-alive' : 'close';
    return `${text}Date: ${httpDate(channel.wallMs())}\r\nConnection: ${connection}\r\n${framing}\r\n`;
  }

  private put(text: string): void {
    const { socket } = this.channel;
    if (socket.writable) socket.write(text, 'latin1');
  }

  /** Writes all in one system call, without a copy of the bytes. */
  private putTogether(before: string, bytes: Uint8Array, after: string): boolean {
    const { socket } = this.channel;
    if (!socket.writable) return true;
    socket.cork();
    if (before !== '') this.put(before);
    const hasRoom = socket.write(bytes);
    if (after !== '') this.put(after);
    socket.uncork();
    return hasRoom;
  }
}
