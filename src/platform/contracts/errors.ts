/** Why a request is rejected or fails. Clients depend on these codes; docs/http.md describes each. */
export const ERROR_CODES = [
  'bad-parameter',
  'bad-key',
  'bad-bucket',
  'bad-context',
  'bad-header',
  'bad-body',
  'request-timeout',
  'not-supported',
  'not-found',
  'method-not-allowed',
  'not-acceptable',
  'value-too-large',
  'key-too-long',
  'headers-too-large',
  'unsupported-encoding',
  'unsupported-transfer-coding',
  'unsupported-media-type',
  'unauthorized',
  'forbidden',
  'forbidden-origin',
  'https-required',
  'forbidden-host',
  'conditional-unsupported',
  'idempotency-mismatch',
  'sibling-limit',
  'quota-exceeded',
  'wrong-type',
  'conflict',
  'precondition-failed',
  'patch-failed',
  'overloaded',
  'not-ready',
  'no-leader',
  'clock-skew',
  'quorum-impossible',
  'quorum-not-met',
  'deadline-exceeded',
  'disk-full',
  'storage-failed',
  'internal',
] as const;

export type ErrorCode = (typeof ERROR_CODES)[number];

/**
 * Causes that nodes act on, and that an error code does not tell apart.
 *
 * - `stale-timestamp`: an LWW write took so long to reach its owner that its timestamp is too old to be stored.
 * - `declined`: the node is neither starting nor overloaded, but lacks what this request needs, as it may in an outage.
 * - `cold-key`: the key is being read from the disk, and others in its message must not wait for that. Send it again, alone.
 */
export const SUBCODES = ['stale-timestamp', 'declined', 'cold-key'] as const;

export type Subcode = (typeof SUBCODES)[number];

/** What one node tells another of an error. Nodes compare only the codes: `message` is for people. */
export interface PeerError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly subcode?: Subcode | undefined;
}

/** The outcome of a failed write, which is never rolled back. */
export type WriteOutcome = 'not_applied' | 'unknown';

/**
 * Why a node did not count for a quorum:
 *
 * - `unreachable`, `timeout`: it is down, cut off or silent;
 * - `not-ready`, `overloaded`: it is starting, resyncing or behind with its work, which usually passes soon;
 * - `disk-full`: it has no space for the write;
 * - `declined`: it has responded, but cannot serve this request, for example because it reaches too few owners itself.
 */
export const FAILURE_CODES = ['unreachable', 'timeout', 'not-ready', 'overloaded', 'disk-full', 'declined'] as const;

export type FailureCode = (typeof FAILURE_CODES)[number];

export interface NodeFailure {
  readonly node: string;
  readonly code: FailureCode;
  /** For people. */
  readonly reason: string;
}

export const isMissedQuorum = (code: string): boolean =>
  code === 'quorum-impossible' || code === 'quorum-not-met' || code === 'deadline-exceeded';

/** Additional fields of the error's problem document. */
export interface ErrorDetails {
  readonly required?: number;
  readonly acked?: readonly string[];
  readonly failed?: readonly NodeFailure[];
  readonly pending?: readonly string[];
  /** After a missed quorum: the owners of the key, and whether its bucket is linearizable. */
  readonly owners?: readonly string[];
  readonly linearizable?: boolean;
  readonly outcome?: WriteOutcome;
  readonly retryable?: boolean;
  readonly epoch?: number;
  readonly field?: string;
  /** The index of the operation that has made a patch fail. */
  readonly operation?: number;
  /** The index of the item that has made a transaction fail. */
  readonly item?: number;
  readonly retryAfterS?: number;
  /** The current value, if a condition does not hold and the client has requested the value. */
  readonly present?: object;
  readonly explain?: object;
}

/** Names the nodes that a request has lacked: `n2: down; n3: no response yet`. Empty if the error names none. */
export function describeMissingNodes(nodes: {
  readonly failed?: readonly Omit<NodeFailure, 'code'>[];
  readonly pending?: readonly string[];
}): string {
  const { failed = [], pending = [] } = nodes;
  const silent = pending.map((node) => ({ node, reason: 'no response yet' }));
  return [...failed, ...silent].map(({ node, reason }) => `${node}: ${reason}`).join('; ');
}

/** A request that cannot be served. `message` is one sentence: the `detail` of the problem document. */
export class StoreError extends Error {
  override readonly name = 'StoreError';

  constructor(
    readonly code: ErrorCode,
    message: string,
    readonly details: ErrorDetails = {},
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** Why a node cannot start or must stop, with the exit code of the process. */
export class FatalError extends Error {
  override readonly name = 'FatalError';

  constructor(
    message: string,
    readonly exitCode = 1,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** Why a node cannot listen on its address, and the remedy. */
const LISTEN_ERRORS: Readonly<Record<string, (setting: string) => readonly [string, string]>> = {
  EADDRINUSE: (setting) => [
    'another process uses this address',
    `Stop that process, or change \`${setting}\` of this node in its configuration`,
  ],
  EACCES: (setting) => ['this user may not use this port', `Change \`${setting}\` of this node to 1024 or more`],
  EADDRNOTAVAIL: () => ['this machine does not have this address', 'Correct `host` or `bind` of this node'],
  ENOTFOUND: () => ['the host name is not known here', 'Correct `host` or `bind` of this node'],
};

/** `setting`: the one for the port. */
export function cannotListen(address: string, setting: 'http' | 'rpc', cause: NodeJS.ErrnoException): FatalError {
  const { code = '', message } = cause;
  const [why, advice] = LISTEN_ERRORS[code]?.(setting) ?? [message];
  const detail = advice === undefined ? why : `${why} (${code}). ${advice}`;
  return new FatalError(`cannot listen on ${address}: ${detail}`, 1, { cause });
}

export function firstLine(message: string): string {
  return message.split('\n', 1)[0]?.replace(/:$/, '') ?? message;
}

/** Undefined if the work fails with a `StoreError`. For work that is optional, or is tried again later. */
export function tryStore<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}
