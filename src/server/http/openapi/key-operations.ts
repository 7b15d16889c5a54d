/** The operations on keys, types, collections, batches, transactions and change feeds. */

import { z } from 'zod';
import { CRDT_TYPES, type CrdtType } from '../../../core/versions/version.ts';
import { DEFAULT_CONTENT_TYPE } from '../../../keys/sibling-json.ts';
import { PATCH_TYPES } from '../../../platform/encoding/patch-types.ts';
import { CURSOR_BODY } from '../data/changes-route.ts';
import {
  BATCH_PREFIX,
  COLLECTIONS_PREFIX,
  FEED_PREFIX,
  KV_PREFIX,
  TRANSACTION_PATH,
  TYPES_PREFIX,
} from '../request/request-target.ts';
import { EVENTS_TYPE, JSON_TYPE, LINES_TYPE, MESSAGE_PACK_TYPE } from '../response/representations.ts';
import { PROBLEM_TYPE } from '../response/response.ts';
import { EXPLANATION } from './explanation-schemas.ts';
import {
  BATCH,
  BATCH_ITEM,
  BATCH_RESULT,
  BYTES,
  CHANGE_LINE,
  COLLECTION_LINE,
  CRDTS,
  ITEM_RESULT,
  JSON_PATCH,
  KEY_PAGE,
  LIST_LINE,
  PIECES,
  PROBLEM,
  SIBLINGS,
  TRANSACTION,
  TRANSACTION_RESULT,
} from './key-schemas.ts';
import type { Operation, OperationResponse } from './operation.ts';
import {
  BATCH_QUERY,
  BUCKET_TTL_HEADERS,
  CONDITION_HEADERS,
  CONTEXT_HEADERS,
  COUNTER_QUERY,
  DELETE_QUERY,
  EPOCH_HEADERS,
  EXPIRING_QUERY,
  FEED_QUERY,
  FENCING_HEADERS,
  KEY_HEADERS,
  LAST_WRITE_WINS_HEADERS,
  LIST_QUERY,
  PUT_QUERY,
  QUORUM_HEADERS,
  READ_HEADERS,
  READ_QUERY,
  RETRY_AGE_HEADERS,
  RETRY_HEADERS,
  TOUCH_QUERY,
  TRACE_HEADERS,
  TRANSACTION_QUERY,
  VALUE_HEADERS,
} from './parameters.ts';

const ANY_VALUE = { [DEFAULT_CONTENT_TYPE]: BYTES, [JSON_TYPE]: z.unknown(), '*/*': BYTES };
const WRITE_HEADERS = { ...KEY_HEADERS, ...CONTEXT_HEADERS, ...CONDITION_HEADERS, ...RETRY_HEADERS };
const METADATA = 'The `Content-Type`, and headers named `Quorate-Meta-NAME`, are stored with the value.';

const value: OperationResponse = {
  description:
    'The value, with its `Content-Type` and `Quorate-Meta-*` headers. With `explain=true`, an `Explanation`.',
  headers: VALUE_HEADERS,
  content: ANY_VALUE,
};
const siblings: OperationResponse = {
  description: 'The key has several values: siblings.',
  headers: VALUE_HEADERS,
  content: { [JSON_TYPE]: SIBLINGS, 'multipart/mixed': BYTES },
};
/** The types of `openapi-fetch` ignore statuses 3xx. It returns their bodies as `error`, with the type of `default`. */
const SIBLING_RESPONSES = {
  300: siblings,
  default: { description: 'Status 300, for generators that ignore it.', content: { [JSON_TYPE]: SIBLINGS } },
};
const notFound: OperationResponse = {
  description: 'The key does not exist.',
  headers: {
    ...QUORUM_HEADERS,
    'Quorate-Expires': z.string().describe('The expiry that an emptied set or map keeps for additions, in ISO 8601.'),
    ...BUCKET_TTL_HEADERS,
    ...LAST_WRITE_WINS_HEADERS,
  },
  content: { [PROBLEM_TYPE]: PROBLEM },
};
const MISSES = { 304: { description: 'The value has not changed.', headers: VALUE_HEADERS }, 404: notFound };
const written: OperationResponse = {
  description: 'The write has reached its quorum.',
  headers: { ...QUORUM_HEADERS, ...FENCING_HEADERS },
};
const conditionFailed: OperationResponse = {
  description: 'The condition does not hold. The headers are those of the current value.',
  headers: { ...FENCING_HEADERS, ...EPOCH_HEADERS },
  content: { [PROBLEM_TYPE]: PROBLEM },
};
const patched: OperationResponse = {
  ...written,
  headers: {
    ...written.headers,
    'Quorate-Value-Lost': z
      .literal('true')
      .describe('With `returnvalue`: the patch was applied, but its value is lost.'),
  },
};
const noPatch: OperationResponse = {
  description: 'The body has the content type of no patch, or a `Content-Encoding`.',
  headers: { 'Accept-Patch': z.string().describe('The content types of patches.') },
  content: { [PROBLEM_TYPE]: PROBLEM },
};
const explained: OperationResponse = {
  ...written,
  description: 'With `explain=true`.',
  content: { [JSON_TYPE]: EXPLANATION },
};
const returned: OperationResponse = {
  ...value,
  description: `With \`returnvalue\` or \`explain\`. ${value.description}`,
};
const withLocation = (response: OperationResponse): OperationResponse => ({
  ...response,
  headers: { ...response.headers, Location: z.string().describe('The path of the new key.') },
});

