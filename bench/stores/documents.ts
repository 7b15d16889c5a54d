/** Large JSON documents in a linearizable bucket, and patches of them. */
import { PATCH_BYTES_MAX } from '../../src/core/patches/patch.ts';
import { PATCH_TYPES } from '../../src/platform/encoding/patch-types.ts';
import { batchKeys, countOf } from './batches.ts';
import { openHttpSession } from './http.ts';
import { BUCKET, quorate } from './quorate.ts';
import type { HttpDialect, HttpRequest, Store } from './store.ts';

export const DOCUMENTS_BUCKET = `${BUCKET}-documents`;
export const DOCUMENTS = 200;

const PATCH = JSON.stringify([{ op: 'increment', path: '/count', value: 1 }]);
/** The bytes of a field such as `"f1234":0,`. */
const FIELD_BYTES = 10;
/** Room for `count` to grow. */
const MARGIN_BYTES = 32;
const WRITTEN = Buffer.from('"status":204');

/** The most work for a patch: it has to split an object of the largest size, with thousands of fields. */
function largeDocument(): string {
  const length = Math.floor((PATCH_BYTES_MAX - MARGIN_BYTES) / FIELD_BYTES);
  const fields = Array.from({ length }, (_, i) => [`f${String(i).padStart(4, '0')}`, 0]);
  return JSON.stringify({ count: 0, ...Object.fromEntries(fields) });
}

const pathOf = (key: string): string => `/v1/kv/${DOCUMENTS_BUCKET}/${key}`;

/** Each write stores a whole document. */
export function newDocuments(n: number): Store {
  const body = largeDocument();
  return writingWith(n, (key) => ({ method: 'PUT', path: pathOf(key), body }));
}

/** Each write patches one document, or `batchSize` of them. */
export function patchedDocuments(n: number, batchSize: number): Store {
  const headers = { 'Content-Type': batchSize === 1 ? PATCH_TYPES.patch : 'application/json' };
  if (batchSize === 1) return writingWith(n, (key) => ({ method: 'PATCH', path: pathOf(key), headers, body: PATCH }));
  const batch = (first: string): HttpRequest => {
    const items = batchKeys(first, batchSize, DOCUMENTS).map((key) => ({ op: 'patch', key, patch: PATCH }));
    return { method: 'POST', path: `/v1/batch/${DOCUMENTS_BUCKET}`, headers, body: JSON.stringify({ items }) };
  };
  return writingWith(n, batch, (body) => countOf(body, WRITTEN) === batchSize);
}

function writingWith(n: number, write: (key: string) => HttpRequest, isComplete = (_: Buffer) => true): Store {
  const store = quorate(n, DOCUMENTS_BUCKET);
  const plain = store.dialect as HttpDialect;
  const dialect: HttpDialect = {
    ...plain,
    write,
    failureOf: (step, answer) => plain.failureOf(step, answer) ?? (isComplete(answer.body) ? undefined : 'item failed'),
  };
  return { ...store, dialect: undefined, open: (address, options) => openHttpSession(address, dialect, options) };
}
