import type { Socket } from 'node:net';
import { Semaphore } from '../../core/semaphore.ts';
import type { OtherProtocol, Service } from '../serving/service.ts';
import { WaitingClients } from './blocking/waiting-clients.ts';
import { Connection, type ConnectionDeps } from './connection/connection.ts';
import { describeClient } from './connection/session-commands.ts';
import type { RedisSharing } from './create-sharing.ts';
import { RecentKeyCounts } from './discovery/recent-key-counts.ts';
import { COMMANDS } from './dispatch/command-table.ts';
import { Buckets } from './keys/buckets.ts';
import { RedisMetrics } from './metrics.ts';
import { beginsWithCommand } from './protocol/inline-command.ts';
import { encodeReply, Failure } from './protocol/reply.ts';
import { Sentinel } from './sentinel/sentinel.ts';

const POLL_MS = 1000;
const SENTINEL_POLL_MS = 100;
const KEEP_ALIVE_MS = 60_000;
/** Each takes up to 64 MiB while it is built. */
const LONG_REPLIES_MAX = 2;

const isCommand = (word: string): boolean => COMMANDS.get(word)?.flags.includes('not-first-inline') === false;

/** Serves Redis clients on the HTTP port. */
export class RedisServer implements OtherProtocol {
  readonly tlsRequiredError = encodeReply(
    new Failure(
      'ERR this cluster accepts only encrypted connections: begin the URL with rediss://, and trust the certificate that `quorate ca` prints',
    ),
    2,
  );
  readonly connections = new Set<Connection>();
  /** What all connections share. */
  readonly deps: ConnectionDeps;
  /** Connections whose replies are sent at the end of this event-loop tick. */
  private unsent = new Set<Connection>();
  /** They run while there are connections. */
  private timers: readonly NodeJS.Timeout[] = [];

  constructor(service: Service, { relay, scripts }: RedisSharing) {
    const { connections } = this;
    const buckets = new Buckets(service.api, service.options.clock);
    this.deps = {
      service,
      buckets,
      longReplies: new Semaphore(LONG_REPLIES_MAX),
      relay,
      sentinel: new Sentinel(service, () => connections),
      scripts,
      waiting: new WaitingClients({ service, buckets }),
      metrics: new RedisMetrics(service.options.metrics, () => connections.size, relay),
      keyCounts: new RecentKeyCounts(service),
      clients: () => Array.from(connections, ({ session }) => describeClient(session)),
      sendSoon: (connection) => this.sendSoon(connection),
    };
  }

  matches(first: Uint8Array): boolean {
    return beginsWithCommand(first, isCommand);
  }

  take(socket: Socket, first: Buffer): void {
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    const connection = new Connection(socket, this.deps, ++this.deps.metrics.accepted);
    this.connections.add(connection);
    if (this.connections.size === 1) this.startPolling();
    socket.once('close', () => {
      this.connections.delete(connection);
      if (this.connections.size === 0) this.stopPolling();
    });
    connection.read(first);
  }

  closeIdle(): void {
    // Subscribers learn of the next master before they are disconnected.
    if (this.connections.size > 0) this.deps.sentinel.poll();
    for (const connection of this.connections) connection.end();
  }

  closeAll(): void {
    for (const connection of this.connections) connection.destroy();
  }

  private startPolling(): void {
    const { sentinel } = this.deps;
    sentinel.poll();
    this.timers = [
      setInterval(() => this.poll(), POLL_MS).unref(),
      setInterval(() => sentinel.poll(), SENTINEL_POLL_MS).unref(),
    ];
  }

  private stopPolling(): void {
    for (const timer of this.timers) clearInterval(timer);
    this.deps.sentinel.reset();
  }

  private poll(): void {
    for (const connection of this.connections) connection.tick(POLL_MS);
  }

  /** Batches replies to everything that has arrived together, to save writes. */
  private sendSoon(connection: Connection): void {
    if (this.unsent.size === 0) setImmediate(() => this.sendAll());
    this.unsent.add(connection);
  }

  private sendAll(): void {
    const { unsent } = this;
    this.unsent = new Set();
    for (const connection of unsent) connection.send();
  }
}
