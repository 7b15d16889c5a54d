/**
 * Redis hashes whose fields expire. If all fields do, the stored value expires with the last one, and its JSON has the
 * expiry of the key itself. The UI shows and edits the key's own expiry, as Redis clients do, and converts when it
 * reads and writes. Otherwise a new field would expire with the old ones.
 */

import { EXPIRIES, HASH_TYPE, isHash } from './redis-collection.ts';
import { isJson } from './value-text.ts';

interface Stored {
  readonly contentType: string;
  readonly value?: string | undefined;
  /** A time, or `never`. */
  readonly expires?: string | undefined;
}

/** In ms since 1970. The key's is null if it never expires. */
interface Expiries {
  readonly fields: Readonly<Record<string, number>>;
  readonly key?: number | null;
}

interface ExpiringHash {
  readonly fields: object;
  readonly expiries: Expiries;
}

function hashIn({ contentType, value = '' }: Stored): ExpiringHash | undefined {
  const json = contentType.trim() === HASH_TYPE && isJson(value) ? JSON.parse(value) : undefined;
  if (!isHash(json)) return undefined;
  const { [EXPIRIES]: expiries, ...fields } = json;
  return expiries && { fields, expiries };
}

const textOf = ({ fields, expiries }: ExpiringHash): string => JSON.stringify({ ...fields, [EXPIRIES]: expiries });

/** The version that was read, with the expiry of the key itself. */
export function withOwnExpiry<V extends Stored>(version: V): V {
  const hash = hashIn(version);
  if (hash?.expiries.key === undefined) return version;
  const { key, ...expiries } = hash.expiries;
  const expires = key === null ? undefined : (new Date(key).toJSON() ?? undefined);
  return { ...version, value: textOf({ ...hash, expiries }), expires };
}

/** The reverse, for a write. If its expiry is not known as a time, the value stays stored after its last field. */
export function withStoredExpiry<W extends Stored>(write: W): W {
  const hash = hashIn(write);
  if (hash === undefined || write.expires === undefined) return write;
  const ends = Object.values(hash.expiries.fields);
  const lastMs = ends.reduce((a, b) => Math.max(a, b));
  const key = write.expires === 'never' ? null : Date.parse(write.expires);
  if (ends.length < Object.keys(hash.fields).length || (key !== null && key <= lastMs)) return write;
  const value = textOf({ ...hash, expiries: { ...hash.expiries, key } });
  return { ...write, value, expires: new Date(lastMs).toJSON() };
}

/** They stay in the stored value until a Redis client next writes it. */
export function expiredFieldsOf(stored: Stored): readonly string[] {
  const ends = Object.entries(hashIn(stored)?.expiries.fields ?? {});
  return ends.filter(([, endMs]) => endMs <= Date.now()).map(([name]) => name);
}
