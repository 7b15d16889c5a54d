/** Reads responses, as docs/http.md describes them, into the terms of the reference. */

import type { TestResponse } from '../support/http-server.ts';
import { type Attempt, type Expiry, type Item, NEVER, VALUE } from './reference.ts';
import { HAS_VALUE, type KeyType } from './requests.ts';

/** What a read has shown of a key. */
export interface Shown {
  readonly items: readonly Item[];
  /** Undefined unless there is exactly one value. */
  readonly expiry: Expiry | undefined;
  readonly values: number;
}

export interface SiblingJson {
  readonly value: string;
  readonly expires?: string;
}

export interface ListingJson {
  readonly keys?: readonly string[];
  readonly items?: readonly { readonly key: string; readonly siblings: readonly SiblingJson[] }[];
  readonly cursor: string | null;
  readonly complete: boolean;
  readonly degraded?: true;
}

export function siblingsOf(response: TestResponse): readonly SiblingJson[] {
  if (response.status === 404) return [];
  if (response.status === 300) return (response.json() as { siblings: SiblingJson[] }).siblings;
  const { expires } = response.headers;
  return [{ value: response.text, ...(expires !== undefined && { expires }) }];
}

export function shownIn(siblings: readonly SiblingJson[], type: KeyType): Shown {
  const [only] = siblings;
  const expiry = only !== undefined && siblings.length === 1 ? expiryOf(only) : undefined;
  return { items: siblings.flatMap(({ value }) => itemsIn(value, type)), expiry, values: siblings.length };
}

/** The header `Expires` has whole seconds. */
function expiryOf({ expires }: SiblingJson): Expiry {
  return expires === undefined ? NEVER : { fromMs: Date.parse(expires) - 999, toMs: Date.parse(expires) + 999 };
}

function itemsIn(text: string, type: KeyType): readonly Item[] {
  if (type === 'value') return [{ field: VALUE, value: text.trimEnd() }, HAS_VALUE];
  type Field = Item['value'] | string[];
  const fields: Record<string, Field> = type === 'map' ? JSON.parse(text) : { [type]: JSON.parse(text) };
  return Object.entries(fields).flatMap(([field, values]) => [values].flat().map((value) => ({ field, value })));
}

export const hasFallbacks = ({ headers }: TestResponse): boolean =>
  /fallbacks=[1-9]/.test(headers['quorate-quorum'] ?? '');

/** No response at all leaves the outcome unknown, too. */
export function outcomeOf(response: TestResponse | undefined): Attempt['outcome'] | 'not applied' {
  if (response === undefined) return 'unknown';
  if (response.status >= 400) return problemIn(response).outcome === 'not_applied' ? 'not applied' : 'unknown';
  if (!hasFallbacks(response)) return 'exact';
  return /owners=0/.test(response.headers['quorate-quorum'] ?? '') ? 'only fallbacks' : 'owner and fallbacks';
}

/** Whether the response says that the cluster could not serve the request, as opposed to giving a result. */
export function isFailure(response: TestResponse): boolean {
  const { status } = response;
  return [429, 503, 504].includes(status) || (status === 409 && problemIn(response).code === 'sibling-limit');
}

const problemIn = (response: TestResponse) => response.json() as { code: string; detail: string; outcome?: string };

/** One line for the history. */
export function describeResponse(response: TestResponse | undefined): string {
  if (response === undefined) return 'no response';
  const { status, headers, text } = response;
  const { code, outcome, detail } = status >= 400 ? problemIn(response) : { code: undefined };
  const shown = status === 300 ? siblingsOf(response).map(({ value }) => value.trimEnd()) : [];
  const body = code === undefined ? shown.join(' | ') || text.replaceAll(/ {2,}/g, '').slice(0, 200) : code;
  const expires = headers['quorate-expires'] && `expires ${headers['quorate-expires'].slice(-10, -5)}`;
  const quorum = headers['quorate-quorum']?.match(/owners.*fallbacks=\d/)?.[0];
  return [status, body, outcome, status >= 500 && detail, expires, quorum && `(${quorum})`].filter(Boolean).join(' ');
}
