/** The bodies of the routes of keys, and problem documents. Tests compare them with the parsers and real responses. */

import { z } from 'zod';
import { OPERATIONS_MAX } from '../../../core/patches/patch.ts';
import { TRANSACTION_KEYS_MAX } from '../../../core/transaction-limits.ts';
import { CRDT_TYPES, type CrdtType } from '../../../core/versions/version.ts';
import { CONTENT_TYPES } from '../../../features/collections/types/json-form.ts';
import { ERROR_CODES, FAILURE_CODES } from '../../../platform/contracts/errors.ts';
import { BATCH_ITEMS_MAX } from '../http-limits.ts';
import { EXPLANATION, LIST_EXPLANATION } from './explanation-schemas.ts';
import { QUORUM_LEVEL } from './view-schemas.ts';

const text = z.string();
const texts = z.array(text);
const time = text.meta({ format: 'date-time' });
const base64 = text.meta({ contentEncoding: 'base64' });
const context = text.describe('The `Causal-Context` to send with the next write to this key.');
const etag = text.optional().describe('In a linearizable bucket, where `context` is empty: the ETag for `If-Match`.');

export const BYTES = text.meta({ format: 'binary' });

const version = z.object({
  contentType: text,
  value: text.optional().describe('The value, if it is valid UTF-8.'),
  valueBase64: base64.optional().describe('The value, if it is not valid UTF-8.'),
  tooLarge: z
    .object({ members: z.int(), bytes: z.int() })
    .optional()
    .describe('Replaces the value of a collection that is too large to include.'),
  lastModified: time,
  expires: time.optional(),
  meta: z.record(text, text).describe('The `Quorate-Meta-*` headers, without that prefix.'),
  type: z.enum(CRDT_TYPES).optional().describe('Present for a counter, set or map.'),
  operation: z.unknown().optional().describe('With `type`: an operation that creates this value.'),
});

const siblings = z.array(
  version.extend({ dot: text.describe('Identifies the write that created the value.') }).meta({ id: 'Sibling' }),
);

export const SIBLINGS = z.object({ siblings }).meta({
  id: 'Siblings',
  description: "Concurrent values of a key. Merge them, and write the result with the response's `Causal-Context`.",
});

const code = z.enum(ERROR_CODES).meta({ id: 'ErrorCode' });
const outcome = z
  .enum(['not_applied', 'unknown'])
  .meta({ id: 'WriteOutcome', description: 'Of a failed write: nothing was stored, or it may have been stored.' });

export const PROBLEM = z
  .object({
    type: text,
    title: text,
    status: z.int(),
    code,
    detail: text,
    instance: text.optional(),
    field: text.optional().describe('The parameter, header or field of the body that is invalid.'),
    item: z.int().optional().describe('The index of the item for which a transaction was refused.'),
    operation: z.int().optional().describe('The index of the operation that has made a patch fail.'),
    required: z.int().optional().describe('The number of replicas that the quorum needed.'),
    acked: texts.optional(),
    failed: z.array(z.object({ node: text, code: z.enum(FAILURE_CODES), reason: text })).optional(),
    pending: texts.optional(),
    owners: texts.optional().describe('After a missed quorum: the owners of the key.'),
    linearizable: z.boolean().optional().describe('After a missed quorum: whether the bucket is linearizable.'),
    outcome: outcome.optional(),
    retryable: z.boolean().describe('Whether the cause may be temporary. For a write, see also `outcome`.'),
    epoch: z.int().optional(),
    present: version.optional().describe('With 412, for a counter or with `returnvalue=true`: the current value.'),
    explain: EXPLANATION.optional(),
  })
  .meta({ id: 'Problem', description: 'A problem document (RFC 9457).' });

const listEnd = z.object({
  cursor: text.nullable().describe('Send it to get the next page. Null after the last page.'),
  nextPartition: z
    .int()
    .min(0)
    .optional()
    .describe('With `order=partition`: the partition in which the next page begins.'),
  complete: z.boolean().describe('False if keys may be missing, because too few owners have replied.'),
  degraded: z
    .literal(true)
    .optional()
    .describe("Without `r`: fewer owners have replied than the bucket's `r`, so recent writes may be missing."),
  explain: LIST_EXPLANATION.optional(),
});

