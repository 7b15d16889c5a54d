import { operatorAt } from '../cluster/operator.ts';
import { openConnection } from './connection.ts';
import type {
  Failure,
  HttpAnswer,
  HttpDialect,
  HttpRequest,
  Operation,
  Session,
  SessionOptions,
  Step,
} from './store.ts';

export const isSuccess = ({ status }: HttpAnswer): boolean => status >= 200 && status < 300;

export async function openHttpSession(
  address: string,
  dialect: HttpDialect,
  options: SessionOptions,
): Promise<Session> {
  const connection = await connectHttp(address, options.timeoutMs);
  const { read, write, nextValue, explain } = options;
  const ask = async (operation: Operation, step: Step, request: HttpRequest): Promise<Failure | undefined> => {
    const answer = await connection.ask(request);
    if (typeof answer === 'string') return answer;
    const failure = dialect.failureOf(step, answer);
    if (failure !== undefined) explain?.(operation, answer.body.toString());
    return failure;
  };
  const readModifyWrite = async (operation: Operation): Promise<Failure | undefined> => {
    const { key } = operation;
    const seen = await connection.ask(dialect.readBeforeWrite(key, read));
    if (typeof seen === 'string') return seen;
    return (
      dialect.failureOf('read', seen) ??
      ask(operation, 'write-after', dialect.writeAfter(key, nextValue(), write, seen))
    );
  };
  return {
    get isOpen() {
      return connection.isOpen();
    },
    run(operation: Operation) {
      if (operation.kind === 'read-modify-write') return readModifyWrite(operation);
      return ask(operation, ...requestOf(dialect, operation, options));
    },
    close: () => connection.close(),
  };
}

/** Of an operation that is a single request. */
export function requestOf(
  dialect: HttpDialect,
  { kind, key, ttlS, limit = 1, end }: Operation,
  { read, write, nextValue }: SessionOptions,
): readonly [Step, HttpRequest] {
  if (kind === 'read') return ['read', dialect.read(key, read)];
  if (kind === 'update' || kind === 'insert') return ['write', dialect.write(key, nextValue(), write, ttlS)];
  const request = kind === 'scan' ? dialect.scan?.(key, limit, read, end) : dialect.delete?.(key, write);
  if (request === undefined) throw new Error(`this store cannot ${kind}`);
  return [kind === 'scan' ? kind : 'write', request];
}

export async function connectHttp(address: string, timeoutMs: number) {
  const common = Object.entries({ Host: new URL(address).host, ...operatorAt(address)?.headers });
  const commonHead = common.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  const { send, ...connection } = await openConnection(address, timeoutMs, new AnswerReader());
  const ask = ({ method, path, headers, body }: HttpRequest): Promise<HttpAnswer | Failure> => {
    let head = `${method} ${path} HTTP/1.1\r\n${commonHead}`;
    for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
    if (body !== undefined) head += `Content-Length: ${body.length}\r\n`;
    return typeof body === 'object' ? send(`${head}\r\n`, body) : send(`${head}\r\n${body ?? ''}`);
  };
  return { ...connection, ask };
}

const EMPTY: Buffer = Buffer.alloc(0);
const EMPTY_LINE = Buffer.from('\r\n\r\n');

/**
 * Puts the answers of one connection together, one at a time. It reads what the measured stores send to GET, PUT and
 * POST: a length, chunks or no body at all; an answer that ends with the connection is none. A parser of all of
 * HTTP/1.1 costs the client several times as much.
 */
export class AnswerReader {
  private received: Buffer = EMPTY;
  private head: { readonly status: number; readonly text: string; readonly length: number | 'chunked' } | undefined;

  /** The answer, when this was the end of it. Throws on what is no HTTP answer. */
  push(chunk: Buffer): HttpAnswer | undefined {
    this.received = this.received.length === 0 ? chunk : Buffer.concat([this.received, chunk]);
    this.head ??= this.readHead();
    if (this.head === undefined) return undefined;
    const { status, text, length } = this.head;
    if (length !== 'chunked' && this.received.length > length) throw new Error('more than one answer to one request');
    const isWhole = this.received.length === length;
    const body = length === 'chunked' ? wholeChunks(this.received) : isWhole ? this.received : undefined;
    if (body === undefined) return undefined;
    this.received = EMPTY;
    this.head = undefined;
    return { status, head: text, body };
  }

  isLast({ head }: HttpAnswer): boolean {
    return /\r\nconnection: *close/i.test(head);
  }

  private readHead(): typeof this.head {
    const end = this.received.indexOf('\r\n\r\n');
    if (end < 0) return undefined;
    const text = this.received.toString('latin1', 0, end);
    this.received = this.received.subarray(end + 4);
    if (!text.startsWith('HTTP/1.1 ')) throw new Error(`no HTTP answer: ${text.slice(0, 40)}`);
    const status = Number(text.slice(9, 12));
    if (status === 204 || status === 304) return { status, text, length: 0 };
    const length = /\r\ncontent-length: *(\d+)/i.exec(text)?.[1];
    if (length !== undefined) return { status, text, length: Number(length) };
    if (/\r\ntransfer-encoding: *chunked/i.test(text)) return { status, text, length: 'chunked' };
    throw new Error('an answer with neither a length nor chunks');
  }
}

/** Undefined: the last chunk is missing. */
function wholeChunks(received: Buffer): Buffer | undefined {
  // Behind the last chunk may be trailers, which say nothing here.
  if (!received.subarray(-EMPTY_LINE.length).equals(EMPTY_LINE)) return undefined;
  const chunks: Buffer[] = [];
  for (let at = 0; at < received.length; ) {
    const lineEnd = received.indexOf('\r\n', at);
    const size = Number.parseInt(received.toString('latin1', at, lineEnd), 16);
    if (lineEnd < 0 || Number.isNaN(size)) throw new Error('a chunk without a size');
    if (size === 0) return Buffer.concat(chunks);
    const start = lineEnd + 2;
    chunks.push(received.subarray(start, start + size));
    at = start + size + 2;
  }
  return undefined;
}
