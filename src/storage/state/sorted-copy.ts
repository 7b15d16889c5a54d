import type { CountedTable, Salvage, StateEntry, StateWrite } from '../devices.ts';
import type { StoreLimits } from '../store-options.ts';
import { EVERYTHING, isBefore } from './state-format.ts';

/** Has no checksum, so it reads as a damaged record. */
const DAMAGED = new Uint8Array(0);

/**
 * Fills an empty table from one whose keys may be out of order, as `RebuildableTable.rebuild` describes. Nothing may write
 * to the original meanwhile.
 *
 * One cursor reads all entries. Why not continue after the last key, as a compaction does? That takes a search.
 */
export async function copySorted(
  original: CountedTable,
  copy: CountedTable,
  salvage: Salvage,
  { batchEntries, batchBytes }: Pick<StoreLimits, 'batchEntries' | 'batchBytes'>,
): Promise<void> {
  let batch: StateWrite[] = [];
  let bytes = 0;
  let highest: Uint8Array | undefined;
  const isCopied = (key: Uint8Array): boolean =>
    copy.get(key) !== undefined || batch.some((one) => Buffer.compare(one.key, key) === 0);
  for (const found of entriesOf(original)) {
    const entry = salvage(found);
    if (entry === undefined) continue;
    const { key, value } = entry;
    const isLast = highest === undefined || isBefore(highest, key);
    if (isLast) highest = key;
    batch.push({ key, value: !isLast && isCopied(key) ? DAMAGED : value, isLast });
    bytes += key.length + value.length;
    if (batch.length < batchEntries && bytes < batchBytes) continue;
    await copy.write(batch);
    [batch, bytes] = [[], 0];
  }
  if (batch.length > 0) await copy.write(batch);
}

/** An empty key ends a cursor, so the entries behind it are read from the other end. Throws if more are missing. */
function* entriesOf(table: CountedTable): Generator<StateEntry, void> {
  let found = 0;
  for (const isReverse of [false, true]) {
    for (const entry of table.range(...EVERYTHING, isReverse)) {
      found++;
      yield entry;
    }
    if (found === (isReverse ? table.entries - 1 : table.entries)) return;
  }
  throw new Error(`found ${found} of its ${table.entries} entries`);
}
