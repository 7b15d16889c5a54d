/** Optimistic concurrency control for one key. Uses batches, whose responses have all properties of a value. */

import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { parseExact } from '../../core/text/exact-json.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import { Problem, request, sendJson, Unreachable } from '../api.ts';
import { type Draft, draftOf, EMPTY, fieldsOf } from './draft.ts';
import type { Operation, Version } from './value-text.ts';

export interface Seen {
  readonly versions: readonly Version[];
  readonly context?: string;
  readonly etag?: string;
}

interface Result extends Partial<Version>, Omit<Seen, 'versions'> {
  readonly status: number;
  readonly siblings?: readonly Version[];
  readonly error?: { readonly code: string; readonly detail: string };
  readonly explain?: unknown;
}

/** `query`: the quorum, if it is not the bucket's default. */
export async function readKey(bucket: string, key: string, query = ''): Promise<Seen> {
  return seenIn(await operate(bucket, { op: 'get', key }, [404], query));
}

/**
 * Replaces `seen` by the draft, or deletes it without one. If others have changed the key since, nothing is written,
 * and the current state is returned. A change between the two requests becomes a sibling, or makes the write fail in a
 * linearizable bucket; it is lost only with last write wins. `name`: the idempotency key, for retries.
 */
export async function change(
  { bucket, key }: Address,
  seen: Seen,
  draft: Draft | undefined,
  name: string,
): Promise<Seen | undefined> {
  // With a quorum, since reads from a single replica may miss the latest write.
  const current = await readKey(bucket, key, '?r=quorum');
  if (!areSame(current.versions, seen.versions)) return isDone(current, draft) ? undefined : current;
  const item = {
    op: draft === undefined ? 'delete' : 'put',
    key,
    idempotencyKey: name,
    ...(draft !== undefined && fieldsOf(draft)),
    ...conditionOf(current),
  };
  const result = await operate(bucket, item, [412]);
  return result.status === 412 ? readKey(bucket, key) : undefined;
}

export interface Address {
  readonly bucket: string;
  readonly key: string;
}

/**
 * Writes the current value again, or a new text if there is none, and returns the explanation of the request. `query`:
 * the quorum. With `r`, the write has no context. Errors: those of a write, and an Error unless the key has a single plain value.
 */
export async function writeAgain({ bucket, key }: Address, query: string, r?: number): Promise<unknown> {
  const seen = await readKey(bucket, key);
  const [only] = seen.versions;
  if (seen.versions.length > 1) throw new Error('The key has several values: merge them first.');
  if (only?.type !== undefined) throw new Error(`The key is a ${only.type}: choose one with a plain value.`);
  const draft = only === undefined ? { ...EMPTY, value: new Date().toISOString() } : draftOf(only);
  const replaces = r === undefined ? { idempotencyKey: newName(), ...conditionOf(seen) } : { r };
  const item = { op: 'put', key, ...fieldsOf(draft), ...replaces };
  return (await operate(bucket, item, [], `?${query}&explain=true`)).explain;
}

/**
 * Applies an operation to a CRDT, and keeps its expiry time. Concurrent changes are merged: elements that `seen` does
 * not contain are not removed. `check` may reject by throwing, based on the state just before.
 */
export async function update(
  { bucket, key }: Address,
  type: CrdtType,
  operation: Operation,
  seen: Seen,
  check: (current: Operation) => void = () => undefined,
): Promise<void> {
  const { versions } = await readKey(bucket, key, '?r=quorum');
  const current = versions.find((one) => one.type === type);
  if (current === undefined && seen.versions.length > 0)
    throw new Error('Meanwhile it has expired, or somebody else has deleted it. Nothing was changed.');
  check(current?.operation ?? {});
  const { context } = seen;
  const item = { op: 'update', key, type, operation, idempotencyKey: newName(), ...(context && { context }) };
  await operate(bucket, { ...item, ...(current && { expires: current.expires ?? 'never' }) }, []);
}

/** `crypto.randomUUID` exists only in a secure context: over HTTPS, or from this machine. */
export function newName(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Linearizable buckets use ETags (compare-and-set), and have no contexts. */
function conditionOf({ context, etag }: Seen): object {
  if (context !== undefined) return { context };
  return etag === undefined ? { ifNoneMatch: '*' } : { ifMatch: etag };
}

/** Whether an earlier attempt has succeeded, but its response was lost. */
function isDone({ versions }: Seen, draft: Draft | undefined): boolean {
  const [only] = versions;
  if (draft === undefined) return only === undefined;
  return versions.length === 1 && only?.value === draft.value && only?.valueBase64 === draft.valueBase64;
}

/** Compares values, because contexts differ between reads of the same value: they also cover deleted ones. */
export function areSame(some: readonly Version[], others: readonly Version[]): boolean {
  const namesOf = (versions: readonly Version[]): string =>
    versions.map(({ lastModified, value, valueBase64 }) => JSON.stringify([lastModified, value, valueBase64])).join();
  return namesOf(some) === namesOf(others);
}

async function operate(bucket: string, item: object, expected: readonly number[], query = ''): Promise<Result> {
  const response = await sendJson('POST', `/v1/batch/${encodeURIComponent(bucket)}${query}`, { items: [item] });
  const { items } = parseExact(await response.text()) as { readonly items: readonly [Result] };
  const [result] = items;
  if (result.status < 400 || expected.includes(result.status)) return result;
  const { status, error } = result;
  throw new Problem(status, error?.code ?? '', error?.detail ?? `status ${status}`, { ...result, ...error });
}

function seenIn({ status, siblings, context, etag, ...version }: Result): Seen {
  const versions = siblings ?? (status === 200 ? [version as Version] : []);
  return { versions, ...(context !== undefined && { context }), ...(etag !== undefined && { etag }) };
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
    const [found, failed] = await readKey(bucket, key).then(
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
    if (!lacksQuorum(error)) return;
    // The change feed may stay open through an outage, and does not report the return of the quorum.
    const timer = setTimeout(() => document.hidden || read(), POLL_MS);
    return () => clearTimeout(timer);
  }, [error, read]);
  const ends = seen?.versions.flatMap(({ expires }) => (expires === undefined ? [] : Date.parse(expires))) ?? [];
  const endMs = Math.min(...ends);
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
  before.versions.length > 0 && before.etag === found.etag && areSame(before.versions, found.versions);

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
