import { connect, type Socket } from 'node:net';
import { Registry } from 'prom-client';
import type { Logger } from '../../src/platform/contracts/ports.ts';
import { systemClock } from '../../src/platform/system/system-clock.ts';
import { systemRandom } from '../../src/platform/system/system-random.ts';
import type { HttpOptions } from '../../src/server/http/http-context.ts';
import { DEFAULT_HTTP_LIMITS, type HttpLimits } from '../../src/server/http/http-limits.ts';
import { createHttpServer, type HttpServer } from '../../src/server/http/server.ts';
import { MemoryNodeApi } from './memory-node-api.ts';

/** A response, byte for byte. */
export interface TestResponse {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
  readonly text: string;
  /** The body as JSON; fails if it is invalid. */
  json(): unknown;
}

export interface LogRecord {
  readonly fields: object;
  readonly message: string;
}

/** A real server on a free loopback port over a store in memory, and what it logged as errors and warnings. */
export interface TestServer {
  readonly server: HttpServer;
  readonly store: MemoryNodeApi;
  readonly port: number;
  readonly errors: readonly LogRecord[];
  readonly warnings: readonly LogRecord[];
  /** One request on a connection of its own. */
  request(method: string, target: string, headers?: readonly string[], body?: string | Buffer): Promise<TestResponse>;
  /** Sends bytes as they are and reads until the server ends the connection. */
  raw(bytes: string | Buffer): Promise<TestResponse[]>;
  /** Whether the node still serves requests. */
  stillServes(): Promise<boolean>;
}

export async function startHttp(
  store = new MemoryNodeApi(),
  limits: Partial<HttpLimits> = {},
  more: Partial<HttpOptions> = {},
): Promise<TestServer> {
  const errors: LogRecord[] = [];
  const warnings: LogRecord[] = [];
  const server = unstartedServer(store, limits, errors, warnings, more);
  const { port } = await server.listen('127.0.0.1', 0);
  const raw = (bytes: string | Buffer): Promise<TestResponse[]> => readResponses(connectTo(port), bytes);
  const request: TestServer['request'] = async (method, target, headers = [], body) => {
    const [response] = await readResponses(
      connectTo(port),
      requestBytes(method, target, headers, body),
      method === 'HEAD',
    );
    if (response === undefined) throw new Error(`no answer to ${method} ${target}`);
    return response;
  };
  const stillServes = async (): Promise<boolean> => (await request('GET', '/healthz')).status === 200;
  return { server, store, port, errors, warnings, request, raw, stillServes };
}

export function unstartedServer(
  store: MemoryNodeApi,
  limits: Partial<HttpLimits>,
  errors: LogRecord[],
  warnings: LogRecord[] = [],
  more: Partial<HttpOptions> = {},
): HttpServer {
  return createHttpServer({ ...httpOptions(store, limits), logger: collectingLogger(errors, warnings), ...more });
}

export function httpOptions(store: MemoryNodeApi, limits: Partial<HttpLimits> = {}): HttpOptions {
  return {
    api: store,
    node: store.node,
    limits: { ...DEFAULT_HTTP_LIMITS, ...limits },
    clock: systemClock,
    random: systemRandom(),
    logger: collectingLogger([], []),
    version: '1.2.3',
    metrics: new Registry(),
  };
}

export function connectTo(port: number): Socket {
  return connect({ host: '127.0.0.1', port });
}

/** A complete request; it asks for the connection to be closed unless `headers` say otherwise. */
export function requestBytes(
  method: string,
  target: string,
  headers: readonly string[] = [],
  body?: string | Buffer,
): Buffer {
  const lines = [`${method} ${target} HTTP/1.1`, 'Host: node', ...headers];
  if (!headers.some((header) => /^connection:/i.test(header))) lines.push('Connection: close');
  if (body !== undefined) lines.push(`Content-Length: ${Buffer.byteLength(body)}`);
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), Buffer.from(body ?? '')]);
}

/** Writes, then reads until the server ends the connection. */
export function readResponses(socket: Socket, bytes: string | Buffer, isHead = false): Promise<TestResponse[]> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    socket.on('data', (chunk) => chunks.push(chunk));
    socket.once('error', reject);
    socket.once('close', () => resolve(parseResponses(Buffer.concat(chunks), isHead)));
    socket.write(bytes);
  });
}

/** Resolves with everything received once `enough` returns true. */
export function readUntil(socket: Socket, enough: (text: string) => boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    const take = (chunk: Buffer): void => {
      text += chunk.toString('latin1');
      if (!enough(text)) return;
      socket.off('data', take);
      resolve(text);
    };
    socket.on('data', take);
    socket.once('close', () => reject(new Error(`closed after: ${text}`)));
  });
}

/** Parses the responses in a stream; those to HEAD, and 1xx, 204 and 304, have no body. */
export function parseResponses(bytes: Buffer, isHead = false): TestResponse[] {
  const responses: TestResponse[] = [];
  for (let at = 0; at < bytes.length; ) {
    const end = bytes.indexOf('\r\n\r\n', at);
    if (end < 0) throw new Error(`half a head: ${bytes.toString('latin1', at)}`);
    const [statusLine = '', ...lines] = bytes.toString('latin1', at, end).split('\r\n');
    const status = Number(statusLine.split(' ')[1]);
    const headers = Object.fromEntries(lines.map(splitHeader));
    const hasBody = !isHead && status >= 200 && status !== 204 && status !== 304;
    const length = hasBody ? Number(headers['content-length']) : 0;
    const body = bytes.subarray(end + 4, end + 4 + length);
    if (body.length < length) throw new Error('half a body');
    responses.push({ status, headers, body, text: body.toString(), json: () => JSON.parse(body.toString()) });
    at = end + 4 + length;
  }
  return responses;
}

function splitHeader(line: string): [string, string] {
  const colon = line.indexOf(':');
  return [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim()];
}

function collectingLogger(errors: LogRecord[], warnings: LogRecord[]): Logger {
  const ignore = (): void => {};
  return {
    debug: ignore,
    info: ignore,
    warn: (fields, message) => warnings.push({ fields, message }),
    error: (fields, message) => errors.push({ fields, message }),
  };
}
