import type { Socket } from 'node:net';
import type { Registry } from 'prom-client';
import type { StoreApi } from '../admin/api.ts';
import type { NodeId } from '../core/ids.ts';
import type { Clock, Logger, Random } from '../ports.ts';
import type { Guard } from './guard.ts';
import type { BodyBudget, ConcurrencyLimit } from './load-limits.ts';
import type { SocketBacklog } from './socket-backlog.ts';

/** What the servers of all client protocols share. */
export interface Service {
  readonly api: StoreApi;
  readonly options: {
    readonly node: NodeId;
    readonly limits: ServiceLimits;
    readonly clock: Clock;
    readonly random: Random;
    readonly logger: Logger;
    /** The metrics of the whole node. */
    readonly metrics: Registry;
    /** The product's version. */
    readonly version: string;
  };
  /** Undefined if the node has no secret: then every client has full access. */
  readonly guard: Guard | undefined;
  readonly budget: BodyBudget;
  readonly backlog: SocketBacklog;
  readonly concurrency: ConcurrencyLimit;
  /** Requests that are being served. */
  inFlight: number;
  /** Undefined if a request, which is already counted in `inFlight`, may start immediately; otherwise resolves when it may. Errors: `overloaded`. */
  admit(isDataRequest: boolean): Promise<void> | undefined;
}

export interface ServiceLimits {
  /** The largest value, in bytes. */
  readonly valueBytes: number;
  /** The timeout of a request that specifies none, in ms. */
  readonly requestTimeoutMs: number;
  /** How long a client may stop reading, and how long it may take to complete a request, in ms. */
  readonly progressMs: number;
  /** The idle timeout of clients that have not authenticated, in ms. */
  readonly idleMs: number;
}

/** A client protocol other than HTTP on the same port. */
export interface OtherProtocol {
  /** Whether a connection that begins with these bytes uses the protocol. */
  matches(first: Uint8Array): boolean;
  take(socket: Socket, first: Buffer): void;
  /** The error for a client that connects without TLS where it is required. */
  readonly tlsRequiredError: string;
  /** Closes each connection as soon as its pending requests are answered. Call it repeatedly until all are closed. */
  closeIdle(): void;
  /** Closes all connections immediately. */
  closeAll(): void;
}
