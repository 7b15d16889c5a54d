import type { Store } from '../../../src/contracts/ports.ts';
import { EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { EMPTY_DOTS } from '../../../src/core/causality/dot-set.ts';
import { type HintedWrites, mergeHinted } from '../../../src/core/causality/hinted-writes.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { DELTAS, decodeHint, HINTS, parseDeltaKey, parseHintKey } from '../../../src/replica/hints/hint-format.ts';

/** Merges the records of a key's hints, for all targets. A node would hide them for a second after a read error. */
export function storedHints(store: Pick<Store, 'metaWithPrefix'>, key: ObjectKey): HintedWrites {
  return [...store.metaWithPrefix(HINTS), ...store.metaWithPrefix(DELTAS)]
    .filter((record) => keyOfHintRecord(record.key) === key)
    .map(({ value }) => decodeHint(value).writes)
    .reduce(mergeHinted, { dots: EMPTY_DOTS, container: EMPTY_CONTAINER });
}

export const keyOfHintRecord = (name: string): ObjectKey =>
  parseHintKey(name.startsWith(DELTAS) ? parseDeltaKey(name).hint : name).key;
