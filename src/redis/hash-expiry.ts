/** Hashes with expiring fields. The store expires only whole keys, so it gets the expiry of the last field. */
import { type Entry, type Hash, NEVER, type Value } from './value.ts';

/** Removes expired fields from a stored entry. Undefined if none are left. */
export function entryAt(nowMs: number, { value, expiresMs }: Entry): Entry | undefined {
  if (value.type !== 'hash' || value.expiries === undefined) return { value, expiresMs };
  const { expiries, keyExpiresMs = expiresMs } = value;
  const isLeft = ([field]: readonly [string, unknown]): boolean => (expiries.get(field) ?? NEVER) > nowMs;
  const fields = new Map([...value.fields].filter(isLeft));
  return fields.size === 0
    ? undefined
    : { value: hashOf(fields, new Map([...expiries].filter(isLeft))), expiresMs: keyExpiresMs };
}

export const hashOf = (fields: Hash['fields'], expiries: Hash['expiries']): Hash =>
  expiries === undefined || expiries.size === 0 ? { type: 'hash', fields } : { type: 'hash', fields, expiries };

export const hasExpiries = (value: Value): boolean => value.type === 'hash' && value.expiries !== undefined;

/** Returns the entry to store, which expires with its last field if that is earlier. */
export function toStore(entry: Entry): Entry {
  const { value, expiresMs = NEVER } = entry;
  if (value.type !== 'hash' || value.expiries === undefined || value.expiries.size < value.fields.size) return entry;
  const lastMs = [...value.expiries.values()].reduce((latest, end) => Math.max(latest, end), 0);
  return lastMs < expiresMs ? { value: { ...value, keyExpiresMs: expiresMs }, expiresMs: lastMs } : entry;
}
