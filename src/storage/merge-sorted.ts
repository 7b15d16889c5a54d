import { ASCENDING, type KeyOrder } from '../core/key-order.ts';
import type { Row } from './rows/row.ts';

/** What a scan needs of a memtable's row, or of a record of the state table. */
interface ScannedEntry extends Pick<Row, 'isRemoved' | 'value' | 'region'> {
  /** Whether `value` is only the object's outline. */
  readonly isOutline?: boolean;
}

export interface KeyedEntry<Key> {
  readonly key: Key;
  readonly entry: ScannedEntry;
}

/** An empty sequence that costs nothing to merge. */
export const NO_ENTRIES: Iterable<never> = [];

/** Merges two sorted sequences, and prefers the newer item for equal keys. Reads at most one item ahead in each. */
export function mergeSorted<Key extends string>(
  newer: Iterable<KeyedEntry<Key>>,
  older: Iterable<KeyedEntry<Key>>,
  order = ASCENDING,
): Iterable<KeyedEntry<Key>> {
  return newer === NO_ENTRIES ? older : interleave(newer, older, order);
}

function* interleave<Key extends string>(
  newer: Iterable<KeyedEntry<Key>>,
  older: Iterable<KeyedEntry<Key>>,
  { compare }: KeyOrder,
): Generator<KeyedEntry<Key>, void> {
  const first = newer[Symbol.iterator]();
  try {
    let next = first.next();
    for (const one of older) {
      for (; next.done !== true && compare(next.value.key, one.key) < 0; next = first.next()) yield next.value;
      // The next iteration yields the newer one.
      if (next.done !== true && next.value.key === one.key) continue;
      yield one;
    }
    for (; next.done !== true; next = first.next()) yield next.value;
  } finally {
    // An open cursor of the state table would keep its read transaction, of which LMDB allows only a few.
    first.return?.();
  }
}
