import { describeMissingNodes, type WriteOutcome } from '../platform/contracts/errors.ts';

/** The problem document of a response, or the client's own error in the same shape. */
export interface ProblemFields {
  /**
   * An error code of the server, or of the client: `unreachable` (nothing was sent), `no-answer` (the connection broke
   * or the call timed out), `aborted`, `bad-answer` (not Quorate's), `incomplete` (a listing), `missing` and `siblings`
   * (a result is not one value), `not-idempotent` (the function of an update), or `bad-...` for invalid arguments and
   * JSON. Newer servers may add codes.
   */
  readonly code: string;
  readonly title: string;
  readonly detail: string;
  /** The HTTP status; missing if there was no response. */
  readonly status?: number;
  /** After `not_applied`, a write is safe to retry. */
  readonly outcome?: WriteOutcome;
  readonly retryable?: boolean;
  /** The parameter, header or field of the body that the node has rejected, such as `r` or `items.3.ttl`. */
  readonly field?: string;
  readonly epoch?: number;
  readonly required?: number;
  readonly acked?: readonly string[];
  /** `code` is `unreachable`, `timeout`, `not-ready`, `overloaded`, `disk-full` or `declined`. `reason` is for people. */
  readonly failed?: readonly { readonly node: string; readonly code?: string; readonly reason: string }[];
  readonly pending?: readonly string[];
  /** After a missed quorum: the owners of the key. */
  readonly owners?: readonly string[];
  /** After a missed quorum: whether the bucket is linearizable. */
  readonly linearizable?: boolean;
  /** The current value, if a counter would have left its bounds. Missing if the key has none, which counts as 0. */
  readonly present?: { readonly value: string };
  /** The index of the operation that has made a patch fail. */
  readonly operation?: number;
  /** The index of the item for which a transaction was refused. */
  readonly item?: number;
  /** From `Retry-After`. */
  readonly retryAfterS?: number;
}

/** A request that was not served. `message` is one human-readable line. */
export class ClientError extends Error {
  /** `AbortError` if the program has aborted the call, as in every API with an `AbortSignal`. */
  override readonly name: 'ClientError' | 'AbortError';

  constructor(
    readonly problem: ProblemFields,
    options?: ErrorOptions,
  ) {
    super(describeProblem(problem), options);
    this.name = problem.code === 'aborted' ? 'AbortError' : 'ClientError';
  }

  get code(): string {
    return this.problem.code;
  }

  get outcome(): WriteOutcome | undefined {
    return this.problem.outcome;
  }

  /** The index of the item for which a transaction was refused. */
  get item(): number | undefined {
    return this.problem.item;
  }
}

// A program may load this module twice, as an ES module and as CommonJS. `instanceof` holds for the errors of both.
const BRAND = Symbol.for('quorate.ClientError');
Object.defineProperty(ClientError.prototype, BRAND, { value: true });
Object.defineProperty(ClientError, Symbol.hasInstance, {
  value(this: unknown, value: unknown): boolean {
    return this === ClientError ? BRAND in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value);
  },
});

/** `Write quorum not met: 1 of 2 required acknowledgements (quorum-not-met), outcome unknown. n2: down. Check ...` */
function describeProblem(problem: ProblemFields): string {
  const { title, detail, code, outcome } = problem;
  const text = [title, detail].filter((part) => part !== '').join(': ');
  const line = `${text} (${code})${outcome === undefined ? '' : `, outcome ${outcome}`}`;
  const nodes = describeMissingNodes(problem);
  const isAboutNodes = nodes !== '' || code === 'quorum-impossible' || code === 'quorum-not-met';
  const sentences = [line, nodes, isAboutNodes ? 'Check the nodes with `quorate status`' : ''];
  return sentences
    .filter((sentence) => sentence !== '')
    .join('. ')
    .replace(/\s+/g, ' ')
    .trim();
}

export function withOutcome(error: ClientError, outcome: WriteOutcome): ClientError {
  if (error.outcome === outcome) return error;
  return new ClientError({ ...error.problem, outcome }, 'cause' in error ? { cause: error.cause } : {});
}

/** For a read in a batch, whose outcome concerns only writes. */
export function withoutOutcome(error: unknown): unknown {
  if (!(error instanceof ClientError) || error.outcome === undefined) return error;
  const { outcome: _, ...problem } = error.problem;
  return new ClientError(problem, 'cause' in error ? { cause: error.cause } : {});
}

export const badOption = (detail: string): ClientError => badArgument('bad-parameter', 'Bad option', detail);

/** The error for an argument that the client rejects itself, before anything is sent. */
export function badArgument(code: string, title: string, detail: string, options?: ErrorOptions): ClientError {
  return new ClientError({ code, title, detail, outcome: 'not_applied' }, options);
}

export const hasCode = (error: unknown, code: string): boolean => error instanceof ClientError && error.code === code;

/** The result of the call, or undefined if it fails with this code, and no attempt of it may have been applied. */
export function undefinedOn<Result>(code: string, call: Promise<Result>): Promise<Result | undefined> {
  return call.catch((error: unknown) => {
    if (error instanceof ClientError && error.code === code && error.outcome !== 'unknown') return undefined;
    throw error;
  });
}
