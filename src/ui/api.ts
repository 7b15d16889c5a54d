import { stringifyExact } from '../core/text/exact-json.ts';
import { describeMissingNodes, messageOf } from '../platform/contracts/errors.ts';
import { signal as shared } from './signal.ts';
import { token, tokenPrompt } from './token.ts';

export const servedBy = shared<string | undefined>(undefined);

/** The UI is at `/ui/`, perhaps behind a reverse proxy that adds a prefix. */
const ROOT = new URL('..', document.baseURI);
/** Longer than the maximum default timeout of the store, so that its own error arrives first. */
const TIMEOUT_MS = 15_000;

export class Problem extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
    readonly document: Readonly<Record<string, unknown>> = {},
  ) {
    super(message);
  }
}

export class Unreachable extends Error {}

export interface RequestOptions {
  readonly method?: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: BodyInit | undefined;
  readonly signal?: AbortSignal | undefined;
  readonly withinMs?: number | undefined;
}

/** Statuses in `expected` are not errors. Errors: {@link Problem}, {@link Unreachable}; those of the signal. */
export async function request(
  path: string,
  asked: RequestOptions = {},
  expected: readonly number[] = [],
): Promise<Response> {
  const { method = 'GET', headers = {}, body = null, signal, withinMs = TIMEOUT_MS } = asked;
  const sent = token.value;
  const credentials = sent === undefined ? {} : { Authorization: `Bearer ${sent}` };
  const limit = AbortSignal.timeout(withinMs);
  const response = await fetch(new URL(path.slice(1), ROOT), {
    method,
    headers: { ...credentials, ...headers },
    body,
    // With credentials, the browser would show its own login dialog when the node requires a token.
    credentials: 'omit',
    cache: 'no-store',
    signal: signal === undefined ? limit : AbortSignal.any([limit, signal]),
  }).catch((error: unknown) => {
    if (signal?.aborted === true) throw error;
    throw new Unreachable('The node does not respond.');
  });
  const node = response.headers.get('Quorate-Node') ?? undefined;
  if (node !== servedBy.value) servedBy.set(node);
  if (response.status < 400 || expected.includes(response.status)) return response;
  const problem = await problemOf(response);
  signal?.throwIfAborted();
  // The user may have entered another token since.
  if (problem.status === 401 && sent === token.value) tokenPrompt.set(problem.message);
  throw problem;
}

export async function getJson<T>(path: string, asked: RequestOptions = {}): Promise<T> {
  const response = await request(path, asked);
  return (await response.json()) as T;
}

export async function sendJson(
  method: 'PUT' | 'POST' | 'PATCH',
  path: string,
  body: unknown,
  headers: RequestOptions['headers'] = {},
): Promise<Response> {
  return request(path, {
    method,
    headers: { ...headers, 'Content-Type': 'application/json' },
    body: stringifyExact(body),
  });
}

async function problemOf(response: Response): Promise<Problem> {
  const document = await response.json().catch(() => ({}));
  const { code = '', detail = `The answer was ${response.status} ${response.statusText}` } = document;
  return new Problem(response.status, String(code), String(detail), document);
}

export function wordsOf(error: unknown): string {
  if (error instanceof Problem && error.code === 'forbidden')
    return `Your token does not allow this: ${error.message}.`;
  const nodes = error instanceof Problem ? describeMissingNodes(error.document) : '';
  return sentence(`${messageOf(error)}${nodes === '' ? '' : ` (${nodes})`}`);
}

/** Names of nodes are not capitalized: n3, not N3. */
export function sentence(text: string): string {
  const capital = /^[a-z]+(?= |:)/.test(text) ? text.charAt(0).toUpperCase() + text.slice(1) : text;
  return /[.!?]$/.test(capital) ? capital : `${capital}.`;
}
