import type { CountedTable, StateEntry, StateWrite } from '../devices.ts';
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
  keeps: (entry: StateEntry) => boolean,
  { batchEntries, batchBytes }: Pick<StoreLimits, 'batchEntries' | 'batchBytes'>,
): Promise<void> {
  let batch: StateWrite[] = [];
  let bytes = 0;
  let highest: Uint8Array | undefined;
  let found = 0;
  const isCopied = (key: Uint8Array): boolean =>
    copy.get(key) !== undefined || batch.some((one) => Buffer.compare(one.key, key) === 0);
  for (const entry of original.range(...EVERYTHING)) {
    found++;
    if (!keeps(entry)) continue;
    const { key, value } = entry;
    const isLast = highest === undefined || isBefore(highest, key);
    if (isLast) highest = key;
    batch.push({ key, value: !isLast && isCopied(key) ? DAMAGED : value, isLast });
    bytes += key.length + value.length;
    if (batch.length < batchEntries && bytes < batchBytes) continue;
    await copy.write(batch);
    [batch, bytes] = [[], 0];
  }
  if (found !== original.entries) throw new Error(`found ${found} of its ${original.entries} entries`);
  if (batch.length > 0) await copy.write(batch);
}
