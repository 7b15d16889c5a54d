/** Parses lines of NDJSON with a key and its values: those of a dump or a listing, and simple ones written by hand. */
import { isUtf8 } from 'node:buffer';
import type { Zone } from 'luxon';
import type { BucketChanges } from '../../client/admin/property-change.ts';
import type { ListedEntry } from '../../client/many-keys/listing.ts';
import type { Piece } from '../../client/values/collection.ts';
import type { StoredValue } from '../../client/values/stored-value.ts';
import { isWellFormed } from '../../core/bytes.ts';
import { CRDT_RULES } from '../../core/crdt/crdt-rules.ts';
import { ExactNumber, isJsonObject, parseExact, rounded, stringifyExact } from '../../core/text/exact-json.ts';
import { CRDT_TYPES, type CrdtType } from '../../core/versions/version.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import { decodeBase64 } from '../../platform/encoding/json-value.ts';
import { exactOperation } from '../data/exact-operation.ts';
import { readTime } from './written-time.ts';

export interface DumpedKey {
  readonly key: string;
  /** One value, or siblings. Empty if there is `merged` or `piece`. */
  readonly versions: readonly DumpedVersion[];
  readonly merged?: DumpedCrdt;
  readonly piece?: DumpedPiece;
  /** What the line tells of the bucket that was dumped. They are checked when they are set. */
  readonly properties?: BucketChanges;
}

/** The line of a dump without keys. */
export interface DumpedBucket {
  readonly properties: BucketChanges;
}

/** One of the lines of a large collection. */
export interface DumpedPiece extends Piece, DumpedExpiry {
  /** From 1. */
  readonly number: number;
  readonly isLast: boolean;
}

export interface DumpedVersion extends DumpedExpiry {
  readonly value: StoredValue;
  readonly contentType: string | undefined;
  readonly meta: Readonly<Record<string, string>> | undefined;
}

export interface DumpedCrdt extends DumpedExpiry {
  readonly type: CrdtType;
  /** Creates the value from an empty one. */
  readonly operation: object;
}

export interface DumpedExpiry {
  readonly ttl: string | undefined;
  /** `never`, or a time in ISO 8601. Replaces `ttl`. */
  readonly expires: string | undefined;
}

/** An object does not have the expected fields, so the whole file may have another format. */
export class FieldError extends Error {}

export class NoKeyError extends FieldError {
  constructor(fields: readonly string[]) {
    const found = fields.map((name) => `"${name}"`).join(', ') || 'none';
    super(
      `expected a field "key" with text. For other objects, use --key to name the field that contains the keys: ${found}`,
    );
  }
}

type Fields = Readonly<Record<string, unknown>>;

const VERSION_FIELDS = ['value', 'valueBase64', 'json', 'contentType', 'meta', 'ttl', 'expires'];
/** Fields that refer to writes of the listed bucket, and have no meaning in another one. */
const IGNORED_FIELDS = ['dot', 'lastModified', 'context', 'etag'];

/**
 * Undefined for the last line of a listing, and for a blank line. `zone` applies to times that have none. Errors: an
 * Error that says what is malformed.
 */
export function readDumpLine(line: Uint8Array, zone?: Zone): DumpedKey | DumpedBucket | undefined {
  const text = textOfLine(line);
  if (text === undefined) return undefined;
  const fields = fieldsOf(parse(text));
  if (fields.key === undefined && 'complete' in fields) {
    if ('items' in fields || 'keys' in fields)
      throw new Error('a listing must have a line for each key: save it with the header Accept: application/x-ndjson');
    if (fields.complete === true && fields.cursor === null) return undefined;
    throw new Error('the saved listing is incomplete');
  }
  const properties = propertiesOf(fields);
  if ('bucket' in fields && Object.keys(fields).length === 1) return properties && { properties };
  return properties === undefined ? dumpedKeyIn(fields, zone) : { ...dumpedKeyIn(fields, zone), properties };
}

function propertiesOf({ bucket, context, piece }: Fields): BucketChanges | undefined {
  // Only a linearizable bucket has pieces, or keys without a causal context.
  if (bucket === undefined) return context === '' || piece !== undefined ? { conflict: 'linearizable' } : undefined;
  if (!isJsonObject(bucket)) throw new Error('bucket: expected its properties, such as {"ttl":"1h"}');
  return Object.keys(bucket).length === 0 ? undefined : bucket;
}