export const KEY_PAGE = listEnd
  .extend({
    keys: texts.optional().describe('Without `values=true`.'),
    items: z
      .array(z.object({ key: text, context, etag, siblings }))
      .optional()
      .describe('With `values=true`.'),
  })
  .meta({ id: 'KeyPage' });

export const LIST_LINE = z
  .union([z.object({ key: text, context: context.optional(), etag, siblings: siblings.optional() }), listEnd])
  .meta({ id: 'ListLine', description: 'One line: a key or, as the last line, the end of the listing.' });

const errorLine = z.object({ error: PROBLEM });

export const CHANGE_LINE = z
  .union([
    z.object({
      key: text,
      part: z.int(),
      context,
      etag,
      siblings: siblings.optional(),
      deleted: z.literal(true).optional(),
    }),
    z.object({ reset: z.int().describe('A snapshot of this part follows. Keys missing from it no longer exist.') }),
    z.object({ complete: z.int().describe('The snapshot of this part has ended.') }),
    z.object({
      cursor: text.describe('Send it as `since` to continue from here.'),
      loaded: z.boolean().optional().describe('The feed has sent all that existed when this request began.'),
    }),
    errorLine,
  ])
  .meta({ id: 'ChangeLine', description: 'One line of a change feed.' });

const increment = z.strictObject({ increment: z.int() });
const bound = (side: string) =>
  z.int().optional().describe(`Only in linearizable buckets: fail with 412 if the sum would be ${side} this.`);
const counterOperation = increment
  .extend({ min: bound('below'), max: bound('above') })
  .meta({ id: 'CounterOperation' });
const setOperation = z
  .strictObject({ add: texts.optional(), remove: texts.optional() })
  .meta({ id: 'SetOperation', minProperties: 1 });
const plainField = z.union([text, z.number(), z.boolean(), z.null(), z.array(z.unknown())]);
const fieldUpdate = z.union([increment, setOperation, z.strictObject({ assign: z.unknown() }), plainField]);
const mapOperation = z
  .strictObject({ update: z.record(text, fieldUpdate).optional(), remove: texts.optional() })
  .meta({ id: 'MapOperation', minProperties: 1 });

export const CRDTS: Readonly<Record<CrdtType, { readonly operation: z.ZodType; readonly value: z.ZodType }>> = {
  counter: { operation: counterOperation, value: z.int() },
  set: { operation: setOperation, value: texts },
  map: { operation: mapOperation, value: z.record(text, z.unknown()) },
};

const fieldExpiries = z
  .object({ fields: z.record(text, z.number()), key: z.number().nullable().optional() })
  .describe('Only as the field `\\u0000expires`.');

/** A piece of a collection, by its content type. */
export const PIECES = {
  [CONTENT_TYPES.list]: texts,
  [CONTENT_TYPES.set]: texts,
  [CONTENT_TYPES.hash]: z.record(text, z.union([text, fieldExpiries])),
  [CONTENT_TYPES.zset]: z.record(text, z.union([z.number(), z.enum(['Infinity', '-Infinity'])])),
};

export const COLLECTION_LINE = z
  .union([
    z.object({ contentType: z.enum(Object.values(CONTENT_TYPES)), members: z.int(), expires: time.optional() }),
    z.object({ piece: z.union([...new Set(Object.values(PIECES))]) }),
    z.object({ complete: z.literal(true) }),
    errorLine,
  ])
  .meta({ id: 'CollectionLine', description: 'One line. Unless the last line has `complete`, read again.' });

const write = {
  key: text,
  context: text.optional(),
  ifMatch: text.optional(),
  ifNoneMatch: text.optional(),
  idempotencyKey: text.optional(),
  r: QUORUM_LEVEL.optional().describe("As the parameter of a single write. The batch's `r` applies only to its gets."),
};
const expiry = { ttl: text.optional(), expires: text.optional() };

const pointer = text.describe('A JSON Pointer (RFC 6901), such as `/items/0`.');

export const JSON_PATCH = z
  .array(
    z
      .object({
        op: z.enum(['add', 'remove', 'replace', 'move', 'copy', 'test', 'increment']),
        path: pointer,
        from: pointer.optional().describe('The source of `move` and `copy`.'),
        value: z.unknown().optional().describe('For `add`, `replace` and `test`. For `increment`, an integer.'),
        min: z.int().optional().describe('The lowest result of `increment`.'),
        max: z.int().optional().describe('The highest result of `increment`.'),
      })
      .meta({ id: 'PatchOperation' }),
  )
  .max(OPERATIONS_MAX);

