import { types } from 'node:util';
import { isWellFormed } from '../../core/bytes.ts';
import { ExactNumber, parseExact, stringifyExact } from '../../core/text/exact-json.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import { badArgument, type ClientError } from '../client-error.ts';
import { hasPrivateState } from './private-state.ts';

/** Text is stored as UTF-8, and a number or boolean as its text. */
export type StoredValue =
  | string
  | number
  | bigint
  | boolean
  | ArrayBufferLike
  | ArrayBufferView
  | Blob
  | { readonly json: unknown };

export interface EncodedValue {
  readonly body: Uint8Array | DeferredBody;
  /** Missing if there is none, and if {@link bytesOf} determines it. */
  readonly contentType?: string;
}

export interface EncodedBytes extends EncodedValue {
  readonly body: Uint8Array;
}

type DeferredBody = Blob | FormData | URLSearchParams;

const TEXT_TYPE = 'text/plain;charset=UTF-8';

/** Errors: {@link ClientError} `bad-body` for anything but text or bytes, and for values that JSON cannot express. */
export function encodeValue(value: unknown): EncodedValue {
  try {
    if (isDocument(value)) return { body: jsonOf(value.json), contentType: 'application/json' };
    const isScalar = typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean';
    if (isScalar || value instanceof URL) return { body: textBytes(String(value)), contentType: TEXT_TYPE };
    return { body: bodyOf(value) };
  } catch (cause) {
    throw badValue(cause);
  }
}

/**
 * The JSON of a patch. Its nulls remove or overwrite fields, so it has only those that the program has written. Errors:
 * those of {@link encodeValue}.
 */
export function patchJson(patch: unknown): string {
  try {
    return stringifyExact(patch, isPlain(patch) ? undefined : namingPaths(rejectHiddenNull));
  } catch (cause) {
    throw badValue(cause);
  }
}

/** What a node would read of this document. */
export const copyOfJson = (document: object): object => parseExact(stringifyExact(document)) as object;

const badValue = (cause: unknown): ClientError => badArgument('bad-body', 'Bad value', messageOf(cause), { cause });

export function hasBytes(encoded: EncodedValue): encoded is EncodedBytes {
  return encoded.body instanceof Uint8Array;
}

/** Errors: `bad-body` for the objects of a simulated browser, such as jsdom, that cannot be read. */
export async function bytesOf(encoded: EncodedValue): Promise<EncodedBytes> {
  if (hasBytes(encoded)) return encoded;
  const { body } = encoded;
  // A simulated browser has a `Uint8Array` of its own, of which a Buffer is no instance.
  if (ArrayBuffer.isView(body)) return { ...encoded, body: new Uint8Array(body) };
  // `Response` turns the objects of other implementations into texts such as `[object Blob]`.
  if (body instanceof Blob) {
    if (typeof body.arrayBuffer !== 'function') throw unreadable('Blob');
    return { body: new Uint8Array(await body.arrayBuffer()), ...(body.type === '' ? {} : { contentType: body.type }) };
  }
  const response = new Response(body);
  const contentType = response.headers.get('content-type') ?? '';
  if (contentType.startsWith('text/plain')) throw unreadable(nameOf(body));
  return { body: new Uint8Array(await response.arrayBuffer()), contentType };
}

const unreadable = (name: string): ClientError =>
  badValue(new TypeError(`this ${name} is not Node's own: pass text or bytes, or use the test environment "node"`));

function isDocument(value: unknown): value is { readonly json: unknown } {
  // Checks `json` first: the keys of bytes are their indexes, and listing them all would create a string for each byte.
  return typeof value === 'object' && value !== null && Object.hasOwn(value, 'json') && Object.keys(value).length === 1;
}

function bodyOf(value: unknown): EncodedValue['body'] {
  if (typeof value === 'string') return textBytes(value);
  // Copies the bytes: the call may have to wait, and every node that is asked must get the same ones.
  if (types.isAnyArrayBuffer(value)) return new Uint8Array(value).slice();
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice();
  if (value instanceof Blob) return value;
  if (value instanceof URLSearchParams) return new URLSearchParams(value);
  if (value instanceof FormData) return copyOfForm(value);
  throw new TypeError(`expected text or bytes, found ${nameOf(value)}: pass { json: value } to store a document`);
}

