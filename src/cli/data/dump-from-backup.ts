import { setImmediate } from 'node:timers/promises';
import type { Fields } from '../../client/requests/response.ts';
import type { ReadPiece } from '../../client/values/collection.ts';
import { bufferOf } from '../../core/bytes.ts';
import { deletionOf } from '../../core/cluster/bucket-deletion.ts';
import { keyOf, objectKey } from '../../core/ids.ts';
import { keyAfter, keyRange } from '../../core/key-range.ts';
import { parseExact } from '../../core/text/exact-json.ts';
import { type BackedUpKey, BackedUpKeys } from '../../features/backups/backed-up-keys.ts';
import { coverageOf } from '../../features/backups/restored-cluster.ts';
import { shownValue } from '../../features/collections/pages/whole-value.ts';
import { plainValue } from '../../features/collections/types/json-form.ts';
import { keyExpiryOf, pieceAt } from '../../features/collections/types/pieces.ts';
import { valueIn } from '../../features/collections/types/stored-value.ts';
import { sizeOf } from '../../features/collections/types/value.ts';
import { siblingJson } from '../../keys/sibling-json.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import { loadHashes } from '../../platform/system/hash.ts';
import type { SiblingView } from '../../replication/coordinator/api.ts';
import { missingPartitions } from '../backup/missing-partitions.ts';
import { warnOfSplitTransactions } from '../backup/split-transactions.ts';
import { withBackups } from '../backup/with-backups.ts';
import { EXIT } from '../exit-codes.ts';
import type { GivenTime } from '../follow/time-option.ts';
import { say } from '../terminal.ts';
import type { DumpedEntry, DumpSource } from './dump-source.ts';
import { unknownBucket } from './empty-dump.ts';

const PAGE_BYTES = 64 * 1024;
/** The size of a line without its values. */
const ENTRY_BYTES = 150;
const MINORITY = 'without a majority of their owners, some keys may be missing or outdated';

/**
 * Opens the backups of a cluster for the time of `work`. Errors: FatalError, if one is damaged; FatalError (9), if a
 * partition is in none of them.
 */
export async function withBackupSource<T>(
  folder: string,
  bucket: string,
  { prefix, at }: { readonly prefix?: string; readonly at?: GivenTime },
  work: (source: DumpSource) => Promise<T>,
): Promise<T> {
  const { checksum32 } = await loadHashes();
  return withBackups([folder], { at, range: keyRange(bucket, { prefix }) }, checksum32, (backups) => {
    const missing = missingPartitions(backups);
    if (missing !== undefined)
      throw new FatalError(`${missing}: expected --from with the backup of the whole cluster`, EXIT.incomplete);
    for (const { identity, metadata } of backups)
      for (const gap of metadata.gaps) say(`the backup of ${identity.node}: ${gap}`);
    const hasMajorities = backups.some(({ isMoment }) => isMoment) || coverageOf(backups).hasMajorities;
    if (!hasMajorities)
      say(`${folder} has only ${backups.map(({ identity }) => identity.node).join(', ')}: ${MINORITY}`);
    warnOfSplitTransactions(backups, bucket);
    return work(new BackupSource(new BackedUpKeys(backups), hasMajorities, bucket, prefix));
  });
}

class BackupSource implements DumpSource {
  /** Errors: FatalError (3). */
  constructor(
    private readonly keys: BackedUpKeys,
    private readonly isComplete: boolean,
    private readonly bucket: string,
    private readonly prefix: string | undefined,
  ) {
    if (deletionOf(keys.state, bucket) !== undefined)
      throw new FatalError(`the bucket ${bucket} was being deleted: expected an earlier backup`, EXIT.notFound);
  }

  async properties() {
    return this.keys.state.buckets.get(this.bucket) ?? {};
  }

  async *pages() {
    let [entries, bytes] = [[] as DumpedEntry[], 0];
    for (const stored of this.keys.keysIn(keyRange(this.bucket, { prefix: this.prefix }))) {
      const found = stored.pages === undefined ? stored : await withWholeValue(stored, stored.pages);
      entries.push(entryOf(found));
      bytes += found.siblings.reduce((sum, { value }) => sum + value.length, ENTRY_BYTES);
      if (bytes < PAGE_BYTES) continue;
      yield { entries, complete: this.isComplete };
      [entries, bytes] = [[], 0];
      // Yields to signals.
      await setImmediate();
    }
    yield { entries, complete: this.isComplete };
  }

  async *pieces(name: string): AsyncGenerator<ReadPiece, void> {
    const key = objectKey(this.bucket, name);
    for (const found of this.keys.keysIn({ from: key, to: keyAfter(key) })) yield* piecesOf(found);
  }

  async requireBucket(): Promise<void> {
    const { keys, bucket } = this;
    if (keys.state.buckets.has(bucket) || !keys.keysIn(keyRange(bucket, {})).next().done) return;
    throw unknownBucket(bucket, [...keys.state.buckets.keys()]);
  }
}

/** A backup does not know `limits.valueBytes`, so collections above its default always come in pieces. */
async function withWholeValue(found: BackedUpKey, pages: BackedUpKey['pages'] & object): Promise<BackedUpKey> {
  return { ...found, siblings: await Promise.all(found.siblings.map((head) => shownValue(head, pages, 0))) };
}

/** Nothing, unless the key has a collection. */
export function* piecesOf({ siblings: [head], pages }: BackedUpKey): Generator<ReadPiece, void> {
  const value = head && valueIn(head, pages);
  if (value === undefined || value.type === 'string') return;
  const expiresMs = keyExpiryOf(value, head?.expiresMs);
  for (let position = 0; position < sizeOf(value); ) {
    const piece = pieceAt(value, position);
    position += sizeOf(piece);
    const { contentType, value: json } = plainValue(piece);
    const members: unknown = JSON.parse(bufferOf(json).toString());
    yield { contentType, members, ...(expiresMs !== undefined && { expires: isoDate(expiresMs) }) };
  }
}

export function entryOf({ key, siblings }: BackedUpKey): DumpedEntry {
  const fieldsOfSibling = (sibling: SiblingView): Fields => ({
    ...siblingJson(sibling),
    // As parsed from a listing, so that both give the same line.
    ...(sibling.merged && { operation: parseExact(sibling.merged.operation) }),
  });
  const context = siblings[0]?.fencingToken === undefined ? undefined : '';
  return { key: keyOf(key), context, siblings: siblings.map(fieldsOfSibling) };
}
