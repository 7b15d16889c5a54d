import { expiryIn, type PutOptions } from './call-options.ts';
import type { Sibling, ValueResult } from './results.ts';

type Replaced = Sibling | ValueResult;

/** The options of a write that keeps the expiry and metadata of the values it replaces, unless `given` sets them. */
export function keptOptions(given: PutOptions & { lastModified?: string }, replaced: readonly Replaced[]): PutOptions {
  if (replaced.length === 0) return given;
  // With `lastModified`, the options would count as a result, whose expiry is ignored.
  const { lastModified: _, ...options } = given;
  const oldestFirst = replaced.toSorted((a, b) => Date.parse(a.lastModified ?? '') - Date.parse(b.lastModified ?? ''));
  return {
    ...options,
    meta: Object.fromEntries([...oldestFirst, given].flatMap(({ meta }) => Object.entries(meta ?? {}))),
    expires: expiryIn(given) ?? (given.ttl ? undefined : latestExpiry(replaced)),
  };
}

/** The latest, so that nothing that was merged expires early. */
function latestExpiry(values: readonly Replaced[]): Date | 'never' {
  const ms = Math.max(...values.map(({ expires }) => (expires ? Date.parse(expires) : Number.POSITIVE_INFINITY)));
  return ms === Number.POSITIVE_INFINITY ? 'never' : new Date(ms);
}