function copyOfForm(form: FormData): FormData {
  const copy = new FormData();
  for (const [name, field] of form) copy.append(name, field);
  return copy;
}

function textBytes(text: string): Uint8Array {
  if (!isWellFormed(text)) throw new TypeError('the text holds a lone surrogate, which is not valid UTF-8');
  return Buffer.from(text, 'utf8');
}

function jsonOf(document: unknown): Uint8Array {
  return Buffer.from(stringifyExact(document, isPlain(document) ? undefined : namingPaths(rejectLossy)), 'utf8');
}

const PLAIN_LEVELS_MAX = 100;

/** Fast path: takes 5 % of the time of JSON.stringify, which a replacer function would make twice as slow. */
function isPlain(value: unknown, levels = PLAIN_LEVELS_MAX): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
  if (typeof value === 'number') return Number.isFinite(value);
  if (typeof value !== 'object' || levels === 0) return false;
  if ('toJSON' in value) return value instanceof ExactNumber;
  if (Array.isArray(value)) {
    // Not `every`, which skips holes.
    for (let i = 0; i < value.length; i++) if (!isPlain(value[i], levels - 1)) return false;
    return true;
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) return false;
  for (const name in value) {
    const field = (value as Readonly<Record<string, unknown>>)[name];
    if (field !== undefined && !isPlain(field, levels - 1)) return false;
  }
  return true;
}

type Replacer = (this: unknown, field: string, value: unknown) => unknown;

/** Puts the path of the field before the replacer's errors: `items.3.price`. */
function namingPaths(replacer: Replacer): Replacer {
  const prefixes = new Map<unknown, string>();
  return function (field, value) {
    // The document itself is the only field of an object that JSON.stringify makes.
    const isRoot = !prefixes.has(this);
    const path = isRoot ? '' : `${prefixes.get(this)}${field}`;
    if (typeof value === 'object' && value !== null) prefixes.set(value, isRoot ? '' : `${path}.`);
    try {
      return replacer.call(this, field, value);
    } catch (cause) {
      throw isRoot ? cause : new TypeError(`${path}: ${messageOf(cause)}`, { cause });
    }
  };
}

/** A replacer. JSON.stringify rejects cycles, but writes `null` or `{}` for other non-JSON values. */
function rejectLossy(this: unknown, field: string, value: unknown): unknown {
  const mayBeLeftOut = field !== '' && !Array.isArray(this);
  if (isLost(value, mayBeLeftOut)) throw new TypeError(`JSON cannot express ${nameOf(value)}`);
  // A replacer gets the result of `toJSON`, which is null for an invalid Date.
  if (value === null && types.isDate(givenIn(this, field))) throw new TypeError('JSON cannot express an invalid Date');
  if (typeof value === 'object' && value !== null && hasPrivateState(value))
    throw new TypeError(`JSON cannot express the private fields of ${value.constructor.name}: give it a method toJSON`);
  return value;
}

const givenIn = (holder: unknown, field: string): unknown => (holder as Readonly<Record<string, unknown>>)[field];

/** Like {@link rejectLossy}, and for any other value whose `toJSON` returns null. */
function rejectHiddenNull(this: unknown, field: string, value: unknown): unknown {
  const given = givenIn(this, field);
  if (value !== null || given === null) return rejectLossy.call(this, field, value);
  const name = types.isDate(given) ? 'an invalid Date' : 'a value whose toJSON returns null';
  throw new TypeError(`this is ${name}: pass null if you mean that`);
}

/** `mayBeLeftOut`: true for an object's field, which stays undefined for readers if it is omitted. */
function isLost(value: unknown, mayBeLeftOut: boolean): boolean {
  if (typeof value === 'number') return !Number.isFinite(value);
  if (typeof value === 'bigint') return true;
  if (typeof value !== 'object') return ['undefined', 'function', 'symbol'].includes(typeof value) && !mayBeLeftOut;
  if (types.isNativeError(value) || ArrayBuffer.isView(value) || types.isMap(value) || types.isSet(value)) return true;
  // A Promise, a RegExp ...: their content is not in fields.
  return value !== null && !/^(Array|Object)$/.test(nameOf(value)) && Object.keys(value).length === 0;
}

function nameOf(value: unknown): string {
  if (typeof value === 'bigint') return 'a BigInt';
  return Object(value) === value ? Object.prototype.toString.call(value).slice('[object '.length, -1) : String(value);
}
