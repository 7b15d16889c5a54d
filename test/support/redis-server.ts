import type { Socket } from 'node:net';
import type { TlsOptions } from '../../src/server/http/connections/tls-port.ts';
import type { HttpOptions } from '../../src/server/http/http-context.ts';
import type { HttpLimits } from '../../src/server/http/http-limits.ts';
import { createHttpServer, type HttpServer } from '../../src/server/http/server.ts';
import { writePiece } from '../../src/server/redis/keys/write-piece.ts';
import { Relay } from '../../src/server/redis/pubsub/relay.ts';
import { ScriptExchange } from '../../src/server/redis/scripts/script-exchange.ts';
import { RedisServer } from '../../src/server/redis/server.ts';
import { connectTo, httpOptions } from './http-server.ts';
import { MemoryNodeApi } from './memory-node-api.ts';

/** Starts a real server for both protocols, with a store in memory. */
export async function startRedis(
  store = new MemoryNodeApi(),
  limits: Partial<HttpLimits> = {},
  more: Partial<HttpOptions> = {},
  secure?: TlsOptions,
): Promise<{ readonly server: HttpServer; readonly port: number; readonly store: MemoryNodeApi }> {
  const options = { ...httpOptions(store, limits), writePiece, ...more };
  const alone = { ...options, calls: { call() {} }, peers: () => [], isUp: () => false };
  const askNodes = () => Promise.reject(new Error('a store in memory has no peers'));
  const sharing = { relay: new Relay(alone), scripts: new ScriptExchange({ ...alone, askNodes }) };
  const server = createHttpServer(options, secure, (service) => new RedisServer(service, sharing));
  const { port } = await server.listen('127.0.0.1', 0);
  return { server, port, store };
}

export const encoded = (line: string | readonly string[]): string => {
  const args = typeof line === 'string' ? line.split(' ') : line;
  return `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;
};

/** A client that sends raw commands and returns raw replies. */
export class TestClient {
  readonly socket: Socket;
  isClosed = false;
  private received = '';
  private waiting: (() => void) | undefined;

  constructor(port: number, socket: Socket = connectTo(port)) {
    this.socket = socket;
    this.socket.on('data', (chunk: Buffer) => {
      this.received += chunk.toString('latin1');
      this.waiting?.();
    });
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.isClosed = true;
      this.waiting?.();
    });
  }

  /** Sends the commands as one pipeline, and returns all replies before that of the closing `ECHO`. */
  async ask(...lines: readonly (string | readonly string[])[]): Promise<string> {
    this.socket.write([...lines, 'ECHO =end='].map(encoded).join(''), 'latin1');
    return this.until('$5\r\n=end=\r\n');
  }

  /** Returns the input before this text. */
  async until(text: string): Promise<string> {
    for (let from = 0; ; ) {
      const end = this.received.indexOf(text, from);
      if (end >= 0) {
        const before = this.received.slice(0, end);
        this.received = this.received.slice(end + text.length);
        return before;
      }
      if (this.isClosed) throw new Error(`closed after: ${this.received}`);
      from = Math.max(0, this.received.length - text.length);
      await this.more();
    }
  }

  /** Returns all input until the server closes the connection. */
  async rest(): Promise<string> {
    while (!this.isClosed) await this.more();
    return this.received;
  }

  close(): void {
    this.socket.destroy();
  }

  private more(): Promise<void> {
    return new Promise((resolve) => {
      this.waiting = resolve;
    });
  }
}
