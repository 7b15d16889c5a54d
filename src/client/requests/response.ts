import { bufferOf } from '../../core/bytes.ts';
import type { WriteOutcome } from '../../platform/contracts/errors.ts';
import { definedFields } from '../calls/defined-fields.ts';
import { ClientError, type ProblemFields, withOutcome } from '../client-error.ts';
import type { HttpResponse } from '../http/http-response.ts';

export interface NodeResponse extends HttpResponse {
  readonly url: string;
  readonly isWrite: boolean;
  /** Whether the request was rejected before its body was sent. */
  readonly isUnsent?: boolean;
  /** Whether an earlier attempt at the same request may have been applied. */
  readonly followsUnknown?: boolean;
  /** Whether the option `degrade` has lowered the request's quorum. */
  readonly isDegraded?: boolean;
}

export type Fields = Readonly<Record<string, unknown>>;

/** The response's document, which must have these fields. */
export function documentOf<View>(response: NodeResponse, ...required: readonly (keyof View & string)[]): View {
  const fields = fieldsOf(jsonOf(response));
  const missing = required.find((name) => fields[name] === undefined);
  if (missing !== undefined) throw badResponse(response, `a document without "${missing}"`);
  return fields as View;
}

/** A missing key is an ordinary result of a read. This avoids an error for it, whose stack trace is expensive. */
export const isNotFound = (response: NodeResponse): boolean =>
  response.status === 404 && fieldsOf(jsonOf(response)).code === 'not-found';

/** Converts the problem document into an error. Never fails: a response without one is described by its status. */
export function problemOf(response: NodeResponse): ClientError {
  const isProblem = response.headers.get('content-type')?.toLowerCase().startsWith('application/problem+json');
  return describedProblem(isProblem ? fieldsOf(jsonOf(response)) : {}, response);
}

/** A node states no outcome if it rejects a request before it knows that it is a write, as for a head that is too large. */
export function writeProblemOf(response: NodeResponse): ClientError {
  const error = problemOf(response);
  return withOutcome(error, error.outcome ?? (response.status < 500 ? 'not_applied' : 'unknown'));
}

/** A node states no outcome for a change of the cluster. One that it has proposed can be committed after its error. */
export function changeProblemOf(response: NodeResponse): ClientError {
  const error = problemOf(response);
  const mayBeProposed = response.status >= 500 && error.code !== 'not-ready';
  return mayBeProposed ? withOutcome(error, error.outcome ?? 'unknown') : error;
}

/** `status`: that of the item, for an error in a batch. */
export function describedProblem(fields: Fields, response: NodeResponse, status = response.status): ClientError {
  const { code, title, detail, outcome, retryable, field, epoch, required, acked, owners, linearizable } = fields;
  if (typeof code !== 'string') return badResponse(response, `status ${status} without a problem document`);
  const retryAfterS = Number(fields.retryAfter ?? response.headers.get('retry-after') ?? Number.NaN);
  const problem: ProblemFields = {
    code,
    title: typeof title === 'string' ? title : `Status ${status}`,
    detail: typeof detail === 'string' ? detail : '',
    status,
    ...definedFields({
      outcome: outcomeOf(outcome),
      retryable: typeof retryable === 'boolean' ? retryable : undefined,
      field: typeof field === 'string' ? field : undefined,
      epoch: typeof epoch === 'number' ? epoch : undefined,
      required: typeof required === 'number' ? required : undefined,
      acked: Array.isArray(acked) ? acked.map(String) : undefined,
      owners: Array.isArray(owners) ? owners.map(String) : undefined,
      linearizable: typeof linearizable === 'boolean' ? linearizable : undefined,
      retryAfterS: Number.isFinite(retryAfterS) ? retryAfterS : undefined,
    }),
    ...detailsIn(fields),
  };
  return new ClientError(problem);
}

function detailsIn(fields: Fields): Pick<ProblemFields, 'failed' | 'pending' | 'present' | 'operation' | 'item'> {
  const { failed, pending, present, operation, item } = fields;
  const { value } = fieldsOf(present);
  return definedFields({
    pending: Array.isArray(pending) ? pending.map(String) : undefined,
    failed: Array.isArray(failed) ? failed.map(failureOf) : undefined,
    operation: typeof operation === 'number' ? operation : undefined,
    item: typeof item === 'number' ? item : undefined,
    present: typeof value === 'string' ? { value } : undefined,
  });
}

export function outcomeOf(outcome: unknown): WriteOutcome | undefined {
  return outcome === 'not_applied' || outcome === 'unknown' ? outcome : undefined;
}

function failureOf(failure: unknown): { node: string; code?: string; reason: string } {
  const { node, code, reason } = fieldsOf(failure);
  return { node: String(node), ...(typeof code === 'string' && { code }), reason: String(reason) };
}

/** For a response that is not from Quorate. If its sender had the body of a write, it may have forwarded it. */
/** What the error about a malformed response needs of it. */
export type ResponseFacts = Pick<NodeResponse, 'status' | 'isWrite' | 'isUnsent'>;

export function badResponse({ status, isWrite, isUnsent }: ResponseFacts, detail: string): ClientError {
  const outcome = isWrite ? ({ outcome: isUnsent ? 'not_applied' : 'unknown' } as const) : {};
  return new ClientError({ code: 'bad-answer', title: 'Not a response from Quorate', detail, status, ...outcome });
}

export function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? { ...value } : {};
}

export function jsonOf({ body }: Pick<NodeResponse, 'body'>): unknown {
  try {
    return JSON.parse(bufferOf(body).toString('utf8'));
  } catch {
    return undefined;
  }
}
