/** A key in the running cluster, and how it compares with the key in a backup. */
import { hasCode } from '../../client/client-error.ts';
import { BULK_TIMEOUT_MS } from '../../client/many-keys/bulk-retries.ts';
import { checkComplete } from '../../client/many-keys/listing.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { type Content, siblingsOf } from '../../client/values/results.ts';
import { bufferOf } from '../../core/bytes.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import { siblingJson } from '../../keys/sibling-json.ts';
import { piecesOf } from '../data/dump-from-backup.ts';

export interface LiveKey {
  readonly context: string;
  readonly etag: string | undefined;
  /** For each value, a text that is equal for equal values, with their metadata and expiry. In order. */
  readonly values: readonly string[];
  readonly expiresMs: number | undefined;
}

/** Stands for the content of a collection that is too large to be read at once. */
const TOO_LARGE = 'too large';

/** Errors: ClientError. */
export async function readLive(client: QuorateClient, bucket: string, key: string): Promise<LiveKey> {
  const options = { r: 'quorum', timeoutMs: BULK_TIMEOUT_MS } as const;
  try {
    // To a fallback, every key is missing.
    const found = await client.get(bucket, key, { ...options, sloppy: false });
    const { context, etag } = found;
    if (found.kind === 'value')
      return { context, etag, values: [textOf(found, found.expiresMs)], expiresMs: found.expiresMs };
    return { context, etag, values: found.kind === 'missing' ? [] : textsOf(found.siblings), expiresMs: undefined };
  } catch (error) {
    if (!hasCode(error, 'value-too-large')) throw error;
    const page = await client.list(bucket, { ...options, prefix: key, limit: 1, values: true });
    const [entry] = page.entries;
    if (entry?.key !== key) checkComplete(page);
    if (entry?.key !== key) return readLive(client, bucket, key);
    return { context: entry.context, etag: entry.etag, values: [TOO_LARGE], expiresMs: msOf(entry.siblings[0]) };
  }
}

/** As {@link LiveKey.values}. A paged collection equals nothing. */
export function valuesOf(found: BackedUpKey | undefined): readonly string[] {
  if (found?.pages !== undefined) return ['paged'];
  return textsOf(siblingsOf(found?.siblings.map(siblingJson) ?? [], { status: 200, isWrite: false }, ''));
}

export const areEqual = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((text, index) => text === b[index]);

type Expiring = { readonly expires?: string | undefined };

const msOf = (one: Expiring | undefined): number | undefined => (one?.expires ? Date.parse(one.expires) : undefined);

const textsOf = (siblings: readonly (Content & Expiring)[]): readonly string[] =>
  siblings.map((sibling) => textOf(sibling, msOf(sibling))).sort();

function textOf({ value, contentType, meta }: Content, expiresMs: number | undefined): string {
  return JSON.stringify([contentType, Object.entries(meta).sort(), expiresMs]) + bufferOf(value).toString('latin1');
}

/** Whether the key has all pieces of the collection, or only the first ones. Errors: ClientError. */
export async function comparePieces(
  client: QuorateClient,
  bucket: string,
  key: string,
  collection: BackedUpKey,
): Promise<'all' | 'first' | 'others'> {
  const wanted = piecesOf(collection);
  const textOfPiece = (piece: Expiring & { readonly contentType: string; readonly members: unknown }): string =>
    JSON.stringify([piece.contentType, msOf(piece), piece.members]);
  let count = 0;
  try {
    for await (const piece of client.collection(bucket, key).pieces({ r: 'quorum' })) {
      const next = wanted.next().value;
      if (next === undefined || textOfPiece(next) !== textOfPiece(piece)) return 'others';
      count++;
    }
  } catch (error) {
    if (hasCode(error, 'wrong-type')) return 'others';
    throw error;
  }
  if (count === 0) return 'others';
  return wanted.next().done ? 'all' : 'first';
}
