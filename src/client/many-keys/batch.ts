import { bufferOf, isWellFormed } from '../../core/bytes.ts';
import { isJsonObject, stringifyExact, trackRounding } from '../../core/text/exact-json.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import { httpDate } from '../../platform/encoding/date-text.ts';
import { packDocument } from '../../platform/encoding/message-pack.ts';
import {
  checkConditions,
  expiryIn,
  type KeepTtlOption,
  namesOf,
  type PutOptions,
  RESULT_FIELDS,
  rejectUnknown,
} from '../calls/call-options.ts';
import { contextOf, optionsFor, sentConditions, valueContext } from '../calls/conditions.ts';
import { definedEntries, definedFields } from '../calls/defined-fields.ts';
import { checkBucketAndKey } from '../calls/object-path.ts';
import { copyOptions } from '../calls/read-options.ts';
import { badOption, ClientError, withOutcome } from '../client-error.ts';
import { badResponse, describedProblem, type Fields, fieldsOf, type NodeResponse } from '../requests/response.ts';
import { patchText, type SentPatch } from '../values/patches.ts';
import {
  contentOf,
  exactExpiry,
  factsOf,
  keptExpiry,
  type ReadResult,
  siblingOf,
  type WriteResult,
  type WrittenResult,
  withContent,
  withoutContent,
} from '../values/results.ts';
import {
  bytesOf,
  copyOfJson,
  type EncodedBytes,
  encodeValue,
  hasBytes,
  type StoredValue,
} from '../values/stored-value.ts';
import { decodedBody, PACKED_OR_JSON } from './decoded-body.ts';

export type BatchItem =
  | { readonly op: 'get'; readonly key: string }
  | ({ readonly op: 'put'; readonly key: string; readonly value: StoredValue } & VersionOptions)
  | ({ readonly op: 'delete'; readonly key: string } & Pick<
      PutOptions,
      'context' | 'ifMatch' | 'idempotencyKey' | 'writeR'
    >)
  | (CrdtOperation &
      KeepTtlOption & { readonly op: 'update'; readonly key: string } & Omit<
        VersionOptions,
        'contentType' | 'meta' | 'ifMatch' | 'ifAbsent'
      >)
  | (SentPatch & { readonly key: string } & Omit<VersionOptions, 'contentType' | 'meta' | 'ifAbsent' | 'writeR'>);

/** The change of a CRDT, in the server's form: `{ increment: 5 }`. */
interface CrdtOperation {
  readonly type: CrdtType;
  readonly operation: object;
}

type VersionOptions = Pick<
  PutOptions,
  'context' | 'ifMatch' | 'ifAbsent' | 'idempotencyKey' | 'contentType' | 'meta' | 'ttl' | 'expires' | 'writeR'
>;

/** What a single call would have returned or thrown. */
export type BatchResult = ReadResult | WrittenResult | FailedResult;

export interface FailedResult {
  readonly kind: 'failed';
  readonly error: ClientError;
}

/**
 * Returns the results of a batch if no item has failed. Otherwise throws a {@link ClientError} with the code of the
 * first failure, which is its `cause`. Its `outcome` is `unknown` if any write of the batch may have been applied.
 */
export function throwIfFailed(results: readonly BatchResult[]): readonly (ReadResult | WrittenResult)[] {
  const errors = results.flatMap((result) => (result.kind === 'failed' ? [result.error] : []));
  const [first] = errors;
  if (first === undefined) return results.filter((result) => result.kind !== 'failed');
  const index = results.findIndex(({ kind }) => kind === 'failed');
  const written = results.filter(({ kind }) => kind === 'written').length;
  const counts = `${errors.length} of ${results.length} items failed, ${written} written`;
  // What the node says of one item, such as that nothing was stored, must not read as a claim about the batch.
  const title = `${counts}. The first failure concerns only the item at index ${index}`;
  const outcomes = errors.flatMap(({ outcome }) => outcome ?? []);
  const mayBeApplied = outcomes.includes('unknown') || written > 0;
  const outcome = mayBeApplied ? 'unknown' : outcomes[0];
  throw new ClientError({ ...first.problem, title, ...definedFields({ outcome }) }, { cause: first });
}

export interface SentItem extends Partial<CrdtOperation>, Pick<VersionOptions, 'idempotencyKey' | 'meta'> {
  readonly op: BatchItem['op'];
  readonly key: string;
  /** Missing in a put whose bytes are read later, such as a `Blob`: it cannot be in a batch. */
  readonly value?: Uint8Array;
  readonly patch?: string;
}

/** The fields of all kinds of items: programs may convert one kind into another. */
const ITEM_FIELDS = namesOf<BatchItem>()(
  'op',
  'key',
  'value',
  'type',
  'operation',
  'patch',
  'ifMatch',
  'ifAbsent',
  'context',
  'idempotencyKey',
  'contentType',
  'meta',
  'ttl',
  'expires',
  'keepTtl',
  'writeR',
);

