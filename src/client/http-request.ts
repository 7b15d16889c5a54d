import { Agent, type ClientRequest, type IncomingMessage, request as overHttp, type RequestOptions } from 'node:http';
import { request as overHttps, Agent as SecureAgent } from 'node:https';
import type { Socket } from 'node:net';
import { type ConnectionOptions, type SecureContext, TLSSocket } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { messageOf } from '../errors.ts';

export interface HttpMessage {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

export interface HttpResponse {
  readonly status: number;
  /** Names in lower case. */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: Uint8Array;
}

/** Shorter than the server's idle timeout, so that no request races with the server closing the connection. */
const IDLE_MS = 4000;

export interface Credentials {
  readonly headers: Readonly<Record<string, string>>;
  /** Default: Node's own authorities. Cached, since creating one takes as long as a request. */
  readonly secureContext?: SecureContext;
  /** Default: the certificate must have the name or address in the URL. */
  readonly checkServerIdentity?: NonNullable<ConnectionOptions['checkServerIdentity']>;
}

const NO_CREDENTIALS: Credentials = { headers: {} };

/** The connection pool of a node, and the headers of all requests to it. */
export type Connections = Pick<RequestOptions, 'protocol' | 'host' | 'port' | 'auth' | 'agent'> &
  Pick<Credentials, 'headers'>;

export function connectionsTo(url: string, { headers, ...trust }: Credentials = NO_CREDENTIALS): Connections {
  const options = { keepAlive: true, timeout: IDLE_MS };
  const agent = url.startsWith('https:') ? new SecureAgent({ ...options, ...trust }) : new Agent(options);
  const { protocol, hostname: host, port, auth } = urlToHttpOptions(new URL(url));
  return { protocol, host, port, auth, agent, headers };
}

export interface NodeListener {
  heard(): void;
  /** Connecting, or a request, has taken this long. The kernel accepts connections even for a paused process. */
  roundTrip(tookMs: number): void;
}

export interface Sending {
  /** The body is sent only after the node's `100 Continue`, which shows that it is alive. */
  readonly expectsContinue?: boolean;
  /** Asked just before the node gets the whole request. False cancels it. */
  readonly maySend?: () => boolean;
}

/** One HTTP request. Must be followed by {@link readResponse} or by {@link HttpRequest.cancel}. */
export class HttpRequest {
  /** Whether the node may have the whole request, and apply it. */
  isSent = false;
  /** The head of the response. Rejects if the connection cannot be made, or breaks. */
  readonly head: Promise<IncomingMessage>;
  private readonly request: ClientRequest;

  constructor(connections: Connections, message: HttpMessage, listener: NodeListener, sending: Sending = {}) {
    const { expectsContinue = false, maySend } = sending;
    const { method, target, body } = message;
    const { protocol, host, port, auth, agent } = connections;
    // Node copies the options three times, so they are few.
    const request = (protocol === 'https:' ? overHttps : overHttp)({
      host,
      port,
      auth,
      agent,
      method,
      path: target,
      headers: headersFor(connections, message, expectsContinue),
    });
    this.request = request;
    const beganMs = performance.now();
    const heard = (): void => {
      listener.heard();
      listener.roundTrip(performance.now() - beganMs);
    };
    this.head = new Promise((resolve, reject) => {
      request.on('response', (incoming) => {
        heard();
        resolve(incoming);
      });
      request.on('error', reject);
    });
    const sendAll = (): void => {
      if (request.destroyed) return;
      if (maySend?.() === false) return this.cancel(new Error('another node has the request'));
      this.isSent = true;
      request.end(body);
    };
    if (expectsContinue) request.once('continue', heard).once('continue', sendAll);
    request.on('socket', (socket) => whenConnected(request, socket, listener, expectsContinue ? () => {} : sendAll));
  }

  cancel(reason: Error): void {
    this.request.destroy(reason);
  }

  unref(): void {
    this.request.socket?.unref();
    this.request.once('socket', (socket) => socket.unref());
  }
}

function headersFor(connections: Connections, message: HttpMessage, expectsContinue: boolean): Record<string, string> {
  const headers: Record<string, string> = Object.assign({}, connections.headers, message.headers);
  if (message.body !== undefined) headers['content-length'] = String(message.body.length);
  if (expectsContinue) headers.expect = '100-continue';
  return headers;
}

/** Calls `begin` once `socket` is connected. Until then the node has nothing of the request. */
function whenConnected(request: ClientRequest, socket: Socket, { roundTrip }: NodeListener, begin: () => void): void {
  if (request.reusedSocket) return begin();
  const beganMs = performance.now();
  socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', () => {
    roundTrip(performance.now() - beganMs);
    begin();
  });
}

export function readResponse(incoming: IncomingMessage, listener: NodeListener): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    incoming.on('data', (chunk: Buffer) => {
      listener.heard();
      chunks.push(chunk);
    });
    incoming.on('end', () => {
      resolve({ status: incoming.statusCode ?? 0, headers: headersOf(incoming), body: joined(chunks) });
    });
    incoming.on('error', reject);
  });
}

/** Sends a background request, which does not keep the process alive. Rejects without a response in this time. */
export async function getInBackground(
  connections: Connections,
  target: string,
  withinMs: number,
  listener: NodeListener = NOBODY,
): Promise<HttpResponse> {
  const request = new HttpRequest(connections, { method: 'GET', target, headers: {} }, listener);
  request.unref();
  const timer = setTimeout(() => request.cancel(new Error('no response in time')), withinMs);
  timer.unref();
  try {
    return await readResponse(await request.head, listener);
  } finally {
    clearTimeout(timer);
  }
}

const NOBODY: NodeListener = { heard: () => {}, roundTrip: () => {} };

export function headersOf({ headers }: IncomingMessage): HttpResponse['headers'] {
  const texts = new Map<string, string>();
  for (const name in headers) texts.set(name, String(headers[name]));
  return texts;
}

/** `ECONNREFUSED` and the like, otherwise the error's message. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof Error && 'code' in error && typeof error.code === 'string')) return messageOf(error);
  if (error.code === 'ERR_TLS_CERT_ALTNAME_INVALID') return `${messageOf(error)} Use a name that its certificate has`;
  return UNTRUSTED.has(error.code) ? `${error.code}: the client does not trust its certificate${REMEDY}` : error.code;
}

const REMEDY = '. Give it the one of its authority, as `ca`, or in a file that the variable NODE_EXTRA_CA_CERTS names';

/** OpenSSL's reasons for certificates of an authority that the client does not know. */
const UNTRUSTED: ReadonlySet<string> = new Set([
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
]);

/** Copies the chunks into memory of its own, since programs may keep the result. */
function joined(chunks: readonly Buffer[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}
