import { keyOf } from '../../core/ids.ts';
import { type KeyBounds, keyRange } from '../../core/key-range.ts';
import { sharedPartitionKey } from '../../core/ring/partition-key.ts';
import type { ListOptions } from '../calls/call-options.ts';
import { contextOf } from '../calls/conditions.ts';
import { ClientError } from '../client-error.ts';
import type { Fields } from '../requests/response.ts';
import { badResponse, fieldsOf, jsonOf, type NodeResponse } from '../requests/response.ts';
import { type Sibling, siblingsOf } from '../values/results.ts';
import { decodedBody } from './decoded-body.ts';

/** One page of a listing. */
export interface ListPage {
  readonly keys: readonly string[];
  /** The keys with their values. Empty without the option `values`. */
  readonly entries: readonly ListedEntry[];
  /** The cursor of the next page; missing on the last one. Even a short or empty page may have one. */
  readonly cursor?: string;
  /** Only from `scan`: the partition in which `cursor` continues. */
  readonly nextPartition?: number;
  /** False: keys may be missing or outdated, because too few owners of some partitions responded. */
  readonly complete: boolean;
  /** Without `r`: fewer owners responded than the bucket's `r`, so recent writes may be missing. */
  readonly degraded?: true;
}

export interface ListedEntry {
  readonly key: string;
  /** The causal context of `siblings`. */
  readonly context: string;
  /** The version of the value, for `ifMatch`. Only in linearizable buckets. */
  readonly etag?: string;
  /** One value, or several concurrent ones. */
  readonly siblings: readonly Sibling[];
}

/** Entries of a bucket as the server writes them: newline-delimited JSON. */
export interface ListedLines {
  readonly lines: Uint8Array;
  readonly count: number;
  readonly cursor?: string;
  readonly complete: boolean;
  readonly degraded?: true;
}

/** Set if the listing stays within one partition key. */
export function listedPartitionKey(bucket: string, bounds: KeyBounds): string | undefined {
  const partitionKey = sharedPartitionKey(keyRange(bucket, bounds));
  return partitionKey && keyOf(partitionKey);
}

export const NEWLINE = 0x0a;

export function listedLines(response: NodeResponse): ListedLines {
  const { body } = response;
  // The last line has the end of the listing.
  const end = body.lastIndexOf(NEWLINE, -2) + 1;
  const pageEnd = pageEndOf(fieldsOf(jsonOf({ body: body.subarray(end) })));
  if (pageEnd === undefined) throw badResponse(response, 'invalid lines in a listing');
  const lines = body.subarray(0, end);
  let count = 0;
  for (let at = lines.indexOf(NEWLINE); at >= 0; at = lines.indexOf(NEWLINE, at + 1)) count++;
  return { lines, count, ...pageEnd };
}

export function listPage(response: NodeResponse, bucket: string): ListPage {
  const fields = fieldsOf(decodedBody(response));
  const { keys, items = [] } = fields;
  const pageEnd = pageEndOf(fields);
  if (!Array.isArray(items) || pageEnd === undefined) throw badResponse(response, 'an invalid page of a listing');
  const entries = items.map((item) => entryOf(item, response, bucket));
  return { keys: Array.isArray(keys) ? keys.map(String) : entries.map(({ key }) => key), entries, ...pageEnd };
}

function pageEndOf({
  cursor,
  nextPartition,
  complete,
  degraded,
}: Fields): Omit<ListPage, 'keys' | 'entries'> | undefined {
  if (typeof complete !== 'boolean') return undefined;
  return {
    ...(typeof cursor === 'string' && { cursor }),
    ...(typeof nextPartition === 'number' && { nextPartition }),
    complete,
    ...(degraded === true && { degraded }),
  };
}

function entryOf(item: unknown, response: NodeResponse, bucket: string): ListedEntry {
  const { key, context, etag, siblings } = fieldsOf(item);
  if (typeof key !== 'string' || typeof context !== 'string')
    throw badResponse(response, 'an item without key or context');
  return {
    key,
    context: contextOf(context, etag),
    ...(typeof etag === 'string' && { etag }),
    siblings: siblingsOf(Array.isArray(siblings) ? siblings.map(withOwnBytes) : siblings, response, `${bucket}/${key}`),
  };
}

/** A value from MessagePack is a view of the response. A program that keeps it must not hold the whole page. */
function withOwnBytes(sibling: unknown): unknown {
  const fields = fieldsOf(sibling);
  return fields.value instanceof Uint8Array ? { ...fields, value: Buffer.from(fields.value) } : fields;
}

/** Errors: {@link ClientError} `incomplete` for a page with missing keys, unless `partial` allows them. */
export async function* allPages(
  list: (options: ListOptions) => Promise<ListPage>,
  { partial = false, ...options }: ListOptions & { readonly partial?: boolean | undefined },
): AsyncGenerator<ListPage, void> {
  let cursor: string | undefined;
  do {
    const page = await list({ ...options, cursor });
    if (!partial) checkComplete(page);
    yield page;
    cursor = page.cursor;
  } while (cursor !== undefined);
}

export function checkComplete({ complete }: Pick<ListPage, 'complete'>): void {
  if (complete) return;
  const detail = 'too few owners of some partitions responded, and keys of these may be missing';
  throw new ClientError({ code: 'incomplete', title: 'Incomplete listing', detail, retryable: true });
}
