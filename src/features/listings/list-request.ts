/** What a coordinator asks of an owner for a listing, and what it gets, with their encodings. */

import { type ByteReader, type ByteWriter, DecodeError, readList } from '../../core/bytes.ts';
import { type Container, readContainer, writeContainer } from '../../core/causality/container.ts';
import {
  decodedObjectKey,
  type Epoch,
  epoch as epochOf,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../core/ids.ts';
import { keyOrder } from '../../core/key-order.ts';
import type { KeyPage, PageShape } from '../../core/key-page.ts';
import type { KeyRange } from '../../core/key-range.ts';

/**
 * - `heads`: like `values`, but large values are empty, except those of CRDTs.
 * - `buckets`: the name of each bucket that has keys, followed by a NUL.
 */
export type Listed = (typeof LISTED)[number];

const LISTED = ['keys', 'values', 'buckets', 'heads'] as const;

export const hasContainers = (listed: Listed): boolean => listed === 'values' || listed === 'heads';

export interface ListRequest extends PageShape {
  readonly epoch: Epoch;
  readonly partitions: readonly Partition[];
  readonly range: KeyRange;
  readonly listed: Listed;
}

export interface ListedKey {
  readonly key: ObjectKey;
  /** With its context (see `fillForClient`). Set only if values or heads are listed. */
  readonly container?: Container | undefined;
}

/** The keys of one owner in a range. The page ends where a limit is reached, or after half of the time. */
export interface OwnedPage extends KeyPage<ListedKey> {
  /** The requested partitions that this node can currently read. */
  readonly partitions: readonly Partition[];
}

/** A page of 100 keys, and the key that shows whether another page follows. */
export const SMALL_PAGE_KEYS = 101;

/** Whether the page is about as much work as a read. */
export const isSmallPage = ({ partitions, limit }: Pick<ListRequest, 'partitions' | 'limit'>): boolean =>
  partitions.length === 1 && limit <= SMALL_PAGE_KEYS;

/** A flag beside the kind of listing. */
const REVERSE = 0x80;

export function writeRequest(out: ByteWriter, request: ListRequest): void {
  const { epoch, partitions, range, limit, order, listed } = request;
  out.varint(epoch).u8(LISTED.indexOf(listed) | (order.isReverse ? REVERSE : 0));
  out.varint(limit).string(range.from).string(range.to);
  writeList(out, partitions, (partition) => out.varint(partition));
}

export function readRequest(source: ByteReader): ListRequest {
  const sent = epochOf(source.varint());
  const code = source.u8();
  const listed = LISTED[code & ~REVERSE];
  if (listed === undefined) throw new DecodeError('an unknown kind of listing');
  const limit = source.varint();
  const range = { from: readKey(source), to: readKey(source) };
  const partitions = readList(source, () => partitionOf(source.varint()));
  return { epoch: sent, partitions, range, limit, order: keyOrder(code >= REVERSE), listed };
}

export function writeReply(out: ByteWriter, { partitions, entries, next }: OwnedPage): void {
  writeList(out, partitions, (partition) => out.varint(partition));
  writeList(out, next === undefined ? [] : [next], (key) => out.string(key));
  writeList(out, entries, ({ key, container }) => {
    out.string(key).u8(container === undefined ? 0 : 1);
    if (container !== undefined) writeContainer(out, container);
  });
}

export function readReply(source: ByteReader): OwnedPage {
  const partitions = readList(source, () => partitionOf(source.varint()));
  const [next] = readList(source, () => readKey(source));
  const entries = readList(source, (): ListedKey => {
    const key = readKey(source);
    return source.u8() === 0 ? { key } : { key, container: readContainer(source) };
  });
  return { partitions, entries, next };
}

/** Bounds and cursors need not be existing keys. */
const readKey = (source: ByteReader): ObjectKey => decodedObjectKey(source.string());

function writeList<Item>(out: ByteWriter, items: readonly Item[], write: (item: Item) => void): void {
  out.varint(items.length);
  for (const item of items) write(item);
}
