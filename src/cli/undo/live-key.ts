/** A key in the running cluster, and how it compares with the key in a backup. */

import { hasCode } from '../../client/client-error.ts';
import { BULK_TIMEOUT_MS } from '../../client/many-keys/bulk-retries.ts';
import { checkComplete, type ListedEntry } from '../../client/many-keys/listing.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { type Content, siblingsOf } from '../../client/values/results.ts';
import { bufferOf } from '../../core/bytes.ts';
import { type Dot, formatDot } from '../../core/causality/dot.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import { typeOf } from '../../features/collections/types/stored-value.ts';
import { siblingJson } from '../../keys/sibling-json.ts';
import { isoDate } from '../../platform/encoding/date-text.ts';
import type { SiblingView } from '../../replication/coordinator/api.ts';
import { piecesOf } from '../data/dump-from-backup.ts';
import { type DumpedCrdt, dumpedKeyOf } from '../load/dump-line.ts';

export interface LiveKey {
  readonly context: string;
  readonly etag: string | undefined;
  /** For each value, a text that is equal for equal values, with their metadata and expiry. In order. */
  readonly values: readonly string[];
  readonly expiresMs: number | undefined;
  /** Undefined for a collection that is too large to be read at once. */
  readonly contents: readonly ExpiringContent[] | undefined;
}

export type ExpiringContent = Pick<Content, 'value' | 'contentType' | 'meta'> & Expiring;

/** Stands for the content of a collection that is too large to be read at once. */
const TOO_LARGE = 'too large';

const READS = { r: 'quorum', timeoutMs: BULK_TIMEOUT_MS } as const;

/** With `dot`, it has only that sibling, and so has its context. Errors: ClientError. */
export async function readLive(client: QuorateClient, bucket: string, key: string, dot?: string): Promise<LiveKey> {
  try {
    // To a fallback, every key is missing.
    const found = await client.get(bucket, key, { ...READS, sloppy: false, dot });
    const { context, etag } = found;
    if (found.kind === 'value') {
      const { value, contentType, meta, expiresMs } = found;
      // Its own `expires` is an HTTP date, in whole seconds.
      const contents = [
        { value, contentType, meta, expires: expiresMs === undefined ? undefined : isoDate(expiresMs) },
      ];
      return { context, etag, values: textsOf(contents), expiresMs, contents };
    }
    const contents = found.kind === 'missing' ? [] : found.siblings;
    return { context, etag, values: textsOf(contents), expiresMs: undefined, contents };
  } catch (error) {
    if (!hasCode(error, 'value-too-large')) throw error;
    const entry = await listedEntry(client, bucket, key);
    if (entry === undefined) return readLive(client, bucket, key);
    const { context, etag, siblings } = entry;
    return { context, etag, values: [TOO_LARGE], expiresMs: msOf(siblings[0]), contents: undefined };
  }
}

/** Undefined unless the key has a counter, set or map, and nothing else. Errors: ClientError. */
export async function readLiveCrdt(
  client: QuorateClient,
  bucket: string,
  key: string,
): Promise<DumpedCrdt | undefined> {
  // Only a listing tells the kinds of a map's fields.
  const entry = await listedEntry(client, bucket, key);
  return entry?.siblings.length === 1 ? dumpedKeyOf(entry).merged : undefined;
}

async function listedEntry(client: QuorateClient, bucket: string, key: string): Promise<ListedEntry | undefined> {
  const page = await client.list(bucket, { ...READS, prefix: key, limit: 1, values: true });
  const [entry] = page.entries;
  if (entry?.key === key) return entry;
  checkComplete(page);
  return undefined;
}

/** As {@link LiveKey.values}. A paged collection equals nothing. */
export const valuesOf = (found: BackedUpKey | undefined): readonly string[] =>
  found?.pages === undefined ? textsOf(contentsOf(found)) : ['paged'];

export function areAlike(a: BackedUpKey | undefined, b: BackedUpKey | undefined): boolean {
  if (a === undefined || b === undefined || (a.pages ?? b.pages) === undefined)
    return areEqual(valuesOf(a), valuesOf(b));
  const others = piecesOf(b);
  for (const piece of piecesOf(a)) {
    const other = others.next().value;
    if (other === undefined || textOfPiece(other) !== textOfPiece(piece)) return false;
  }
  return others.next().done === true;
}

export const hasMembers = ({ merged, contentType }: SiblingView): boolean =>
  merged === undefined ? typeOf(contentType) !== 'string' : merged.type !== 'counter';

/** The values as a client would have read them. */
export const contentsOf = (found: BackedUpKey | undefined): readonly ExpiringContent[] =>
  siblingsOf(found?.siblings.map(siblingJson) ?? [], { status: 200, isWrite: false }, '');

/** Only for a linearizable key. */
export const hasVersion = ({ etag }: LiveKey, dot: Dot): boolean => etag?.endsWith(`-${formatDot(dot)}"`) === true;

export const areEqual = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && a.every((text, index) => text === b[index]);

type Expiring = { readonly expires?: string | undefined };

const msOf = (one: Expiring | undefined): number | undefined => (one?.expires ? Date.parse(one.expires) : undefined);

const textsOf = (siblings: readonly ExpiringContent[]): readonly string[] => siblings.map(textOf).sort();

function textOf(one: ExpiringContent): string {
  const { value, contentType, meta } = one;
  return JSON.stringify([contentType, Object.entries(meta).sort(), msOf(one)]) + bufferOf(value).toString('latin1');
}

const textOfPiece = (piece: Expiring & { readonly contentType: string; readonly members: unknown }): string =>
  JSON.stringify([piece.contentType, msOf(piece), piece.members]);

/** Whether the key has all pieces of the collection, or only the first ones. Errors: ClientError. */
export async function comparePieces(
  client: QuorateClient,
  bucket: string,
  key: string,
  collection: BackedUpKey,
): Promise<'all' | 'first' | 'others'> {
  const wanted = piecesOf(collection);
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