const CALL_OF = {
  get: 'read',
  put: 'write',
  delete: 'write',
  update: 'write',
  patch: 'patch',
  merge: 'patch',
} as const satisfies Record<BatchItem['op'], string>;
const OPS = Object.keys(CALL_OF);

/** `more`: further fields. Errors: {@link ClientError} `bad-parameter` if it is not a list of items, or a field is unknown. */
export function checkItems(items: readonly BatchItem[], more?: readonly string[]): void {
  if (!Array.isArray(items)) throw badOption(`expected a list of items, not ${typeof items}`);
  for (const item of items as readonly (BatchItem & KeepTtlOption)[]) {
    rejectUnknown(item, more ? [...more, ...ITEM_FIELDS] : ITEM_FIELDS, RESULT_FIELDS);
    if (!OPS.includes(item.op)) throw badOption(`op: expected ${OPS.join(', ')}, not ${String(item.op)}`);
    if (item.keepTtl && item.op !== 'update') throw badOption('keepTtl: expected it only with an increment');
    checkConditions(item, CALL_OF[item.op]);
  }
}

/** Returns a promise only if the value has yet to be read. Errors: `bad-key`, `bad-bucket`, `bad-body`. */
export function sentItem(bucket: string, item: BatchItem): SentItem | Promise<SentItem> {
  const { op, key } = item;
  checkBucketAndKey(bucket, key);
  if (op === 'get') return { op, key };
  if (op === 'delete') return deleteItem(key, item);
  if (op === 'update') return updateItem(key, { type: item.type, operation: copyOfOperation(item) }, item);
  if (op !== 'put') return patchItem(key, item);
  const encoded = encodeValue(item.value);
  const options = optionsFor(`${bucket}/${key}`, item);
  if (hasBytes(encoded)) return putItem(key, encoded, options);
  const copy = copyOptions(options, 'write');
  return bytesOf(encoded).then((bytes) => putItem(key, bytes, copy));
}

/** An invalid operation of a counter or set stays as it is, so that only its item fails. Errors: `bad-body`. */
function copyOfOperation({ type, operation }: CrdtOperation): object {
  if (type === 'map') {
    // MessagePack would lose the same values as JSON does.
    encodeValue({ json: operation });
    return copyOfJson(operation);
  }
  if (!isJsonObject(operation)) return operation;
  const copy: Record<string, unknown> = { ...operation };
  for (const name in copy) if (Array.isArray(copy[name])) copy[name] = [...copy[name]];
  return copy;
}

export function deleteItem(key: string, options: VersionOptions): SentItem {
  return { op: 'delete', key, ...writeFields(options) };
}

export function updateItem(
  key: string,
  { type, operation }: CrdtOperation,
  options: VersionOptions & KeepTtlOption,
): SentItem {
  const expiry = definedFields({ ttl: options.ttl, expires: expiryIn(options), keepttl: options.keepTtl || undefined });
  return { op: 'update', key, type, operation, ...writeFields(options), ...expiry };
}

function patchItem(key: string, item: SentPatch & VersionOptions): SentItem {
  const expiry = definedFields({ ttl: item.ttl, expires: expiryIn(item) });
  return { op: item.op, key, patch: patchText(item), ...writeFields(item), ...expiry };
}

export function putItem(key: string, { body: value, contentType }: EncodedBytes, options: VersionOptions): SentItem {
  const { ttl } = options;
  const meta = options.meta && Object.fromEntries(definedEntries(options.meta));
  // JavaScript callers pass null for missing options.
  const type = options.contentType ?? contentType;
  const ofValue = definedFields({ meta, contentType: type, ttl, expires: expiryIn(options) });
  return { op: 'put', key, value, ...writeFields(options), ...ofValue };
}

function writeFields(options: VersionOptions) {
  const { context, ifMatch, ifNoneMatch } = sentConditions(options);
  return definedFields({ context, ifMatch, ifNoneMatch, idempotencyKey: options.idempotencyKey, r: options.writeR });
}

/** As MessagePack, unless that would change an operation. The command line passes exact numbers in its operations. */
export function encodeBatch(items: readonly Omit<SentItem, 'op'>[]): {
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
} {
  if (items.every(({ type, operation }) => type !== 'map' || isPackable(operation))) {
    const { result: packed, hasRounded } = trackRounding(() => packDocument({ items }));
    if (!hasRounded)
      return { headers: { 'content-type': 'application/msgpack', accept: PACKED_OR_JSON }, body: packed };
  }
  // The node rejects NaN in MessagePack, but JSON would turn it into null.
  for (const { operation } of items) if (operation !== undefined) encodeValue({ json: operation });
  const jsonItems = items.map(({ value, ...item }) => ({
    ...item,
    valueBase64: value && bufferOf(value).toString('base64'),
  }));
  return { headers: { 'content-type': 'application/json' }, body: Buffer.from(stringifyExact({ items: jsonItems })) };
}

