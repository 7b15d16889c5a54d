/**
 * Unary gRPC calls over HTTP/2 (RFC 9113) without TLS. It writes the frames itself, because a general client takes
 * several times the processor time of the HTTP sessions, which the measured store on the same cores would lack.
 *
 * It allows the server no table of headers, so that the status of a call can be read without a decoder for HPACK.
 */
import { connect, type Socket } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import { failureIn, GRPC_ERROR } from './grpc-status.ts';
import { CONNECTION, type Failure } from './store.ts';

const PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 7, 8];
const [END_STREAM, ACK, END_HEADERS] = [1, 1, 4];
const [HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE] = [1, 4];
const CANCEL = 8;
const FRAME_HEAD_BYTES = 9;
const FRAME_BYTES_MAX = 16_384;
const SETTING_BYTES = 6;
/** A flag for compression, and a length. */
const MESSAGE_HEAD_BYTES = 5;
const DEFAULT_WINDOW_BYTES = 65_535;
/** So large that the server never waits for this client. */
const RECEIVE_WINDOW_BYTES = 2 ** 30;
const STREAM_ID_MAX = 2 ** 31 - 1;
/** `:method: POST` and `:scheme: http`, from HPACK's static table (RFC 7541, appendix A). */
const POST_HTTP = '\x83\x86';
const FIRST_DYNAMIC_INDEX = 62;

export interface Call {
  readonly id: number;
  readonly received: Buffer[];
  readonly settle: (result: Buffer | Failure) => void;
  unsent: string;
  windowBytes: number;
}

/** Carries any number of concurrent calls. Once it has failed, it stays closed. */
export class GrpcConnection {
  /** Resolves to true once the server has sent its settings, or to false if the connection ends before. */
  readonly ready: Promise<boolean>;
  private setReady: (isReady: boolean) => void = () => {};
  private readonly socket: Socket;
  private readonly authority: string;
  private readonly calls = new Map<number, Call>();
  private readonly sending = new Set<Call>();
  /** The values in the server's HPACK table, newest first. A few methods never fill its 4 KiB, so none is evicted. */
  private readonly indexed: string[] = [];
  private nextId = 1;
  private windowBytes = DEFAULT_WINDOW_BYTES;
  private callWindowBytes = DEFAULT_WINDOW_BYTES;
  private unacknowledgedBytes = 0;
  private input: Buffer = Buffer.alloc(0);
  private output = '';

  constructor(address: string) {
    const url = new URL(address);
    this.authority = url.host;
    this.ready = new Promise((resolve) => {
      this.setReady = resolve;
    });
    this.socket = connect({ host: urlToHttpOptions(url).hostname ?? '', port: Number(url.port || 80), noDelay: true });
    this.socket.on('data', (chunk: Buffer) => this.read(chunk));
    for (const event of ['error', 'close']) this.socket.on(event, () => this.close());
    this.output = PREFACE;
    this.send(SETTINGS, 0, 0, setting(HEADER_TABLE_SIZE, 0) + setting(INITIAL_WINDOW_SIZE, RECEIVE_WINDOW_BYTES));
    this.send(WINDOW_UPDATE, 0, 0, uint32(RECEIVE_WINDOW_BYTES));
    this.flush();
  }

  get isOpen(): boolean {
    return !this.socket.destroyed;
  }

  /** The connection must be open. `message` is Latin-1 text. `settle` gets the response, or why there is none. */
  start(path: string, message: string, settle: Call['settle']): Call {
    const unsent = `\0${uint32(message.length)}${message}`;
    const call = { id: this.nextId, received: [], settle, unsent, windowBytes: this.callWindowBytes };
    this.nextId += 2;
    this.calls.set(call.id, call);
    const target = this.header(':path', path) + this.header(':authority', this.authority);
    const grpc = this.header('content-type', 'application/grpc') + this.header('te', 'trailers');
    this.send(HEADERS, END_HEADERS, call.id, POST_HTTP + target + grpc);
    this.sending.add(call);
    this.sendData();
    if (this.nextId > STREAM_ID_MAX) this.close();
    return call;
  }

  /** Does nothing if the call has ended. */
  cancel(call: Call, why: Failure): void {
    if (!this.calls.has(call.id)) return;
    this.send(RST_STREAM, 0, call.id, uint32(CANCEL));
    this.end(call, why);
  }

  close(): void {
    this.socket.destroy();
    this.setReady(false);
    for (const call of this.calls.values()) this.end(call, CONNECTION);
  }

  /** Sends a header in full once, and then its index, as other clients do. Both texts are shorter than 127 bytes. */
  private header(name: string, value: string): string {
    const index = this.indexed.indexOf(value);
    if (index >= 0) return fromCharCode(0x80 + FIRST_DYNAMIC_INDEX + index);
    this.indexed.unshift(value);
    return fromCharCode(0x40, name.length) + name + fromCharCode(value.length) + value;
  }

