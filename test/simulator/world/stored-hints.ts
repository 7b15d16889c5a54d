import { EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { EMPTY_DOTS } from '../../../src/core/causality/dot-set.ts';
import { type HintedWrites, mergeHinted } from '../../../src/core/causality/hinted-writes.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { groupedBy } from '../../../src/core/lists.ts';
import { memoized } from '../../../src/core/memoized.ts';
import type { Store } from '../../../src/platform/contracts/ports.ts';
import {
  DELTAS,
  decodeHint,
  HINTS,
  parseDeltaKey,
  parseHintKey,
} from '../../../src/replication/replica/hints/hint-format.ts';

type HintRecords = Pick<Store, 'metaWithPrefix'>;

/** Merges the records of a key's hints, for all targets. A node would hide them for a second after a read error. */
export function storedHints(store: HintRecords, key: ObjectKey): HintedWrites {
  return snapshotOfHints(store)(key);
}

/** As {@link storedHints}, for many keys at one moment: it reads the store only once. */
export function snapshotOfHints(store: HintRecords): (key: ObjectKey) => HintedWrites {
  const records = [...store.metaWithPrefix(HINTS), ...store.metaWithPrefix(DELTAS)];
  const byKey = groupedBy(records, (record) => keyOfHintRecord(record.key));
  const merged = new Map<ObjectKey, HintedWrites>();
  return (key) =>
    memoized(merged, key, () =>
      (byKey.get(key) ?? [])
        .map(({ value }) => decodeHint(value).writes)
        .reduce(mergeHinted, { dots: EMPTY_DOTS, container: EMPTY_CONTAINER }),
    );
}

export const keyOfHintRecord = (name: string): ObjectKey =>
  parseHintKey(name.startsWith(DELTAS) ? parseDeltaKey(name).hint : name).key;
