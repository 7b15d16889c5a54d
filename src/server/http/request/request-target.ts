import { isUtf8 } from 'node:buffer';
import { BUCKET_NAME, isBucket } from '../../../core/bucket-name.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { badKey, checkKey } from '../../serving/names.ts';
import { UI_PATH } from '../browser/ui-files.ts';

export interface ObjectAddress {
  readonly bucket: string;
  readonly key: string;
}

/** Splits a target in origin form (`/path?query`) or absolute form (RFC 9112 3.2.2), without decoding it. */
export function splitTarget(target: string): { readonly path: string; readonly query: string | undefined } {
  const origin = target.charCodeAt(0) === SLASH ? target : withoutAuthority(target);
  const mark = origin.indexOf('?');
  return mark < 0 ? { path: origin, query: undefined } : { path: origin.slice(0, mark), query: origin.slice(mark + 1) };
}

function withoutAuthority(target: string): string {
  const authority = /^https?:\/\/[^/?]*/i.exec(target)?.[0];
  if (authority === undefined) return target;
  const rest = target.slice(authority.length);
  return rest.startsWith('/') ? rest : `/${rest}`;
}

export const KV_PREFIX = '/v1/kv/';
export const BATCH_PREFIX = '/v1/batch/';
export const TRANSACTION_PATH = '/v1/transaction';
export const FEED_PREFIX = '/v1/changes/';
/** Prefix of the paths of CRDTs: `/v1/types/TYPE/BUCKET/KEY`. */
export const TYPES_PREFIX = '/v1/types/';
export const COLLECTIONS_PREFIX = '/v1/collections/';

/** The part of the server that a path belongs to, whether or not it has a route. `admin` is the rest of the API. */
export type Area = 'kv' | 'types' | 'collections' | 'batch' | 'transaction' | 'feed' | 'admin' | 'ui' | 'other';

export function areaOf(path: string): Area {
  if (path.startsWith(KV_PREFIX)) return 'kv';
  if (path.startsWith(TYPES_PREFIX)) return 'types';
  if (path.startsWith(COLLECTIONS_PREFIX)) return 'collections';
  if (path.startsWith(BATCH_PREFIX)) return 'batch';
  if (path === TRANSACTION_PATH) return 'transaction';
  if (path.startsWith(FEED_PREFIX)) return 'feed';
  if (path.startsWith(UI_PATH)) return 'ui';
  return path.startsWith('/v1/') ? 'admin' : 'other';
}

/** Whether the area's paths can name a key. */
export const isKeyArea = (area: Area): boolean => area === 'kv' || area === 'types' || area === 'collections';

/** Whether the area is for keys and values. */
export const isDataArea = (area: Area): boolean => isKeyArea(area) || area === 'batch' || area === 'transaction';

interface KeyRequest {
  readonly path: string;
  readonly headers: { readonly key: string | undefined };
}

/** Errors: `bad-bucket`, `bad-key`, `key-too-long`. */
export function kvAddress(request: KeyRequest): ObjectAddress {
  return addressAt(request, KV_PREFIX.length);
}

/** The bucket begins at `at`, and the key after the next slash. Errors: `bad-bucket`, `bad-key`, `key-too-long`. */
export function addressAt({ path, headers }: KeyRequest, at: number): ObjectAddress {
  const slash = path.indexOf('/', at);
  const address = { bucket: decodeBucket(path.slice(at, slash)), key: decodeKey(path.slice(slash + 1)) };
  if (headers.key === undefined || decodeKey(headers.key) === address.key) return address;
  const [sent, arrived] = [decodeKey(headers.key), address.key].map((key) => JSON.stringify(key));
  throw badKey(`the key ${sent} of Quorate-Key has arrived as ${arrived}: a proxy must pass each path on unchanged`);
}

/** Errors: `bad-bucket`. */
export function decodeBucket(raw: string): string {
  return checkBucket(raw.includes('%') ? percentDecode(raw)?.toString('latin1') : raw);
}

/** Errors: `bad-bucket`. */
export function checkBucket(bucket: string | undefined): string {
  if (bucket === undefined || !isBucket(bucket)) {
    throw new StoreError('bad-bucket', `a bucket is ${BUCKET_NAME.expected}`, { field: 'bucket' });
  }
  return bucket;
}

/** Fast path for keys without escapes. Errors: `bad-key`, `key-too-long`. */
export function decodeKey(raw: string): string {
  const key = /^[!-$&-~]*$/.test(raw) ? raw : decodeBytes(raw);
  checkKey(key);
  return key;
}

function decodeBytes(raw: string): string {
  const bytes = percentDecode(raw);
  if (bytes === undefined) throw badKey('the key has a bad percent escape');
  if (!isUtf8(bytes)) throw badKey('the key is not UTF-8');
  return bytes.toString('utf8');
}

/** Undefined if an escape is invalid. Every other character is one byte: targets are read as Latin-1. */
function percentDecode(raw: string): Buffer | undefined {
  const bytes = Buffer.allocUnsafe(raw.length);
  let length = 0;
  for (let i = 0; i < raw.length; i++) {
    let code = raw.charCodeAt(i);
    if (code === PERCENT) {
      const hex = raw.slice(i + 1, i + 3);
      if (!/^[0-9A-Fa-f]{2}$/.test(hex)) return undefined;
      code = Number.parseInt(hex, 16);
      i += 2;
    }
    bytes[length++] = code;
  }
  return bytes.subarray(0, length);
}

/** Decodes as forms encode: `+` is a space, and `%2B` a plus. Undefined if the text is invalid. */
export function decodeQueryText(raw: string): string | undefined {
  if (/^[!-$&-*,-~]*$/.test(raw)) return raw;
  const bytes = percentDecode(raw.replaceAll('+', ' '));
  return bytes !== undefined && isUtf8(bytes) ? bytes.toString('utf8') : undefined;
}

export function kvPath(address: ObjectAddress): string {
  return `${KV_PREFIX}${address.bucket}/${encodeURIComponent(address.key)}`;
}

const SLASH = 0x2f;
const PERCENT = 0x25;
