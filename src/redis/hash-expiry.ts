/** Hashes with expiring fields. The store expires only whole keys, so it gets the expiry of the last field. */
import { type Entry, type Hash, NEVER, type Value } from '../core/collections/value.ts';

/** Removes expired fields from a stored entry. Undefined if none are left. */
export function entryAt(nowMs: number, { value, expiresMs }: Entry): Entry | undefined {
  if (value.type !== 'hash' || value.expiries === undefined) return { value, expiresMs };
  const { expiries, keyExpiresMs = expiresMs } = value;
  const count = expiries.countThrough(nowMs);
  if (count === value.fields.size) return undefined;
  const expired = expiries.slice(0, count).map(([field]) => field);
  return { value: hashOf(value.fields.without(expired), expiries.without(expired)), expiresMs: keyExpiresMs };
}

export const hashOf = (fields: Hash['fields'], expiries: Hash['expiries']): Hash =>
  expiries === undefined || expiries.size === 0 ? { type: 'hash', fields } : { type: 'hash', fields, expiries };

export const hasExpiries = (value: Value): boolean => value.type === 'hash' && value.expiries !== undefined;

/** Returns the entry to store, which expires with its last field if that is earlier. */
export function toStore(entry: Entry): Entry {
  const { value, expiresMs = NEVER } = entry;
  if (value.type !== 'hash' || value.expiries === undefined || value.expiries.size < value.fields.size) return entry;
  const lastMs = value.expiries.slice(value.expiries.size - 1)[0]?.[1] ?? NEVER;
  return lastMs < expiresMs ? { value: { ...value, keyExpiresMs: expiresMs }, expiresMs: lastMs } : entry;
}