/** JSON in a map may have lone surrogates, which the UTF-8 of MessagePack lacks. */
function isPackable(json: unknown): boolean {
  if (typeof json === 'string') return isWellFormed(json);
  if (typeof json !== 'object' || json === null || ArrayBuffer.isView(json)) return true;
  if (Array.isArray(json)) return json.every(isPackable);
  return Object.entries(json).every(([name, value]) => isWellFormed(name) && isPackable(value));
}

export function batchResults(
  response: NodeResponse,
  bucket: string,
  items: readonly SentItem[],
): readonly BatchResult[] {
  const results = resultFields(response, items.length);
  const facts = factsOf(response);
  return items.map(({ op, key }, index) => resultOf(op, fieldsOf(results[index]), facts, response, `${bucket}/${key}`));
}

/** The results of a shared request, each with the facts of a single response. Undefined for a get that was omitted. */
export function sharedResults(
  response: NodeResponse,
  bucket: string,
  items: readonly SentItem[],
): readonly (BatchResult | undefined)[] {
  const results = resultFields(response, items.length);
  const { bucketTtl, ...common } = factsOf(response);
  return items.map(({ op, key }, index) => {
    const fields = fieldsOf(results[index]);
    if (fields.omitted === true && op === 'get') return undefined;
    const facts = { quorum: String(fields.quorum), ...common };
    const ofTtl = bucketTtl !== undefined && hasExpiry(fields) ? { ...facts, bucketTtl } : facts;
    return resultOf(op, fields, ofTtl, response, `${bucket}/${key}`);
  });
}

const hasExpiry = ({ expires, siblings }: Fields): boolean =>
  expires !== undefined || (Array.isArray(siblings) && siblings.map(fieldsOf).some(hasExpiry));

export function resultFields(response: NodeResponse, count: number): readonly unknown[] {
  const results = fieldsOf(decodedBody(response)).items;
  if (Array.isArray(results) && results.length === count) return results;
  throw badResponse(response, 'not exactly one result for each item');
}

export function resultOf(
  op: SentItem['op'],
  fields: Fields,
  facts: WriteResult['facts'],
  response: NodeResponse,
  path: string,
): BatchResult {
  const { status, siblings, lastModified, expires } = fields;
  const context = contextOf(fields.context, fields.etag);
  const { etag, fence } = fields;
  const names = definedFields({
    etag: typeof etag === 'string' ? etag : undefined,
    fence: typeof fence === 'number' || typeof fence === 'bigint' ? Number(fence) : undefined,
  });
  const common = { context, ...names, facts };
  if (status === 204) return { kind: 'written', ...common };
  if (status === 200) {
    const content = contentOf(fields, response);
    const dates = definedFields({ lastModified: httpDateOf(lastModified), expires: httpDateOf(expires) });
    return withContent(
      {
        kind: 'value' as const,
        ...content,
        // As from a single request, whichever format the batch has: a `Buffer` would have another `toString`.
        value: Buffer.isBuffer(content.value) ? new Uint8Array(content.value) : content.value,
        ...dates,
        ...exactExpiry(expires),
        ...common,
        context: valueContext(context, path),
      },
      path,
    );
  }
  if (status === 300 && Array.isArray(siblings)) {
    const read = siblings.map((one) => siblingOf(withBuffer(fieldsOf(one)), response, path));
    return withoutContent({ kind: 'siblings', siblings: read, ...common }, path);
  }
  const problem = fieldsOf(fields.error);
  const { code } = problem;
  if (typeof status !== 'number' || typeof code !== 'string')
    throw badResponse(response, 'an item without status or code');
  if (code === 'not-found' && op === 'get')
    return withoutContent({ kind: 'missing', ...keptExpiry(expires), ...common }, path);
  const error = describedProblem(problem, response, status);
  // That this attempt has not applied a write says nothing about the earlier one.
  const mayBeApplied = response.followsUnknown === true && error.outcome === 'not_applied';
  return { kind: 'failed', error: mayBeApplied ? withOutcome(error, 'unknown') : error };
}

/** The siblings of a single request come as JSON, and so have buffers. */
const withBuffer = (sibling: Fields): Fields =>
  sibling.value instanceof Uint8Array ? { ...sibling, value: bufferOf(sibling.value) } : sibling;

const httpDateOf = (date: unknown): string | undefined =>
  typeof date === 'string' ? httpDate(Date.parse(date)) : undefined;
