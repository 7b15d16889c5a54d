import { connect, isIP, type Socket } from 'node:net';
import { connect as connectSecurely } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import type { Credentials } from '../credentials.ts';
import { Connection, type ConnectionUser } from './connection.ts';
import { headerLines } from './request-head.ts';
import type { ResponseHead } from './response-head.ts';

/** Shorter than the server's idle timeout, so that no request races with the server closing the connection. */
const IDLE_MS = 4000;
/** Subtracted from a timeout that the server announces, for the same reason. */
const MARGIN_MS = 1000;
const SWEEP_EVERY_MS = 1000;

/** The connections to one node. Idle ones do not keep the process alive. */
export class ConnectionPool {
  /** The headers of all requests to the node. */
  readonly commonLines: string;
  private readonly url: URL;
  /** A stack, so that connections that are no longer needed expire. */
  private idle: Connection[] = [];
  private sweepTimer: NodeJS.Timeout | undefined;
  /** Shortens the TLS handshakes after the first. */
  private tlsSession: Buffer | undefined;

  constructor(
    url: string,
    private readonly credentials: Credentials = { headers: {} },
  ) {
    this.url = new URL(url);
    const { auth } = urlToHttpOptions(this.url);
    const basic = auth ? { authorization: `Basic ${Buffer.from(auth).toString('base64')}` } : {};
    this.commonLines = headerLines({ host: this.url.host, ...basic, ...credentials.headers });
  }

  /** An idle connection, or a new one. The user must {@link release} or close it. */
  acquire(user: ConnectionUser): Connection {
    const connection = this.takeIdle() ?? new Connection(this.connect());
    connection.user = user;
    connection.socket.ref();
    return connection;
  }

  /** `head`: of the last response on it. */
  release(connection: Connection, head: ResponseHead): void {
    connection.user = undefined;
    connection.expiresMs = performance.now() + idleMsAfter(head);
    connection.socket.unref().resume();
    this.idle.push(connection);
    this.sweepTimer ??= setInterval(() => this.sweep(), SWEEP_EVERY_MS).unref();
  }

  /** Does not rely on the sweep: timers are late in a process that was busy or suspended. */
  private takeIdle(): Connection | undefined {
    for (;;) {
      const connection = this.idle.pop();
      if (connection === undefined || isUsable(connection)) return connection;
      connection.close();
    }
  }

  private sweep(): void {
    for (const connection of this.idle) if (!isUsable(connection)) connection.close();
    this.idle = this.idle.filter(({ socket }) => !socket.destroyed);
    if (this.idle.length > 0) return;
    clearInterval(this.sweepTimer);
    this.sweepTimer = undefined;
  }

  private connect(): Socket {
    const { protocol, hostname, port } = this.url;
    const host = hostname.replace(/^\[|\]$/g, '');
    if (protocol === 'http:') return connect({ host, port: Number(port || 80) });
    const { headers: _, ...trust } = this.credentials;
    const servername = isIP(host) === 0 ? host : '';
    return connectSecurely({ host, port: Number(port || 443), servername, session: this.tlsSession, ...trust })
      .on('session', (session) => {
        this.tlsSession = session;
      })
      .on('error', () => {
        this.tlsSession = undefined;
      });
  }
}

const isUsable = ({ socket, expiresMs }: Connection): boolean => socket.readable && performance.now() < expiresMs;

function idleMsAfter({ headers }: ResponseHead): number {
  const seconds = headers.get('keep-alive')?.match(/\btimeout=(\d+)/)?.[1];
  return seconds === undefined ? IDLE_MS : Math.min(IDLE_MS, Number(seconds) * 1000 - MARGIN_MS);
}
