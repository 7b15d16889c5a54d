/**
 * Hashes with expiring fields. The store expires only whole keys, so it gets the expiry of the last field.
 *
 * A small hash loses its expired fields when it is read. A large one may have too many of them for that. So each command
 * removes those that it names, and each write some more. Commands on the whole hash must skip the rest.
 */

import type { CurrentValue } from '../../../core/key-change.ts';
import type { PageSource } from '../../../core/pages/page.ts';
import { valueIn } from '../../../features/collections/types/stored-value.ts';
import { type Entry, type Hash, NEVER, type Value } from '../../../features/collections/types/value.ts';
import type { Call, KeyCommand, Outcome } from '../commands/command.ts';

const REMOVED_PER_WRITE = 64;

/** Returns a stored entry as commands get it. Undefined if all its fields have expired. */
export function entryAt(nowMs: number, { value, expiresMs }: Entry): Entry | undefined {
  if (value.type !== 'hash' || value.expiries === undefined) return { value, expiresMs };
  const expired = expiredIn(value, nowMs, value.fields.isTree ? 0 : value.fields.size);
  return unlessExpired({ value: without(value, expired), expiresMs: value.keyExpiresMs ?? expiresMs }, nowMs);
}

/** Errors: those of the command. */
export function applyCommand(command: KeyCommand, before: Entry | undefined, call: Call): Outcome {
  const { args, nowMs } = call;
  if (before?.value.type !== 'hash' || before.value.expiries === undefined) return command.apply(before, call);
  const hash = before.value;
  const named = args.filter((field) => isExpiredIn(hash, field, nowMs));
  const seen = named.length === 0 ? before : { ...before, value: without(hash, named) };
  const [reply, after, isChanged = after !== seen, removal] = command.apply(seen, call);
  if (after === seen) return [reply, before, isChanged, removal];
  if (after?.value.type !== 'hash') return [reply, after, isChanged];
  const value = without(after.value, expiredIn(after.value, nowMs, REMOVED_PER_WRITE));
  return [reply, unlessExpired({ ...after, value }, nowMs), isChanged];
}

export const isExpiredIn = ({ expiries }: Pick<Hash, 'expiries'>, field: string, nowMs: number): boolean =>
  (expiries?.get(field) ?? NEVER) <= nowMs;

export const liveCountOf = ({ fields, expiries }: Hash, nowMs: number): number =>
  fields.size - (expiries?.countThrough(nowMs) ?? 0);

/** The `most` fields that have expired first. */
export const expiredIn = ({ expiries }: Hash, nowMs: number, most: number): readonly string[] =>
  expiries?.slice(0, Math.min(most, expiries.countThrough(nowMs))).map(([field]) => field) ?? [];

const without = ({ fields, expiries }: Hash, names: readonly string[]): Hash =>
  hashOf(fields.without(names), expiries?.without(names));

const unlessExpired = (entry: Entry & { readonly value: Hash }, nowMs: number): Entry | undefined =>
  liveCountOf(entry.value, nowMs) === 0 ? undefined : entry;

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

/** Returns undefined for a hash whose fields have all expired. Errors: MissingPages. */
export const entryOf = (current: CurrentValue, nowMs: number, pages?: PageSource): Entry | undefined =>
  entryAt(nowMs, { value: valueIn(current, pages), expiresMs: current.expiresMs ?? NEVER });
