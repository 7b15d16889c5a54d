/** Reads one key, and follows its changes. Uses batches, whose responses have all properties of a value. */

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { parseExact } from '../../core/text/exact-json.ts';
import { Problem, type RequestOptions, request, sendJson, Unreachable } from '../api.ts';
import { draftOf, EMPTY, fieldsOf, haveSameExpiries } from './draft.ts';
import { withOwnExpiry } from './hash-expiry.ts';
import type { Version } from './value-text.ts';

export interface Seen {
  readonly versions: readonly Version[];
  readonly context?: string;
  readonly etag?: string;
  /** The description of a Redis collection that is too large to read. It has an ETag, but no versions. */
  readonly tooLarge?: string;
  /** The expiry that an emptied set or map keeps. */
  readonly keptExpires?: string;
}

export const exists = ({ versions, tooLarge }: Seen): boolean => versions.length > 0 || tooLarge !== undefined;

interface Result extends Partial<Version>, Pick<Seen, 'context' | 'etag'> {
  readonly status: number;
  readonly siblings?: readonly Version[];
  readonly error?: { readonly code: string; readonly detail: string };
  readonly explain?: unknown;
}

/** `query`: the quorum, if it is not the bucket's default. */
export async function readKey(bucket: string, key: string, query = ''): Promise<Seen> {
  return seenIn(await operate(bucket, { op: 'get', key }, [404], query));
}

/** Like {@link readKey}, but a collection that is too large is described. */
export async function inspectKey({ bucket, key }: Address, query = ''): Promise<Seen> {
  try {
    return await readKey(bucket, key, query);
  } catch (error) {
    if (!(error instanceof Problem && error.code === 'value-too-large')) throw error;
    const path = `/v1/collections/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`;
    const { headers } = await request(path, { method: 'HEAD' });
    return { versions: [], etag: headers.get('ETag') ?? '', tooLarge: error.message };
  }
}

export interface Address {
  readonly bucket: string;
  readonly key: string;
}

/**
 * Writes the `seen` value again, or a new text if there is none, and returns the explanation of the request. `query`:
 * the quorum. With `r`, the write has no context. Errors: those of a write, and an Error unless the key has a single plain value.
 */
export async function writeAgain({ bucket, key }: Address, seen: Seen, query: string, r?: number): Promise<unknown> {
  const [only] = seen.versions;
  if (seen.versions.length > 1) throw new Error('The key has several values: merge them first.');
  if (only?.type !== undefined) throw new Error(`The key is a ${only.type}: choose one with a plain value.`);
  const draft = only === undefined ? { ...EMPTY, value: new Date().toISOString() } : draftOf(only);
  const replaces = r === undefined ? { idempotencyKey: newName(), ...conditionOf(seen) } : { r };
  const item = { op: 'put', key, ...fieldsOf(draft), ...replaces };
  return (await operate(bucket, item, [], `?${query}&explain=true`)).explain;
}

