import { expiryIn, type PutOptions, type UpdateOptions } from '../calls/call-options.ts';
import { badOption } from '../client-error.ts';
import type { ReadResult, Sibling, ValueResult } from '../values/results.ts';
import { valuesOf } from './update-key.ts';

type Replaced = Sibling | ValueResult;

/**
 * The options of an update's put, with what it keeps of the values that it replaces. Errors: `bad-parameter` if one of
 * them expires, and neither the options nor the bucket say what becomes of that.
 */
export function keptOptions(given: UpdateOptions & { lastModified?: string }, read: ReadResult): PutOptions {
  const replaced = valuesOf(read);
  if (replaced.length === 0 || given.keep === false) return given;
  // With `lastModified`, the options would count as a result, whose expiry is ignored.
  const { lastModified: _, ...options } = given;
  const oldestFirst = replaced.toSorted((a, b) => Date.parse(a.lastModified ?? '') - Date.parse(b.lastModified ?? ''));
  return {
    ...options,
    meta: Object.fromEntries([...oldestFirst, given].flatMap(({ meta }) => Object.entries(meta ?? {}))),
    expires: expiryIn(given) ?? (given.ttl ? undefined : impliedExpiry(given, read)),
  };
}

/** Undefined leaves the expiry to the bucket. */
function impliedExpiry({ keep }: UpdateOptions, read: ReadResult): Date | 'never' | undefined {
  const replaced = valuesOf(read);
  if (keep) return latestExpiry(replaced);
  const expiring = replaced.find(({ expires }) => expires !== undefined);
  if (expiring === undefined || read.facts.bucketTtl !== undefined) return undefined;
  // Either guess can harm: a session would become permanent, or a value that was just written would vanish.
  const advice = "pass keep: true to keep that time, or ttl or expires to set another, such as expires: 'never'";
  throw badOption(`the value expires at ${expiring.expires}: ${advice}`);
}

/** The latest, so that nothing that was merged expires early. */
function latestExpiry(values: readonly Replaced[]): Date | 'never' {
  const ms = Math.max(...values.map(expiryMsOf));
  return ms === Number.POSITIVE_INFINITY ? 'never' : new Date(ms);
}

function expiryMsOf({ expires, expiresMs }: Pick<ValueResult, 'expires' | 'expiresMs'>): number {
  return expiresMs ?? (expires === undefined ? Number.POSITIVE_INFINITY : Date.parse(expires));
}
