import http, { type ClientRequest, type RequestOptions } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import type { Credentials } from '../requests/credentials.ts';

export interface HttpMessage {
  readonly method: string;
  readonly target: string;
  /** Names in lower case. Values have one character for each byte. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

/** Shorter than the server's idle timeout, so that no request races with the server closing the connection. */
const IDLE_MS = 4000;
/** The limit for the head of a response, which has a value's metadata and context. */
const HEAD_BYTES_MAX = 256 * 1024;

/** The connections to one node. Idle ones do not keep the process alive. */
export class ConnectionPool {
  /** Its `request` is looked up for each call, since tracing, mocks and proxy agents replace that function. */
  private readonly module: typeof http | typeof https;
  private readonly agent: http.Agent;
  private readonly address: RequestOptions;
  /** Sent with each request too, since tools such as global-agent replace its agent. */
  private readonly trust: Omit<Credentials, 'headers'> | undefined;
  private readonly commonHeaders: HttpMessage['headers'];
  /** When each connection may no longer be reused, by `performance.now()`. */
  private readonly expiresMs = new WeakMap<Socket, number>();

  constructor(url: string, { headers, ...trust }: Credentials = { headers: {} }) {
    this.address = urlToHttpOptions(new URL(url));
    const { protocol, auth } = this.address;
    this.module = protocol === 'https:' ? https : http;
    this.agent = new this.module.Agent({ keepAlive: true, timeout: IDLE_MS, ...trust });
    this.trust = trust.ca === undefined ? undefined : trust;
    this.commonHeaders = auth
      ? { authorization: `Basic ${Buffer.from(auth).toString('base64')}`, ...headers }
      : headers;
  }

  /** Begins a request, which the caller must end or destroy. Throws for characters that HTTP forbids. */
  request(message: HttpMessage): ClientRequest {
    this.closeExpired();
    const { method, target: path, body } = message;
    const headers: Record<string, string> = Object.assign({}, this.commonHeaders, message.headers);
    if (body !== undefined) headers['content-length'] = String(body.length);
    const { agent } = this;
    const { hostname: host, port } = this.address;
    // Node copies the options three times, so they are few.
    const options = { host, port, agent, method, path, headers, maxHeaderSize: HEAD_BYTES_MAX };
    const request = this.module.request(Object.assign(options, this.trust));
    // By default, Node silently drops headers beyond a certain number.
    request.maxHeadersCount = 0;
    return request;
  }

  markIdle(socket: Socket): void {
    this.expiresMs.set(socket, performance.now() + (socket.timeout || IDLE_MS));
  }

  /**
   * The agent's timers are late in a process that was busy or suspended. A write on a connection that the server has
   * closed meanwhile would have an unknown outcome.
   */
  private closeExpired(): void {
    const nowMs = performance.now();
    const [oldestFirst = []] = Object.values(this.agent.freeSockets);
    for (const socket of oldestFirst) {
      if (nowMs < (this.expiresMs.get(socket) ?? 0)) return;
      socket.destroy();
    }
  }
}