/** `crypto.randomUUID` exists only in a secure context: over HTTPS, or from this machine. */
export function newName(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Linearizable buckets use ETags (compare-and-set), and have no contexts. */
export function conditionOf({ context, etag }: Seen): object {
  if (context !== undefined) return { context };
  return etag === undefined ? { ifNoneMatch: '*' } : { ifMatch: etag };
}

/**
 * Compares values, because contexts differ between reads of the same value: they also cover deleted ones. A new expiry
 * does not make it another value.
 */
export function isSameValue(one: Seen, other: Seen): boolean {
  const nameOf = ({ versions, tooLarge, etag }: Seen): string =>
    JSON.stringify(
      tooLarge === undefined
        ? versions.map(({ lastModified, value, valueBase64 }) => [lastModified, value, valueBase64])
        : etag,
    );
  return nameOf(one) === nameOf(other);
}

/** Sends a batch of one item. Statuses in `expected` are not errors. */
export async function operate(
  bucket: string,
  item: object,
  expected: readonly number[],
  query = '',
  headers: RequestOptions['headers'] = {},
): Promise<Result> {
  const path = `/v1/batch/${encodeURIComponent(bucket)}${query}`;
  const response = await sendJson('POST', path, { items: [item] }, headers).catch((error: unknown) => {
    throw error instanceof Problem ? new Problem(error.status, error.code, labelled(error), error.document) : error;
  });
  const { items } = parseExact(await response.text()) as { readonly items: readonly [Result] };
  const [result] = items;
  if (result.status < 400 || expected.includes(result.status)) return result;
  const { status, error } = result;
  throw new Problem(status, error?.code ?? '', error?.detail ?? `status ${status}`, { ...result, ...error });
}

const LABELS: Readonly<Record<string, string>> = {
  'items.0.ttl': 'Expires after',
  'items.0.contentType': 'Content type',
};

/** The node names a field of the batch, such as `items.0.ttl`. The user knows its label, if it has one. */
function labelled({ message, document: { field } }: Problem): string {
  if (typeof field !== 'string' || !field.startsWith('items.0')) return message;
  const label = LABELS[field];
  return message.replace(`${field}: `, label === undefined ? '' : `${label}: `);
}

function seenIn({ status, siblings, context, etag, ...version }: Result): Seen {
  const versions = (siblings ?? (status === 200 ? [version as Version] : [])).map(withOwnExpiry);
  const kept = status === 404 && version.expires !== undefined && { keptExpires: version.expires };
  return { versions, ...(context !== undefined && { context }), ...(etag !== undefined && { etag }), ...kept };
}

/** Whether too few nodes may have responded to a read. If the node waits for them longer than the UI, it seems silent. */
export function lacksQuorum(error: unknown): boolean {
  return error instanceof Unreachable || (error instanceof Problem && [503, 504].includes(error.status));
}

export interface KeyState {
  readonly seen: Seen | undefined;
  readonly error: unknown;
  readonly read: () => Promise<void>;
  /** Discards `seen`, which a write has made outdated. */
  readonly forget: () => void;
}

/** An owner reports a write before the others have it, so an immediate read may miss it. */
const SECOND_READ_MS = 1000;
/** The polling interval if the node has no change feed, or the key has no quorum. */
const POLL_MS = 4000;
/** The polling interval while the key has a quorum. */
const CHECK_MS = 10_000;
/** A change feed sends a line at least every 10 s. */
const SILENT_MS = 15_000;
const TIMER_MS_MAX = 2 ** 31 - 1;
const DAY_MS = 86_400_000;

export function useKey({ bucket, key }: Address): KeyState {
  const [seen, setSeen] = useState<Seen | undefined>(undefined);
  const [error, setError] = useState<unknown>(undefined);
  const latestRead = useRef(0);
  /** Results of reads up to this one are ignored. */
  const outdatedRead = useRef(0);
  const read = useCallback(async () => {
    const readId = ++latestRead.current;
    const [found, failed] = await inspectKey({ bucket, key }).then(
      (found) => [found, undefined] as const,
      (error: unknown) => [undefined, error] as const,
    );
    if (readId <= outdatedRead.current) return;
    outdatedRead.current = readId;
    setError(failed);
    if (found !== undefined) setSeen((before) => (before && isUnchanged(before, found) ? before : found));
  }, [bucket, key]);
  useEffect(() => {
    const ended = new AbortController();
    void read();
    void follow({ bucket, key }, read, ended.signal);
    return () => {
      ended.abort();
      outdatedRead.current = latestRead.current;
    };
  }, [bucket, key, read]);
  useEffect(() => {
    // The change feed may stay open through an outage, and reports neither the loss of the quorum nor its return.
    const timer = setInterval(() => document.hidden || read(), lacksQuorum(error) ? POLL_MS : CHECK_MS);
    return () => clearInterval(timer);
  }, [error, read]);
  const ends = [seen?.keptExpires, ...(seen?.versions ?? []).map(({ expires }) => expires)];
  const endMs = Math.min(...ends.flatMap((end) => (end === undefined ? [] : Date.parse(end))));
  useEffect(() => {
    if (endMs === Number.POSITIVE_INFINITY) return;
    // The clocks of nodes and browser may differ.
    const timer = setTimeout(read, Math.min(TIMER_MS_MAX, Math.max(SECOND_READ_MS, endMs - Date.now() + 200)));
    return () => clearTimeout(timer);
  }, [endMs, seen, read]);
  const forget = (): void => {
    outdatedRead.current = latestRead.current;
    setSeen(undefined);
  };
  return { seen, error, read, forget };
}

/** Contexts grow even if the value does not change. The later one would be correct, but would cause a render. */
const isUnchanged = (before: Seen, found: Seen): boolean =>
  before.versions.length > 0 &&
  before.etag === found.etag &&
  isSameValue(before, found) &&
  haveSameExpiries(before.versions, found.versions);

/** Reads whenever the key has changed, and after each interruption of the change feed. Ends with the signal. */
async function follow(address: Address, read: () => Promise<void>, signal: AbortSignal): Promise<void> {
  let isRejected = false;
  while (!signal.aborted) {
    if (!document.hidden && !isRejected) {
      await followChanges(address, throttled(read, signal), signal).catch((error: unknown) => {
        isRejected = error instanceof Problem && error.status < 429;
      });
    }
    await new Promise((resolve) => setTimeout(resolve, document.hidden ? 250 : POLL_MS));
    if (!signal.aborted && !document.hidden) await read();
  }
}

/** Follows the bucket's change feed for this key, until it is interrupted or the tab is hidden. */
async function followChanges({ bucket, key }: Address, notify: () => void, signal: AbortSignal): Promise<void> {
  const ended = new AbortController();
  const end = (): void => ended.abort();
  const hide = (): void => {
    if (document.hidden) end();
  };
  document.addEventListener('visibilitychange', hide);
  let silence = setTimeout(end, SILENT_MS);
  try {
    const path = `/v1/changes/${encodeURIComponent(bucket)}?values=false&prefix=${encodeURIComponent(key)}`;
    const response = await request(path, { signal: AbortSignal.any([signal, ended.signal]), withinMs: DAY_MS });
    const lines = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    // The key may have changed before the feed started.
    notify();
    for (let next = await lines?.read(); next?.done === false; next = await lines?.read()) {
      clearTimeout(silence);
      silence = setTimeout(end, SILENT_MS);
      const whole = (rest + next.value).split('\n');
      rest = whole.pop() ?? '';
      const events = whole.filter((line) => line !== '').map((line) => JSON.parse(line));
      // A cursor is not a change. The prefix also matches longer keys.
      if (events.some((event) => event.cursor === undefined && (event.key ?? key) === key)) notify();
    }
  } finally {
    clearTimeout(silence);
    end();
    document.removeEventListener('visibilitychange', hide);
  }
}

/** Reads immediately, and then at most once per interval as long as there are changes. */
function throttled(read: () => Promise<void>, signal: AbortSignal): () => void {
  let isWaiting = false;
  let isNotified = false;
  const notify = (): void => {
    isNotified = isWaiting;
    if (isWaiting || signal.aborted) return;
    isWaiting = true;
    void read();
    setTimeout(() => {
      isWaiting = false;
      if (isNotified) notify();
      else if (!signal.aborted) void read();
    }, SECOND_READ_MS);
  };
  return notify;
}
