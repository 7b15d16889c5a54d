/** Requests as the tests write them. */

import type { CounterBounds } from '../../src/core/crdt/operation.ts';
import { DELETE, type KeyChange, type Operate } from '../../src/core/key-change.ts';
import { type Patch, readPatch } from '../../src/core/patches/patch.ts';
import { TIMEOUT_MS_MAX } from '../../src/core/timeout.ts';
import { StoreError } from '../../src/platform/contracts/errors.ts';
import type { GetRequest, GetResult, WriteRequest } from '../../src/replication/coordinator/api.ts';

export const put = (key: string, value: string, more: Partial<WriteRequest> = {}): WriteRequest => ({
  ...{ bucket: 'b', key, timeoutMs: 2000, context: undefined, returnValue: false },
  change: { kind: 'put', value: Buffer.from(value), contentType: 'text/plain', meta: [] },
  ...more,
});

/** Undefined deletes. */
export const changeTo = (text: string | undefined): KeyChange =>
  text === undefined ? DELETE : { kind: 'put', value: Buffer.from(text), contentType: '', meta: [] };

export const incrementBy = (by: number, bounds?: CounterBounds): Operate => ({
  kind: 'operate',
  operation: { type: 'counter', steps: [{ kind: 'increment', field: '', by }] },
  bounds,
});

export const remove = (key: string, more: Partial<WriteRequest> = {}): WriteRequest => ({
  ...put(key, '', more),
  change: DELETE,
});

export const get = (key: string, more: Partial<GetRequest> = {}): GetRequest => ({
  ...{ bucket: 'b', key, timeoutMs: 2000 },
  ...more,
});

/** The values of an answer, in the order of their dots. */
export const valuesOf = (result: Pick<GetResult, 'siblings'>): readonly string[] =>
  result.siblings.map(({ value }) => Buffer.from(value).toString());

/** The error with which a request ends; fails when it is answered. */
export async function errorOf(request: Promise<unknown>): Promise<StoreError> {
  const outcome = await request.then(
    (answer) => ({ answer }),
    (error: unknown) => error,
  );
  if (outcome instanceof StoreError) return outcome;
  throw new Error(`expected a StoreError, got ${JSON.stringify(outcome)}`);
}

/** The order in which a node reads from equally near owners. The nodes are called n1 to n9. */
export function inReadOrder(reader: string, owners: readonly string[]): readonly string[] {
  const sorted = owners.toSorted();
  return [...sorted.filter((id) => id >= reader), ...sorted.filter((id) => id < reader)];
}

/** A JSON Patch for a list, and a merge patch for an object. */
export function patchWith(patch: object): Patch {
  const format = Array.isArray(patch) ? 'patch' : 'merge';
  return readPatch(format, JSON.stringify(patch), (field, reason) => new RangeError(`${field}: ${reason}`));
}

/** After this time, the tombstone of a delete has gone from a healthy cluster: the longest timeout, and some syncs. */
export const TOMBSTONES_GONE_MS = TIMEOUT_MS_MAX + 20_000;
