import { randomBytes } from 'node:crypto';

/**
 * A store that can be measured: how it is asked, and what it says of itself.
 */
export interface Store {
  /** "quorate" or "etcd". */
  readonly name: string;
  /** Strongest first. */
  readonly reads: readonly Way[];
  /** Strongest first. */
  readonly writes: readonly Way[];
  /** Undefined where the store is not asked over HTTP/1.1. */
  readonly dialect: HttpDialect | undefined;
  /** Quorate's bucket. */
  readonly bucket?: string;
  /**
   * A session that is connected. Rejects when that is not so after `timeoutMs`, which is also each request's deadline
   * afterwards.
   */
  open(address: string, options: SessionOptions): Promise<Session>;
  versionOf(address: string): Promise<string>;
  /** What a write that was acknowledged survives, in the store's own words. */
  durabilityOf(address: string): Promise<string>;
}

export interface Way {
  /** As the workload is called: "GET r=2", "linearizable range". */
  readonly label: string;
  /** What a session puts into the request. */
  readonly parameter: string;
  /**
   * What it can be compared with. `quorum`: what a majority holds, or what the leader says for it. `one`: whatever one
   * member has. `other`: with nothing.
   */
  readonly strength: 'quorum' | 'one' | 'other';
  /** Replicas that answer it, where a request can say so. */
  readonly replicas?: number;
}

/** The way of this strength, or the strongest that there is. */
export function wayOf(ways: readonly Way[], strength: Way['strength']): Way {
  const way = ways.find((one) => one.strength === strength) ?? ways[0];
  if (way === undefined) throw new Error('a store that can neither be read nor written');
  return way;
}

export function wayWith(ways: readonly Way[], replicas: number): Way {
  const way = ways.find((one) => one.replicas === replicas);
  if (way === undefined) throw new Error(`no way with ${replicas} replicas`);
  return way;
}

/**
 * How a store takes operations over HTTP: pure functions from an operation to a request, and from an answer to what it
 * means.
 */
export interface HttpDialect {
  read(key: string, way: Way): HttpRequest;
  /** `ttlS` and {@link delete}: of stores that churn is measured with. */
  write(key: string, value: Value, way: Way, ttlS?: number): HttpRequest;
  delete?(key: string, way: Way): HttpRequest;
  /** Reads `limit` keys with their values, in order, from `key` on. `end` is the first key beyond them. */
  scan?(key: string, limit: number, way: Way, end?: string): HttpRequest;
  /** A read whose answer tells what {@link writeAfter} needs. */
  readBeforeWrite(key: string, way: Way): HttpRequest;
  /**
   * A write that takes effect only upon what the answer `seen` showed (or, in Quorate, beside what it did not show).
   */
  writeAfter(key: string, value: Value, way: Way, seen: HttpAnswer): HttpRequest;
  /** Undefined: it succeeded. */
  failureOf(step: Step, answer: HttpAnswer): Failure | undefined;
}

export type Step = 'read' | 'scan' | 'write' | 'write-after';

export interface HttpRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A string is ASCII. */
  readonly body?: string | Buffer;
}

export interface HttpAnswer {
  readonly status: number;
  /** Status line and header lines, as they came. */
  readonly head: string;
  readonly body: Buffer;
}

export interface SessionOptions {
  readonly read: Way;
  readonly write: Way;
  readonly nextValue: () => Value;
  readonly timeoutMs: number;
  /** Gets the store's own words for an operation's failure, just before `run` returns it. */
  readonly explain?: (operation: Operation, text: string) => void;
}

/** What is written, and the same as it is written into JSON. */
export interface Value {
  readonly bytes: Buffer;
  readonly base64: string;
}

export const newValue = (bytes: Buffer): Value => ({ bytes, base64: bytes.toString('base64') });

/** Made before, with their base64: making one for each request would cost the client more than the request does. */
const VALUES = 64;

/**
 * Random values that are written in turn: a store that notices that a key already has the value may leave the write out,
 * and one that compresses would find the same value over and over.
 */
export function randomValues(valueBytes: number): () => Value {
  const values = Array.from({ length: VALUES }, () => newValue(randomBytes(valueBytes)));
  let turn = 0;
  return () => values[turn++ % VALUES] ?? newValue(randomBytes(valueBytes));
}

export type OperationKind = 'read' | 'scan' | 'update' | 'insert' | 'read-modify-write' | 'delete';

export interface Operation {
  readonly kind: OperationKind;
  readonly key: string;
  /** Of an update or insert: seconds until the value expires. */
  readonly ttlS?: number | undefined;
  /** Of a scan: the number of keys. */
  readonly limit?: number | undefined;
  /** Of a scan: it reads only keys before this one. */
  readonly end?: string | undefined;
}

/** One connection to one member: one operation at a time. */
export interface Session {
  /** False after a time-out or a broken connection: a session is not opened again. */
  readonly isOpen: boolean;
  /**
   * Undefined: it succeeded. Otherwise what came instead: an HTTP status, {@link TIMEOUT}, {@link CONNECTION},
   * {@link CONFLICT} (somebody else wrote between the read and the write of a read-modify-write), {@link NOT_FOUND} or
   * an error code of the store. Never rejects.
   */
  run(operation: Operation): Promise<Failure | undefined>;
  close(): void;
}

export type Failure = string;

export const TIMEOUT = 'timeout';
export const CONNECTION = 'connection';
export const CONFLICT = 'conflict';
export const NOT_FOUND = 'not-found';
/** Of a batch. */
export const ITEM_FAILED = 'item failed';

/** Whether a read has failed only because there is no value. */
export const isMiss = (failure: Failure | undefined): boolean => failure === NOT_FOUND || failure === '404';