const { context: _, ...conditional } = write;
const patchItems = (common: z.ZodRawShape) =>
  Object.entries({ patch: 'JSON Patch', merge: 'JSON Merge Patch' }).map(([op, format]) =>
    z.strictObject({ op: z.literal(op), ...common, patch: text.describe(`A ${format}, as text.`), ...expiry }),
  );
const content = {
  value: text.optional().describe('Either this or `valueBase64` is required.'),
  valueBase64: base64.optional(),
  contentType: text.optional(),
  meta: z.record(text, text).optional(),
};

export const BATCH_ITEM = z
  .discriminatedUnion('op', [
    z.strictObject({ op: z.literal('get'), key: text }),
    z.strictObject({ op: z.literal('put'), ...write, ...content, ...expiry }),
    z.strictObject({ op: z.literal('delete'), ...write }),
    z.strictObject({
      op: z.literal('update'),
      ...write,
      type: z.enum(CRDT_TYPES),
      operation: z.union(Object.values(CRDTS).map(({ operation }) => operation)),
      ...expiry,
      keepttl: z.boolean().optional().describe("As the parameter of a single increment. Default: the batch's."),
    }),
    ...patchItems(conditional),
  ])
  .meta({ id: 'BatchItem' });

export const BATCH = z.strictObject({ items: z.array(BATCH_ITEM).max(BATCH_ITEMS_MAX) }).meta({ id: 'Batch' });

export const ITEM_RESULT = z
  .object({
    status: z.int().describe('The status of an equivalent single request.'),
    context: context.optional(),
    etag: text.optional(),
    fence: z.int().optional(),
    valueLost: z.literal(true).optional().describe('With `returnvalue`: the patch was applied, but its value is lost.'),
    ...version.partial().shape,
    expires: time.optional().describe('With status 404: the expiry that an emptied set or map keeps for additions.'),
    siblings: siblings.optional(),
    explain: EXPLANATION.optional(),
    quorum: text.optional().describe('In a shared request: as `Quorate-Quorum`.'),
    error: PROBLEM.omit({ type: true, status: true, instance: true })
      .partial({ title: true, retryable: true })
      .extend({ retryAfter: z.int().optional().describe('As `Retry-After`.') })
      .optional(),
  })
  .meta({ id: 'ItemResult' });

const OMITTED = z.object({ omitted: z.literal(true).describe('In a shared request: send this get alone.') });

export const BATCH_RESULT = z.object({ items: z.array(z.union([ITEM_RESULT, OMITTED])) }).meta({ id: 'BatchResult' });

const named = { bucket: text.describe('A linearizable bucket.'), key: text };
const inTransaction = { ...named, ifMatch: write.ifMatch, ifNoneMatch: write.ifNoneMatch };

const transactionItem = z
  .discriminatedUnion('op', [
    z.strictObject({ op: z.literal('get'), ...named }),
    z.strictObject({ op: z.literal('put'), ...inTransaction, ...content, ...expiry }),
    z.strictObject({ op: z.literal('delete'), ...inTransaction }),
    z.strictObject({
      op: z.literal('update'),
      ...inTransaction,
      type: z.literal('counter'),
      operation: counterOperation,
      ...expiry,
      keepttl: z.boolean().optional().describe('As the parameter of a single increment.'),
    }),
    ...patchItems(inTransaction),
    z.strictObject({ op: z.literal('check'), ...inTransaction }).describe('Needs a condition, and changes nothing.'),
  ])
  .meta({ id: 'TransactionItem' });

export const TRANSACTION = z
  .strictObject({ items: z.array(transactionItem).max(TRANSACTION_KEYS_MAX).describe('Only gets, or none.') })
  .meta({ id: 'Transaction' });

const transactionItemResult = ITEM_RESULT.pick({ etag: true, fence: true, error: true })
  .extend({
    status: z.int().describe('200 for a counter or a value that was read, 404 for a missing one, and otherwise 204.'),
    ...version.partial().shape,
    sum: z.int().optional().describe("A counter's value after its increment."),
    lost: z.literal(true).optional().describe('After a retry: the write was applied, but its result is lost.'),
  })
  .meta({ id: 'TransactionItemResult' });

export const TRANSACTION_RESULT = z.object({ items: z.array(transactionItemResult) }).meta({ id: 'TransactionResult' });
