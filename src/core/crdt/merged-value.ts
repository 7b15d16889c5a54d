import type { Dot } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { CRDT_TYPES, type CrdtType } from '../versions/version.ts';
import { CRDT_RULES } from './crdt-rules.ts';
import { duplicateIncrements } from './duplicate-increments.ts';
import { type DecodedEntry, decodeEntries, expiryOf, isValueEntry, latestOf, removalsFrom } from './entries.ts';
import type { SumState } from './sum-states.ts';

export interface MergedValue {
  readonly type: CrdtType;
  /** The value as JSON: a number, a list of texts in order, or an object. */
  readonly json: string;
  /** The operation that creates this value from nothing, as clients send it, in JSON. */
  readonly operation: string;
  /** The entry that was written last. */
  readonly latest: DecodedEntry;
  readonly expiresMs: number | undefined;
  /** The dots of all entries, and of removals that affect the value. */
  readonly dots: readonly Dot[];
  readonly sums: readonly SumState[];
}

/** One value per CRDT type: several only after concurrent writes of different types. Errors: DecodeError. */
export function mergedValues(siblings: readonly Sibling[]): readonly MergedValue[] {
  const decoded = decodeEntries(siblings);
  return CRDT_TYPES.flatMap((type) => {
    const entries = decoded.entries.filter((one) => one.type === type && isValueEntry(one));
    const latest = latestOf(entries);
    const content = entries.filter(({ entry }) => entry.kind !== 'expiry');
    const latestContent = latestOf(content);
    if (latest === undefined || latestContent === undefined) return [];
    const duplicates = duplicateIncrements({ entries, receipts: decoded.receipts });
    const [json, operation] = CRDT_RULES[type].render(content, latestContent, duplicates);
    const dots: Dot[] = [];
    const sums: SumState[] = [];
    for (const { sibling, state } of entries) {
      if (sibling.dot !== dots.at(-1)) dots.push(sibling.dot);
      if (state !== undefined) sums.push(state);
    }
    for (const { sibling } of removalsFrom(entries, decoded.entries)) dots.push(sibling.dot);
    return { type, json, operation, latest, expiresMs: expiryOf(entries), dots, sums };
  });
}