const KEY_QUERY = { ...READ_QUERY, dot: z.string().describe('Return only the value with this `dot`.') };
const ofKey = { path: `${KV_PREFIX}{bucket}/{key}`, tag: 'keys' } as const;
const ofBucket = { path: `${KV_PREFIX}{bucket}`, tag: 'keys' } as const;

const KEYS: readonly Operation[] = [
  {
    ...ofKey,
    method: 'GET',
    id: 'getKey',
    summary: 'Read a key',
    right: 'read',
    query: KEY_QUERY,
    headers: READ_HEADERS,
    responses: { 200: value, ...SIBLING_RESPONSES, ...MISSES },
  },
  {
    ...ofKey,
    method: 'PUT',
    id: 'putKey',
    summary: 'Write a key',
    description: METADATA,
    right: 'write',
    query: PUT_QUERY,
    headers: WRITE_HEADERS,
    body: ANY_VALUE,
    responses: { 204: written, 200: returned, ...SIBLING_RESPONSES, 412: conditionFailed },
  },
  {
    ...ofKey,
    method: 'PATCH',
    id: 'touchKey',
    summary: 'Change parts of a JSON value, or only when a value expires',
    description:
      "With a body, a linearizable bucket applies it as a patch, and the value keeps its expiry unless `ttl` or `expires` is given. Without a body, only the expiry changes: by default to the bucket's `ttl`. Only linearizable buckets take `Idempotency-Key`.",
    right: 'write',
    query: { ...TOUCH_QUERY, returnvalue: PUT_QUERY.returnvalue },
    headers: { ...KEY_HEADERS, 'If-Match': CONDITION_HEADERS['If-Match'], ...RETRY_HEADERS },
    body: { [PATCH_TYPES.patch]: JSON_PATCH, [PATCH_TYPES.merge]: z.unknown() },
    isBodyOptional: true,
    responses: { 204: patched, 200: returned, 412: conditionFailed, 415: noPatch },
  },
  {
    ...ofKey,
    method: 'DELETE',
    id: 'deleteKey',
    summary: 'Delete a key, whether it exists or not',
    right: 'write',
    query: DELETE_QUERY,
    headers: WRITE_HEADERS,
    responses: { 204: written, 200: explained, 412: conditionFailed },
  },
  {
    ...ofBucket,
    method: 'POST',
    id: 'createKey',
    summary: 'Write to a new key that the server chooses',
    description: METADATA,
    right: 'write',
    query: { ...PUT_QUERY, prefix: z.string().describe('What the new key is to begin with.') },
    headers: RETRY_HEADERS,
    body: ANY_VALUE,
    responses: { 201: withLocation(written), 200: withLocation(returned) },
  },
  {
    ...ofBucket,
    method: 'GET',
    id: 'listKeys',
    summary: 'List the keys of a bucket, in order',
    right: 'read',
    query: LIST_QUERY,
    responses: {
      200: {
        description: `One page or, with \`Accept: ${LINES_TYPE}\`, a stream of all keys.`,
        headers: { 'Quorate-Properties': z.string().describe('The properties that were set for the bucket, as JSON.') },
        content: { [JSON_TYPE]: KEY_PAGE, [MESSAGE_PACK_TYPE]: BYTES, [LINES_TYPE]: LIST_LINE },
      },
    },
  },
];

function crdtOperations(type: CrdtType): readonly Operation[] {
  const name = type.replace(/^./, (letter) => letter.toUpperCase());
  const common = { path: `${TYPES_PREFIX}${type}/{bucket}/{key}`, tag: 'types' } as const;
  const current = { headers: VALUE_HEADERS, content: { [JSON_TYPE]: z.union([CRDTS[type].value, EXPLANATION]) } };
  return [
    {
      ...common,
      method: 'GET',
      id: `get${name}`,
      summary: `Read a ${type}`,
      right: 'read',
      query: READ_QUERY,
      headers: READ_HEADERS,
      responses: { 200: { ...current, description: `The ${type}. With \`explain\`, an explanation.` }, ...MISSES },
    },
    {
      ...common,
      method: 'POST',
      id: `update${name}`,
      summary: `Change a ${type}`,
      right: 'write',
      query: type === 'counter' ? COUNTER_QUERY : PUT_QUERY,
      headers: { ...KEY_HEADERS, ...CONTEXT_HEADERS, ...RETRY_HEADERS },
      body: { [JSON_TYPE]: CRDTS[type].operation },
      responses: {
        204: written,
        200: { ...current, description: 'With `returnvalue` or `explain`.' },
        ...(type === 'counter' && { 412: conditionFailed }),
      },
    },
  ];
}