/** Errors: an Error that says what is malformed. */
export function dumpedKeyIn(fields: Fields, zone?: Zone): DumpedKey {
  const { key, siblings, bucket: _, ...version } = fields;
  if (key === undefined) throw new NoKeyError(Object.keys(fields));
  if (typeof key !== 'string') throw new Error('expected a field "key" with text');
  if (siblings === undefined && 'piece' in version) return { key, versions: [], piece: pieceOf(version, zone) };
  if (siblings === undefined) return { key, ...contentOf([version], zone) };
  if (!Array.isArray(siblings) || siblings.length === 0) throw new Error('siblings: expected a list of values');
  rejectUnknown(version, IGNORED_FIELDS);
  return { key, ...contentOf(siblings.map(fieldsOf), zone) };
}

/** A stored key, as its line in a dump would be parsed. */
export function dumpedKeyOf({ key, siblings }: ListedEntry): DumpedKey {
  for (const sibling of siblings) {
    const { type, expires = 'never' } = sibling;
    if (type !== undefined)
      return { key, versions: [], merged: { type, operation: exactOperation(sibling), ttl: undefined, expires } };
  }
  const versions = siblings.map(({ value, contentType, meta, expires = 'never' }) => {
    return { value, contentType, meta, ttl: undefined, expires };
  });
  return { key, versions };
}

function contentOf(siblings: readonly Fields[], zone: Zone | undefined): Omit<DumpedKey, 'key'> {
  const merged = siblings.find(({ type }) => type !== undefined);
  if (merged === undefined) return { versions: siblings.map((one) => versionOf(one, zone)) };
  // Such a key can only come from concurrent writers.
  if (siblings.length > 1) throw new Error(`siblings: nothing can be stored beside a ${merged.type}`);
  return { versions: [], merged: operationOf(merged, zone) };
}

/** Undefined for a blank line. Errors: an Error if it is not UTF-8. */
export function textOfLine(line: Uint8Array): string | undefined {
  if (!isUtf8(line)) throw new Error('not valid UTF-8: name the encoding of the file, such as --encoding windows-1252');
  const text = Buffer.from(line.buffer, line.byteOffset, line.length).toString('utf8');
  // Some editors and shells start a file with a byte order mark.
  return text.trim() === '' ? undefined : text.replace(/^\ufeff/, '');
}

function parse(text: string): unknown {
  try {
    return parseExact(text);
  } catch (error) {
    throw new Error(`not valid JSON: ${messageOf(error)}`);
  }
}

function fieldsOf(document: unknown): Fields {
  if (isJsonObject(document)) return document;
  throw new Error('expected an object, such as {"key":"a","value":"text"}');
}

function pieceOf(fields: Fields, zone: Zone | undefined): DumpedPiece {
  rejectUnknown(fields, ['piece', 'last', 'contentType', 'json', 'ttl', 'expires']);
  const { last: isLast = false, json: members } = fields;
  const number = rounded(fields.piece);
  if (typeof number !== 'number' || !Number.isInteger(number) || number < 1)
    throw new Error('piece: expected its number, from 1');
  if (typeof isLast !== 'boolean') throw new Error('last: expected true or false');
  const contentType = textOf(fields, 'contentType');
  if (contentType === undefined || members === undefined)
    throw new Error('expected the fields "contentType" and "json" in a piece');
  return { number, isLast, contentType, members, ...expiryOf(fields, zone) };
}

function versionOf(fields: Fields, zone: Zone | undefined): DumpedVersion {
  if ('tooLarge' in fields) throw new Error('a listing lacks the members of a large collection: use `quorate dump`');
  rejectUnknown(fields, [...VERSION_FIELDS, ...IGNORED_FIELDS]);
  return {
    value: storedValueOf(fields),
    contentType: textOf(fields, 'contentType'),
    meta: metaOf(fields),
    ...expiryOf(fields, zone),
  };
}

/** Uses only the operation, since the value itself is redundant. */
function operationOf(fields: Fields, zone: Zone | undefined): DumpedCrdt {
  rejectUnknown(fields, ['type', 'operation', ...VERSION_FIELDS, ...IGNORED_FIELDS]);
  const type = CRDT_TYPES.find((known) => known === fields.type);
  if (type === undefined) throw new Error(`type: expected ${CRDT_TYPES.join(', ')}`);
  const { operation = {} } = fields;
  // The server would report this too, but only after the key has been deleted.
  CRDT_RULES[type].read(operation, (path, reason) => new Error(`operation${path && `.${path}`}: ${reason}`));
  if (typeof operation !== 'object' || operation === null || ['remove', 'min', 'max'].some((name) => name in operation))
    throw new Error('operation: expected one that makes the whole value, and removes nothing, without bounds');
  return { type, operation, ...expiryOf(fields, zone) };
}

