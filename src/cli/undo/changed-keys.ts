import { deletionOf } from '../../core/cluster/bucket-deletion.ts';
import { bucketOf, compareKeys, type ObjectKey, type Partition } from '../../core/ids.ts';
import type { KeyRange } from '../../core/key-range.ts';
import type { BackedUpKey, BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import type { SiblingView } from '../../replication/coordinator/api.ts';

/** A key at two moments. Undefined: it had no value. */
export interface ChangedKey {
  readonly partition: Partition;
  readonly key: ObjectKey;
  readonly before: BackedUpKey | undefined;
  readonly after: BackedUpKey | undefined;
}

export interface ChangedKeys {
  /** How many keys were compared since the last group. */
  readonly compared: number;
  readonly changed: readonly ChangedKey[];
}

/** Limits of a group, whose keys are in memory and in flight together. */
const COMPARED_MAX = 20_000;
const CHANGED_MAX = 1000;
const BYTES_MAX = 8 << 20;

/** The keys of some ranges within one bucket that differ between two moments, in order. */
export function* changedKeys(
  since: BackedUpKeys,
  until: BackedUpKeys,
  ranges: readonly KeyRange[],
): Generator<ChangedKeys, void> {
  const [earlier, later] = [keysIn(since, ranges), keysIn(until, ranges)];
  let [a, b] = [earlier.next().value, later.next().value];
  let group = { compared: 0, changed: [] as ChangedKey[], bytes: 0 };
  for (let first = a ?? b; first !== undefined; first = a ?? b) {
    const { partition, key } = b !== undefined && compareKeys(b.key, first.key) < 0 ? b : first;
    const [before, after] = [a?.key === key ? a : undefined, b?.key === key ? b : undefined];
    if (!areSame(before?.siblings ?? [], after?.siblings ?? [])) {
      group.changed.push({ partition, key, before, after });
      group.bytes += bytesOf(before) + bytesOf(after);
    }
    if (before !== undefined) a = earlier.next().value;
    if (after !== undefined) b = later.next().value;
    if (++group.compared < COMPARED_MAX && group.changed.length < CHANGED_MAX && group.bytes < BYTES_MAX) continue;
    yield group;
    group = { compared: 0, changed: [], bytes: 0 };
  }
  yield group;
}

/** A bucket that is being deleted has no keys for clients. */
function* keysIn(moment: BackedUpKeys, ranges: readonly KeyRange[]): Generator<BackedUpKey, undefined> {
  for (const range of ranges)
    if (deletionOf(moment.state, bucketOf(range.from)) === undefined) yield* moment.keysIn(range);
}

/** A paged collection is read and written with up to this much in memory. */
const PAGED_BYTES = 1 << 20;

function bytesOf(found: BackedUpKey | undefined): number {
  if (found?.pages !== undefined) return PAGED_BYTES;
  return found?.siblings.reduce((sum, { value }) => sum + value.length, 0) ?? 0;
}

const areSame = (a: readonly SiblingView[], b: readonly SiblingView[]): boolean =>
  a.length === b.length && a.every((one, index) => isSame(one, b[index]));

const isSame = (a: SiblingView, b: SiblingView | undefined): boolean =>
  b !== undefined &&
  Buffer.compare(a.value, b.value) === 0 &&
  a.contentType === b.contentType &&
  a.expiresMs === b.expiresMs &&
  a.merged?.operation === b.merged?.operation &&
  JSON.stringify(a.meta) === JSON.stringify(b.meta);