const collection = { path: `${COLLECTIONS_PREFIX}{bucket}/{key}`, tag: 'collections' } as const;
const pieceWrite = {
  ...collection,
  right: 'write',
  query: EXPIRING_QUERY,
  headers: { ...KEY_HEADERS, ...CONDITION_HEADERS, ...RETRY_HEADERS },
  body: PIECES,
  responses: { 204: written, 412: conditionFailed },
} as const;

const COLLECTIONS: readonly Operation[] = [
  {
    ...collection,
    method: 'GET',
    id: 'getCollection',
    summary: 'Read a Redis collection of any size, in pieces',
    right: 'read',
    query: KEY_QUERY,
    headers: { ...KEY_HEADERS, ...TRACE_HEADERS },
    responses: {
      200: { description: 'One version.', headers: FENCING_HEADERS, content: { [LINES_TYPE]: COLLECTION_LINE } },
    },
  },
  { ...pieceWrite, method: 'PUT', id: 'replaceCollection', summary: 'Replace a collection by a piece' },
  { ...pieceWrite, method: 'POST', id: 'addToCollection', summary: 'Add a piece to a collection' },
];

const BATCHES: Operation = {
  method: 'POST',
  path: `${BATCH_PREFIX}{bucket}`,
  id: 'runBatch',
  tag: 'batches',
  summary: 'Run many operations in one request',
  description: 'A batch is not a transaction: each item succeeds or fails by itself, and needs its own right.',
  right: 'token',
  query: BATCH_QUERY,
  headers: { ...RETRY_AGE_HEADERS, ...TRACE_HEADERS },
  body: { [JSON_TYPE]: BATCH, [LINES_TYPE]: BATCH_ITEM, [MESSAGE_PACK_TYPE]: BYTES },
  responses: {
    200: {
      description: 'A result for each item, in the order and the format of the request.',
      headers: { ...EPOCH_HEADERS, ...BUCKET_TTL_HEADERS, ...LAST_WRITE_WINS_HEADERS },
      content: { [JSON_TYPE]: BATCH_RESULT, [LINES_TYPE]: ITEM_RESULT, [MESSAGE_PACK_TYPE]: BYTES },
    },
  },
};

const TRANSACTIONS: Operation = {
  method: 'POST',
  path: TRANSACTION_PATH,
  id: 'runTransaction',
  tag: 'transactions',
  summary: 'Change several keys together, or read them at one moment',
  description:
    'All items are applied, or none. Each needs its own right. The error of one item has its index in `item`.',
  right: 'token',
  query: TRANSACTION_QUERY,
  headers: RETRY_HEADERS,
  body: { [JSON_TYPE]: TRANSACTION, [MESSAGE_PACK_TYPE]: BYTES },
  responses: {
    200: {
      description: 'A result for each item, in the order and the format of the request.',
      content: { [JSON_TYPE]: TRANSACTION_RESULT, [MESSAGE_PACK_TYPE]: BYTES },
    },
    412: conditionFailed,
  },
};

const feed = {
  path: `${FEED_PREFIX}{bucket}`,
  tag: 'changes',
  right: 'read',
  query: FEED_QUERY,
  responses: {
    200: { description: 'An endless stream.', content: { [LINES_TYPE]: CHANGE_LINE, [EVENTS_TYPE]: z.string() } },
  },
} as const;

const CHANGES: readonly Operation[] = [
  {
    ...feed,
    method: 'GET',
    id: 'followChanges',
    summary: 'Follow the changes of a bucket',
    headers: { 'Last-Event-ID': z.string().describe('A cursor, which overrides `since`.') },
  },
  {
    ...feed,
    method: 'POST',
    id: 'resumeChanges',
    summary: 'Follow the changes of a bucket from a cursor that is too long for a URL',
    body: { [JSON_TYPE]: CURSOR_BODY },
  },
];

export const KEY_OPERATIONS = [
  ...KEYS,
  ...CRDT_TYPES.flatMap(crdtOperations),
  ...COLLECTIONS,
  BATCHES,
  TRANSACTIONS,
  ...CHANGES,
];
