import { CHECKSUM_BYTES, isBefore } from '../../../storage/state/state-format.ts';
import type { StoredEntries } from '../backup-reader.ts';

/** Stands for a removed entry in the upper layer. No stored value is empty. */
export const REMOVED = new Uint8Array(0);

const isRemoved = (stored: Uint8Array): boolean => stored.length === CHECKSUM_BYTES;

/** The entries of `lower`, with those of `upper` in their place. */
export function layered(upper: StoredEntries, lower: StoredEntries): StoredEntries {
  return {
    get(key) {
      const stored = upper.get(key);
      if (stored === undefined) return lower.get(key);
      return isRemoved(stored) ? undefined : stored;
    },
    range: (bounds, check) => merged(upper.range(bounds, check), lower.range(bounds, check), ({ read }) => read()),
    entries: () => merged(upper.entries(), lower.entries(), ({ value }) => value),
  };
}

function* merged<Entry extends { readonly key: Uint8Array }>(
  upper: Iterable<Entry>,
  lower: Iterable<Entry>,
  storedOf: (entry: Entry) => Uint8Array,
): Generator<Entry, void> {
  const rest = lower[Symbol.iterator]();
  let next = rest.next();
  for (const entry of upper) {
    for (; !next.done && isBefore(next.value.key, entry.key); next = rest.next()) yield next.value;
    if (!next.done && !isBefore(entry.key, next.value.key)) next = rest.next();
    if (!isRemoved(storedOf(entry))) yield entry;
  }
  for (; !next.done; next = rest.next()) yield next.value;
}
