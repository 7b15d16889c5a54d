import type { Agent } from 'node:http';
import { type Answer, jsonOf, type Sent, send } from '../support/http-request.ts';

/** A request for one key of a bucket that refuses conflicts. */
export interface KeyRequest {
  readonly op: 'get' | 'put' | 'delete';
  readonly key: string;
  readonly value?: string;
  readonly ifMatch?: string;
  readonly ifNoneMatch?: string;
  readonly idempotencyKey?: string;
  /** Milliseconds since it was sent for the first time. */
  readonly idempotencyAge?: number;
  /** Query parameters. */
  readonly query: string;
}

/** What matters of the answer to it. */
export interface KeyAnswer {
  readonly status: number;
  readonly value: string | undefined;
  readonly etag: string | undefined;
  readonly fence: number | undefined;
  readonly code: string | undefined;
  readonly outcome: string | undefined;
  /** For people. */
  readonly text: string;
}

export interface Way {
  readonly port: number;
  readonly bucket: string;
  readonly agent: Agent;
  /** After so long the client gives up. */
  readonly withinMs: number;
}

/** Sends the request as it is. Rejects when the connection breaks, or when the client gives up. */
export async function askAlone(way: Way, request: KeyRequest, isHead = false): Promise<KeyAnswer> {
  const { op, key, value, query } = request;
  const method = isHead ? 'HEAD' : op.toUpperCase();
  const sent: Sent = { method, headers: headersOf(request), ...(value !== undefined && { body: value }) };
  const answer = await send(way.port, `/v1/kv/${way.bucket}/${key}?${query}`, { ...sent, ...way });
  const { 'content-type': type, etag, 'quorate-fence': fence } = answer.headers;
  const problem = type === 'application/problem+json' && !isHead ? jsonOf(answer) : {};
  const present = problem.present as { readonly value?: string } | undefined;
  return {
    status: answer.status,
    value: answer.status === 200 && !isHead ? answer.body.toString() : present?.value,
    etag: textOf(etag),
    fence: fence === undefined ? undefined : Number(fence),
    code: textOf(problem.code),
    outcome: textOf(problem.outcome),
    text: `${answer.status} ${answer.body.toString().slice(0, 300)}`,
  };
}

/** Sends it as the only item of a batch. Batches take another way through the nodes. */
export async function askInBatch(way: Way, { query, idempotencyAge, ...item }: KeyRequest): Promise<KeyAnswer> {
  const sent: Sent = {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', ...ageHeader(idempotencyAge) },
    body: JSON.stringify({ items: [item] }),
  };
  const answer = await send(way.port, `/v1/batch/${way.bucket}?${query}`, { ...sent, ...way });
  const { status, value, etag, fence, error } = itemIn(answer);
  const text = `in a batch: ${answer.body.toString().slice(0, 300)}`;
  return { status, value, etag, fence, code: error?.code, outcome: error?.outcome, text };
}

interface Item extends Pick<KeyAnswer, 'status' | 'value' | 'etag' | 'fence'> {
  readonly error?: { readonly code: string; readonly outcome?: string };
}

/** A batch that was refused as a whole is a problem like that of a single request. */
function itemIn(answer: Answer): Item {
  const body = jsonOf(answer);
  if (answer.status === 200) return (body.items as readonly [Item])[0];
  const { code, outcome } = body as { readonly code: string; readonly outcome?: string };
  const error = outcome === undefined ? { code } : { code, outcome };
  return { status: answer.status, value: undefined, etag: undefined, fence: undefined, error };
}

function headersOf({
  ifMatch,
  ifNoneMatch,
  idempotencyKey,
  idempotencyAge,
}: KeyRequest): Readonly<Record<string, string>> {
  return {
    ...(ifMatch !== undefined && { 'If-Match': ifMatch }),
    ...(ifNoneMatch !== undefined && { 'If-None-Match': ifNoneMatch }),
    ...(idempotencyKey !== undefined && { 'Idempotency-Key': idempotencyKey }),
    ...ageHeader(idempotencyAge),
  };
}

const ageHeader = (age: number | undefined) => (age === undefined ? {} : { 'Idempotency-Age': String(age) });

const textOf = (value: unknown): string | undefined => (typeof value === 'string' ? value : undefined);
