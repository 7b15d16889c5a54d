/** The stored form of strings and small collections, which HTTP clients can read as well. */

import { bufferOf } from '../../../core/bytes.ts';
import { textOf } from '../../../core/pages/byte-strings.ts';
import { Dictionary, type Named } from './dictionary.ts';
import { List } from './list.ts';
import { SortedSet } from './sorted-set.ts';
import { type Collection, type Hash, NEVER, type StoredValue, type Value, type ValueType } from './value.ts';

/** Any other content type is a string. */
export const CONTENT_TYPES = {
  hash: 'application/vnd.quorate.hash+json',
  set: 'application/vnd.quorate.set+json',
  zset: 'application/vnd.quorate.zset+json',
  list: 'application/vnd.quorate.list+json',
} as const;

/**
 * Encodes a value. Strings are stored as they are. Hashes are JSON objects, sets and lists are arrays, and sorted sets
 * are objects with a score for each member.
 */
export function plainValue(value: Value): StoredValue {
  if (value.type === 'string') return { contentType: '', value: Buffer.from(value.text, 'latin1') };
  return { contentType: CONTENT_TYPES[value.type], value: Buffer.from(jsonOf(value)) };
}

const jsonOf = (value: Collection): string =>
  jsonParts(value, Number.MAX_SAFE_INTEGER).reduce((json, part) => json + part(), '');

/** Computes a part of a collection's JSON. Errors: MissingPages. */
type JsonPart = () => string;

/** The JSON in parts of up to `step` members, so that a large one need not be computed at once. */
export function jsonParts(value: Collection, step: number): readonly JsonPart[] {
  switch (value.type) {
    case 'hash': {
      const fields = listParts(value.fields, step, jsonMember(jsonText));
      return [() => '{', ...fields, ...expiryParts(value, step), () => '}'];
    }
    case 'zset':
      return [() => '{', ...listParts(value.scores.byMember, step, jsonMember(jsonScore)), () => '}'];
    case 'set':
      return [() => '[', ...listParts(value.members, step, ([name]) => jsonText(name)), () => ']'];
    case 'list':
      return [() => '[', ...listParts(value.items, step, jsonText), () => ']'];
  }
}

function listParts<T>(
  members: { readonly size: number; slice(from: number, to: number): T[] },
  step: number,
  json: (member: T) => string,
): readonly JsonPart[] {
  const parts: JsonPart[] = [];
  for (let from = 0; from < members.size; from += step) {
    const to = Math.min(members.size, from + step);
    parts.push(() => (from === 0 ? '' : ',') + members.slice(from, to).map(json).join());
  }
  return parts;
}

function jsonMember<T>(jsonValue: (value: T) => string): (member: Named<T>) => string {
  return ([name, value]) => `${jsonText(name)}:${jsonValue(value)}`;
}

const jsonScore = (score: number): string => (Number.isFinite(score) ? String(score) : `"${score}"`);

/** The JSON member that holds the expiry times of a hash's fields. Its value is an object, and theirs are strings. */
const EXPIRIES = '\0expires';

function expiryParts({ expiries, keyExpiresMs }: Hash, step: number): readonly JsonPart[] {
  if (expiries === undefined) return [];
  const key = keyExpiresMs === undefined ? '' : `,"key":${keyExpiresMs === NEVER ? null : keyExpiresMs}`;
  const fields = listParts(expiries.byMember, step, jsonMember<number>(String));
  return [() => `,${JSON.stringify(EXPIRIES)}:{"fields":{`, ...fields, () => `}${key}}`];
}

/** Decodes a stored value. One that HTTP clients have mislabelled as a hash, set or list counts as a string. */
export function valueInPlain(stored: StoredValue): Value {
  const type = typeOfPlain(stored.contentType);
  const collection = type === 'string' ? undefined : collectionIn(type, stored.value);
  return collection ?? { type: 'string', text: textOf(stored.value) };
}