function expiryOf(fields: Fields, zone: Zone | undefined): DumpedExpiry {
  const [ttl, time] = [textOf(fields, 'ttl'), textOf(fields, 'expires')];
  // A value that was read without an expiry keeps none, whatever the `ttl` of the target bucket.
  const neverExpires = time === 'never' || (time === undefined && ttl === undefined && 'lastModified' in fields);
  if (neverExpires) return { ttl: undefined, expires: 'never' };
  if (time === undefined) return { ttl, expires: undefined };
  try {
    return { ttl: undefined, expires: new Date(readTime(time, zone)).toISOString() };
  } catch (cause) {
    throw new Error(`expires: ${messageOf(cause)}`, { cause });
  }
}

function storedValueOf(fields: Fields): StoredValue {
  const forms = ['value', 'valueBase64', 'json'].filter((name) => name in fields);
  if (forms.length !== 1) throw new Error('expected one of the fields "value", "valueBase64" and "json"');
  if ('json' in fields) return { json: fields.json };
  const text = textOf(fields, 'value');
  if (text !== undefined) return text;
  const bytes = decodeBase64(textOf(fields, 'valueBase64'));
  if (bytes === undefined) throw new Error('valueBase64: expected base64 with its padding');
  return bytes;
}

/** Names are stored in lower case, and the client refuses others. */
function metaOf({ meta }: Fields): Readonly<Record<string, string>> | undefined {
  if (meta === undefined) return undefined;
  const fields = fieldsOf(meta);
  const texts = new Map<string, string>();
  for (const name of Object.keys(fields)) {
    if (texts.has(name.toLowerCase())) throw new Error(`meta.${name}: expected names that differ in more than case`);
    texts.set(name.toLowerCase(), textOf(fields, name, `meta.${name}`) ?? '');
  }
  return Object.fromEntries(texts);
}

function textOf(fields: Fields, name: string, path = name): string | undefined {
  const text = fields[name];
  if (text === undefined) return undefined;
  const advice = path === 'value' ? '; other values go into a field "json"' : '';
  if (typeof text !== 'string') throw new Error(`${path}: expected text${advice}`);
  if (!isWellFormed(text)) throw new Error(`${path}: a lone surrogate is not valid UTF-8`);
  return text;
}

/** A misspelled field must not be silently dropped. */
function rejectUnknown(fields: Fields, known: readonly string[]): void {
  for (const name in fields)
    if (!known.includes(name)) throw new FieldError(`there is no field ${JSON.stringify(name)}`);
}

/**
 * Stores any JSON object as a whole, under the string or integer in the field `name`. Undefined for a blank line.
 * Errors: an Error that says what is malformed.
 */
export function readObject(line: Uint8Array, name: string): DumpedKey | undefined {
  const text = textOfLine(line);
  if (text === undefined) return undefined;
  const document = parse(text);
  if (!isJsonObject(document)) throw new Error(`expected an object with the field "${name}"`);
  const version = {
    value: { json: document },
    contentType: undefined,
    meta: undefined,
    ttl: undefined,
    expires: undefined,
  };
  return { key: keyOf(document, name), versions: [version] };
}

function keyOf(fields: Fields, name: string): string {
  const key = fields[name];
  if (key === undefined) {
    const found = Object.keys(fields).map((one) => `"${one}"`);
    throw new FieldError(`there is no field "${name}": the object has ${found.join(', ') || 'none'}`);
  }
  if (typeof key === 'string' && key !== '') return key;
  const integer = typeof key === 'number' || key instanceof ExactNumber ? integerOf(key) : undefined;
  if (integer !== undefined) return integer;
  throw new FieldError(`field "${name}": expected text or a whole number, and found ${stringifyExact(key)}`);
}

/** The digits of a whole number. A safe integer may also be written as `7.0` or `1e3`. */
function integerOf(number: number | ExactNumber): string | undefined {
  const nearest = rounded(number);
  if (Number.isSafeInteger(nearest) && (typeof number === 'number' || !number.isTooLong)) return String(nearest);
  return /^-?\d+$/.exec(String(number))?.[0];
}
