import { validateHeaderName, validateHeaderValue } from 'node:http';
import type { Permission } from '../../../core/access/access-rules.ts';
import { bufferOf, isWellFormed } from '../../../core/bytes.ts';
import { CRDT_RULES } from '../../../core/crdt/crdt-rules.ts';
import { encodeOperation } from '../../../core/crdt/operation.ts';
import { boundsIn } from '../../../core/crdt/parse-operation.ts';
import { DELETE, type Delete, type Operate, type Put } from '../../../core/key-change.ts';
import {
  PATCH_BYTES_MAX,
  PATCH_STEP_BYTES,
  type Patch,
  type PatchFormat,
  readPatch,
} from '../../../core/patches/patch.ts';
import { LEVEL_NAMES, parseLevel, type QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { isJsonObject } from '../../../core/text/exact-json.ts';
import { CRDT_TYPES } from '../../../core/versions/version.ts';
import { type ErrorDetails, messageOf, StoreError } from '../../../platform/contracts/errors.ts';
import { headerBytes } from '../../../platform/encoding/header-text.ts';
import { decodeBase64 } from '../../../platform/encoding/json-value.ts';
import { checkKey } from '../../serving/names.ts';
import { valueBytesMax, valueBytesMaxOfKey } from '../../serving/value-limit.ts';
import { permissionOf, putOf } from '../data/key-requests.ts';
import type { HttpContext } from '../http-context.ts';
import { operationBytesMax } from '../http-limits.ts';
import { expiryFrom } from '../request/query-parameters.ts';
import type { RequestContext } from '../request/request-context.ts';
import {
  addMeta,
  badHeader,
  checkWriteHeaders,
  META_PREFIX,
  noHeaders,
  type RequestHeaders,
} from '../request/request-headers.ts';
import { PROBLEMS } from '../response/response.ts';

/** One read or write, with the headers of the equivalent single request: the same functions validate both. */
export interface BatchItem {
  readonly key: string;
  readonly headers: RequestHeaders;
  /** Undefined for a read. */
  readonly change: Put | Delete | Operate | Patch | undefined;
  /** Of a write. The batch's `r` applies only to reads. */
  readonly r?: QuorumLevel | undefined;
  /** Default: the batch's. */
  readonly ttlMs?: number | undefined;
  /** Set if the value is above the bucket's limit: the field that has it. See {@link checkOversized}. */
  readonly oversized?: string | undefined;
}

/** The request that items belong to. */
interface Batch {
  readonly http: HttpContext;
  readonly ctx: RequestContext;
  readonly bucket: string;
}

export const itemPermission = (bucket: string, { key, change }: BatchItem): Permission =>
  permissionOf(change === undefined ? 'read' : 'write', { bucket, key });

export const isAllowed = ({ http, ctx, bucket }: Batch, item: BatchItem): boolean =>
  http.guard?.allows(ctx, itemPermission(bucket, item)) ?? true;

export interface ItemLimits {
  readonly value: number;
  readonly operation: number;
}

export function itemLimits(http: HttpContext, bucket: string): ItemLimits {
  return { value: valueBytesMax(http, bucket), operation: operationBytesMax(http.options.limits) };
}

type Fields = Readonly<Record<string, unknown>>;

const DELETE_FIELDS: readonly string[] = ['op', 'key', 'context', 'ifMatch', 'ifNoneMatch', 'idempotencyKey', 'r'];
const PATCH_FIELDS = [...DELETE_FIELDS.filter((name) => name !== 'context'), 'patch', 'ttl', 'expires'];
/** By `op`. */
export const FIELDS = {
  get: ['op', 'key'],
  put: [...DELETE_FIELDS, 'value', 'valueBase64', 'contentType', 'meta', 'ttl', 'expires'],
  delete: DELETE_FIELDS,
  update: [...DELETE_FIELDS, 'type', 'operation', 'ttl', 'expires', 'keepttl'],
  patch: PATCH_FIELDS,
  merge: PATCH_FIELDS,
};
const FIELD_OF_HEADER: Readonly<Record<string, string>> = {
  'Causal-Context': 'context',
  'Content-Type': 'contentType',
  'Idempotency-Key': 'idempotencyKey',
};
const NO_HEADERS = noHeaders();

/** Errors: `bad-body`, and those of a single request with the same mistake; their `field` is one of the item's. */
export const readItem = (sent: unknown, limits: ItemLimits): BatchItem => itemOf(checkedFields(sent, FIELDS), limits);

/** Errors: `bad-body`, unless it has one of these operations, and only fields of that. */
export function checkedFields(sent: unknown, byOp: Readonly<Record<string, readonly string[]>>): Fields {
  if (typeof sent !== 'object' || sent === null || Array.isArray(sent)) throw badField('', 'expected an object');
  const fields = sent as Fields;
  const { op } = fields;
  const known = typeof op === 'string' && Object.hasOwn(byOp, op) ? byOp[op] : undefined;
  if (known === undefined)
    throw badField(
      'op',
      `expected ${Object.keys(byOp)
        .join(', ')
        .replace(/, (?!.*,)/, ' or ')}`,
    );
  for (const name in fields)
    if (!known.includes(name)) throw badField(name, `a ${op} has no such field: expected ${known.join(', ')}`);
  return fields;
}

/** Errors: as {@link readItem}. */
export function itemOf(fields: Fields, limits: ItemLimits): BatchItem {
  const { op } = fields;
  const key = textOf(fields, 'key') ?? '';
  checkKey(key);
  if (op === 'get') return { key, headers: NO_HEADERS, change: undefined };
  const headers = headersOf(fields);
  const r = levelIn(fields);
  if (op === 'delete') return { key, headers, r, change: DELETE };
  if (op === 'update')
    return { key, headers, r, change: operationIn(fields, limits.operation), ttlMs: expiryIn(fields) };
  if (op === 'patch' || op === 'merge')
    return { key, headers, r, change: patchIn(fields, op), ttlMs: expiryIn(fields) };
  const change = putOf(headers, valueIn(fields));
  const field = fields.value === undefined ? 'valueBase64' : 'value';
  const oversized = change.value.length > limits.value ? field : undefined;
  return { key, headers, r, change, ttlMs: expiryIn(fields), oversized };
}

/** Applies the batch's `keepttl=true` to an increment without that field. */
export const keepingTtl = (change: BatchItem['change']): BatchItem['change'] =>
  change?.kind === 'operate' && change.operation.type === 'counter'
    ? { ...change, keepsTtl: change.keepsTtl ?? true }
    : change;

/** Only these items store numbers of the batch's own JSON. The value of a put is a string there. */
export const isMapUpdate = (item: unknown): item is Fields => isJsonObject(item) && item.type === 'map';

/** Gives an update of a map the operation of `exact`, which is the same item with exact numbers. */
export const withExactOperation = (item: unknown, exact: unknown): unknown =>
  isMapUpdate(item) && isMapUpdate(exact) ? { ...item, operation: exact.operation } : item;

/** Accepts the item if the key's current value is no smaller. Errors: `value-too-large`, `unauthorized`, `forbidden`. */
export async function checkOversized({ http, ctx, bucket }: Batch, item: BatchItem): Promise<BatchItem> {
  const { oversized: field = 'value', ...valid } = item;
  const bytesMax = await valueBytesMaxOfKey(http, ctx, bucket, item.key);
  if (item.change?.kind !== 'put' || item.change.value.length <= bytesMax) return valid;
  throw new StoreError('value-too-large', `the value is over ${bytesMax} bytes`, { field });
}

/** Parses and checks all items, or names an invalid one: `items.3.key`. Errors: 400, `unauthorized`. */
export async function readItems(batch: Batch, sent: readonly unknown[]): Promise<readonly BatchItem[]> {
  const { http, bucket } = batch;
  const limits = itemLimits(http, bucket);
  const items: BatchItem[] = [];
  let patchBytes = 0;
  try {
    for (const one of sent) {
      const item = readItem(one, limits);
      // A forbidden item fails alone, when it is run.
      items.push(item.oversized !== undefined && isAllowed(batch, item) ? await checkOversized(batch, item) : item);
      if (item.change?.kind !== 'patch') continue;
      // Each patch is a document of its own, which the limit of a batch's values does not see.
      patchBytes += item.change.text.length;
      if (patchBytes < PATCH_STEP_BYTES) continue;
      patchBytes = 0;
      await http.tickBudget.nextStep();
    }
    return items;
  } catch (error) {
    if (!(error instanceof StoreError) || error.code === 'unauthorized') throw error;
    throw inItems(items.length, error);
  }
}

/** The error of one item, as a 400 of its request. Another status, such as 413, would blame the request as a whole. */
export function inItems(index: number, error: StoreError): StoreError {
  const { field } = error.details;
  const path = field === undefined ? `items.${index}` : `items.${index}.${field}`;
  const code = PROBLEMS[error.code].status === 400 ? error.code : 'bad-body';
  return new StoreError(code, `${path}: ${error.message}`, { field: path });
}

export function lineError(error: StoreError): StoreError {
  const { field } = error.details;
  return field === undefined ? error : new StoreError(error.code, `${field}: ${error.message}`);
}

function headersOf(fields: Fields): RequestHeaders {
  const headers = noHeaders();
  const contentType = textOf(fields, 'contentType');
  const idempotencyKey = textOf(fields, 'idempotencyKey');
  headers.causalContext = textOf(fields, 'context');
  headers.ifMatch = textOf(fields, 'ifMatch');
  headers.ifNoneMatch = textOf(fields, 'ifNoneMatch');
  if (contentType !== undefined) headers.contentType = headerOf('contentType', 'Content-Type', contentType);
  if (idempotencyKey !== undefined)
    headers.idempotencyKey = headerOf('idempotencyKey', 'Idempotency-Key', idempotencyKey);
  if (fields.meta !== undefined) readMeta(headers, fields.meta);
  try {
    checkWriteHeaders(headers);
  } catch (error) {
    throw inItem(error, ({ field = '' }) => FIELD_OF_HEADER[field] ?? field);
  }
  return headers;
}

function readMeta(headers: RequestHeaders, meta: unknown): void {
  if (typeof meta !== 'object' || meta === null || Array.isArray(meta)) throw badField('meta', 'expected an object');
  for (const [name, text] of Object.entries(meta)) {
    if (typeof text !== 'string') throw badField(`meta.${name}`, 'expected text');
    const header = `${META_PREFIX}${name.toLowerCase()}`;
    const value = headerOf(`meta.${name}`, header, text);
    try {
      addMeta(headers, header, value);
    } catch (error) {
      throw inItem(error, () => `meta.${name}`);
    }
  }
}

/** Validates the text like a header, because a GET returns it in that header. */
function headerOf(field: string, header: string, text: string): string {
  const value = headerBytes(text);
  try {
    validateHeaderName(header);
    validateHeaderValue(header, value);
  } catch (error) {
    throw badHeader(field, messageOf(error));
  }
  // `trim` would also take the byte 0xA0, in which characters such as à end.
  return value.replace(/^[ \t]+|(?<![ \t])[ \t]+$/g, '');
}

function valueIn({ value, valueBase64 }: Fields): Buffer {
  if ((value === undefined) === (valueBase64 === undefined)) {
    throw badField('value', 'expected either value or valueBase64');
  }
  const bytes = valueBase64 === undefined ? bytesOf(value) : decodeBase64(valueBase64);
  if (bytes === undefined) throw badField('valueBase64', 'expected base64 with its padding');
  return bytes;
}

/** A CRDT operation, as in {@link ../data/crdt-routes.ts}. */
function operationIn({ type: sent, operation: steps, keepttl: keepsTtl }: Fields, bytesMax: number): Operate {
  const type = CRDT_TYPES.find((known) => known === sent);
  if (type === undefined) throw badField('type', `expected ${CRDT_TYPES.join(', ')}`);
  if (keepsTtl !== undefined && typeof keepsTtl !== 'boolean') throw badField('keepttl', 'expected true or false');
  if (keepsTtl === true && type !== 'counter') throw badField('keepttl', 'expected only for a counter');
  const fail = (path: string, reason: string) => badField(path === '' ? 'operation' : `operation.${path}`, reason);
  const operation = { type, steps: CRDT_RULES[type].read(steps, fail) };
  const isSmall = type === 'counter' || encodeOperation(operation).length <= bytesMax;
  if (isSmall) return { kind: 'operate', operation, bounds: boundsIn(steps, fail), keepsTtl };
  throw new StoreError('value-too-large', `the operation is over ${bytesMax} bytes`, { field: 'operation' });
}

/** The patch is text, so that its numbers keep their digits in every format of a batch. */
function patchIn(fields: Fields, format: PatchFormat): Patch {
  const text = textOf(fields, 'patch');
  if (text === undefined) throw badField('patch', 'expected the JSON of the patch, as text');
  if (Buffer.byteLength(text) > PATCH_BYTES_MAX)
    throw new StoreError('value-too-large', `the patch is over ${PATCH_BYTES_MAX} bytes`, { field: 'patch' });
  return readPatch(format, text, (path, reason) => badField(path === '' ? 'patch' : `patch.${path}`, reason));
}

function levelIn({ r }: Fields): QuorumLevel | undefined {
  if (r === undefined) return undefined;
  const level =
    typeof r === 'number' || (typeof r === 'string' && !/^\d/.test(r)) ? parseLevel(String(r), 1) : undefined;
  if (level === undefined) throw badField('r', `expected a number from 1 up, ${LEVEL_NAMES}`);
  return level;
}

function expiryIn(fields: Fields): number | undefined {
  const fail = (name: string, forms: string) => badField(name, `expected ${forms}`);
  return expiryFrom(textOf(fields, 'ttl'), textOf(fields, 'expires'), fail);
}

function bytesOf(value: unknown): Buffer {
  if (value instanceof Uint8Array) return bufferOf(value);
  if (typeof value !== 'string') throw badField('value', 'expected text, or bytes in MessagePack');
  if (!isWellFormed(value)) throw badField('value', 'a lone surrogate is not valid UTF-8');
  return Buffer.from(value, 'utf8');
}

export function textOf(fields: Fields, name: string): string | undefined {
  const text = fields[name];
  if (text === undefined) return undefined;
  if (typeof text !== 'string') throw badField(name, 'expected text');
  if (!isWellFormed(text)) throw badField(name, 'a lone surrogate is not valid UTF-8');
  return text;
}

export function badField(field: string, reason: string): StoreError {
  return new StoreError('bad-body', reason, field === '' ? {} : { field });
}

function inItem(error: unknown, fieldOf: (details: ErrorDetails) => string): unknown {
  return error instanceof StoreError
    ? new StoreError(error.code, error.message, { field: fieldOf(error.details) })
    : error;
}