function collectionIn(type: Exclude<ValueType, 'string'>, value: Uint8Array): Value | undefined {
  let json: unknown;
  try {
    json = JSON.parse(bufferOf(value).toString());
  } catch {
    return undefined;
  }
  return type === 'set' || type === 'list' ? listIn(type, json) : objectIn(type, json);
}

export function typeOfPlain(contentType: string): ValueType {
  switch (contentType) {
    case CONTENT_TYPES.hash:
      return 'hash';
    case CONTENT_TYPES.set:
      return 'set';
    case CONTENT_TYPES.zset:
      return 'zset';
    case CONTENT_TYPES.list:
      return 'list';
    default:
      return 'string';
  }
}

function listIn(type: 'set' | 'list', json: unknown): Value | undefined {
  if (!Array.isArray(json) || json.length === 0 || !json.every((item) => typeof item === 'string')) return undefined;
  const items = json.map(textIn);
  return type === 'list' ? { type, items: List.of(items) } : { type, members: Dictionary.ofNames(items) };
}

function objectIn(type: 'hash' | 'zset', json: unknown): Value | undefined {
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return undefined;
  const entries = Object.entries(json);
  if (entries.length === 0) return undefined;
  if (type === 'hash') return hashIn(json, entries);
  const scores = entries.map(([name, value]) => [textIn(name), scoreIn(value)] as const);
  return scores.some(([, score]) => Number.isNaN(score)) ? undefined : { type, scores: SortedSet.of(scores) };
}

function hashIn(json: object, entries: readonly (readonly [string, unknown])[]): Hash | undefined {
  const stored = Object.hasOwn(json, EXPIRIES) ? (json as Record<string, unknown>)[EXPIRIES] : undefined;
  const hasExpiries = typeof stored === 'object' && stored !== null;
  const texts = hasExpiries ? entries.filter(([name]) => name !== EXPIRIES) : entries;
  if (texts.length === 0 || !texts.every((entry): entry is [string, string] => typeof entry[1] === 'string'))
    return undefined;
  const fields = Dictionary.of(texts.map(([name, value]) => [textIn(name), textIn(value)]));
  if (!hasExpiries) return { type: 'hash', fields };
  const { fields: given, key } = stored as { readonly fields?: unknown; readonly key?: unknown };
  const expiries = Object.entries(given ?? {}).map(([name, end]) => [textIn(name), end] as const);
  const isValid = (entry: Named<unknown>): entry is Named<number> =>
    fields.has(entry[0]) && typeof entry[1] === 'number';
  if (expiries.length === 0 || !expiries.every(isValid)) return undefined;
  const hash = { type: 'hash', fields, expiries: SortedSet.of(expiries) } as const;
  const keyExpiresMs = key === null ? NEVER : key;
  return typeof keyExpiresMs === 'number' ? { ...hash, keyExpiresMs } : hash;
}

function scoreIn(value: unknown): number {
  if (typeof value === 'number') return value;
  return value === 'Infinity' || value === '-Infinity' ? Number(value) : Number.NaN;
}

/** Prefix of strings that are not UTF-8. Their bytes follow as Base64. */
const BINARY = '\0base64,';

/** Encodes a byte string as JSON, human-readable where possible. Different strings never have the same encoding. */
function jsonText(text: string): string {
  if (isAscii(text)) return JSON.stringify(text.startsWith(BINARY) || text === EXPIRIES ? asBinary(text) : text);
  const bytes = Buffer.from(text, 'latin1');
  const decoded = bytes.toString();
  const isUtf8 = !decoded.includes('\ufffd') || Buffer.from(decoded).equals(bytes);
  return JSON.stringify(isUtf8 && !text.startsWith(BINARY) ? decoded : asBinary(text));
}

const asBinary = (text: string): string => BINARY + Buffer.from(text, 'latin1').toString('base64');

function textIn(text: string): string {
  if (text.startsWith(BINARY)) return Buffer.from(text.slice(BINARY.length), 'base64').toString('latin1');
  return isAscii(text) ? text : Buffer.from(text).toString('latin1');
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: it is about bytes.
export const isAscii = (text: string): boolean => /^[\x00-\x7f]*$/.test(text);