  /** The frames of one turn of the event loop share a write. */
  private send(type: number, flags: number, id: number, payload: string): void {
    if (this.output === '') setImmediate(() => this.flush());
    this.output += uint32(256 * payload.length + type) + fromCharCode(flags) + uint32(id) + payload;
  }

  private flush(): void {
    if (this.isOpen) this.socket.write(this.output, 'latin1');
    this.output = '';
  }

  /** Sends as much as the server's windows allow. */
  private sendData(): void {
    for (const call of this.sending) {
      while (call.unsent !== '' && call.windowBytes > 0) {
        if (this.windowBytes <= 0) return;
        const bytes = Math.min(call.unsent.length, call.windowBytes, this.windowBytes, FRAME_BYTES_MAX);
        this.send(DATA, bytes === call.unsent.length ? END_STREAM : 0, call.id, call.unsent.slice(0, bytes));
        call.unsent = call.unsent.slice(bytes);
        call.windowBytes -= bytes;
        this.windowBytes -= bytes;
      }
      if (call.unsent === '') this.sending.delete(call);
    }
  }

  private read(chunk: Buffer): void {
    const input = this.input.length === 0 ? chunk : Buffer.concat([this.input, chunk]);
    let at = 0;
    while (at + FRAME_HEAD_BYTES <= input.length) {
      const length = input.readUIntBE(at, 3);
      // This is also how the response of an HTTP/1 server ends.
      if (length > FRAME_BYTES_MAX) return this.close();
      const end = at + FRAME_HEAD_BYTES + length;
      if (end > input.length) break;
      const payload = input.subarray(at + FRAME_HEAD_BYTES, end);
      this.receive(input.readUInt8(at + 3), input.readUInt8(at + 4), input.readUInt32BE(at + 5), payload);
      at = end;
    }
    this.input = input.subarray(at);
    this.sendData();
  }

  private receive(type: number, flags: number, id: number, payload: Buffer): void {
    const call = this.calls.get(id);
    if (type === DATA) {
      call?.received.push(payload);
      this.acknowledge(payload.length);
      if (call && flags & END_STREAM) this.end(call, GRPC_ERROR);
    } else if (type === HEADERS) {
      if (call && flags & END_STREAM) this.end(call, failureIn(payload) ?? messageIn(call.received));
    } else if (type === WINDOW_UPDATE) {
      if (id === 0) this.windowBytes += payload.readUInt32BE();
      else if (call) call.windowBytes += payload.readUInt32BE();
    } else if (type === RST_STREAM && call) this.end(call, GRPC_ERROR);
    else if (type === SETTINGS && !(flags & ACK)) this.applySettings(payload);
    else if (type === PING && !(flags & ACK)) this.send(PING, ACK, 0, payload.toString('latin1'));
    else if (type === GOAWAY) this.close();
  }

  private acknowledge(bytes: number): void {
    this.unacknowledgedBytes += bytes;
    if (this.unacknowledgedBytes < RECEIVE_WINDOW_BYTES / 2) return;
    this.send(WINDOW_UPDATE, 0, 0, uint32(this.unacknowledgedBytes));
    this.unacknowledgedBytes = 0;
  }

  private applySettings(settings: Buffer): void {
    for (let at = 0; at + SETTING_BYTES <= settings.length; at += SETTING_BYTES) {
      if (settings.readUInt16BE(at) !== INITIAL_WINDOW_SIZE) continue;
      const change = settings.readUInt32BE(at + 2) - this.callWindowBytes;
      for (const call of this.sending) call.windowBytes += change;
      this.callWindowBytes += change;
    }
    this.send(SETTINGS, ACK, 0, '');
    this.setReady(true);
  }

  private end(call: Call, result: Buffer | Failure): void {
    this.calls.delete(call.id);
    this.sending.delete(call);
    call.settle(result);
  }
}

function messageIn(parts: readonly Buffer[]): Buffer | Failure {
  const data = (parts.length === 1 && parts[0]) || Buffer.concat(parts);
  const isWhole = data.length >= MESSAGE_HEAD_BYTES && data.readUInt32BE(1) === data.length - MESSAGE_HEAD_BYTES;
  return isWhole ? data.subarray(MESSAGE_HEAD_BYTES) : GRPC_ERROR;
}

const { fromCharCode } = String;
const uint32 = (n: number): string => fromCharCode(n >>> 24, (n >>> 16) & 255, (n >>> 8) & 255, n & 255);
const setting = (id: number, value: number): string => fromCharCode(0, id) + uint32(value);
