/** What a coordinator asks of an owner for a listing, and what it gets, with their encodings. */

import { type ByteReader, type ByteWriter, DecodeError, readList } from '../../core/bytes.ts';
import { type Container, readContainer, writeContainer } from '../../core/causality/container.ts';
import { type Dot, readDot, writeDot } from '../../core/causality/dot.ts';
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
  /** Those of the partitions whose values another owner sends (`witness.ts`). */
  readonly witnessed?: readonly Partition[] | undefined;
}

export interface ListedKey {
  readonly key: ObjectKey;
  /** With its context (see `fillForClient`). Set only if values or heads are listed. */
  readonly container?: Container | undefined;
  /** From a witness, in place of the container. */
  readonly dot?: Dot | undefined;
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

/** Tells whether the owner is a witness for one of the request's partitions. */
export function witnessedIn({ partitions, witnessed = [] }: ListRequest): (partition: Partition) => boolean {
  if (witnessed.length === 0 || witnessed.length === partitions.length) return () => witnessed.length > 0;
  const all = new Set(witnessed);
  return (partition) => all.has(partition);
}

/** Flags beside the kind of listing. */
const REVERSE = 0x80;
const HAS_WITNESSED = 0x40;
const FLAGS = REVERSE | HAS_WITNESSED;

/** What follows the key of an entry. */
const FORM = { key: 0, container: 1, dot: 2 } as const;

export function writeRequest(out: ByteWriter, request: ListRequest): void {
  const { epoch, partitions, range, limit, order, listed, witnessed = [] } = request;
  const flags = (order.isReverse ? REVERSE : 0) | (witnessed.length > 0 ? HAS_WITNESSED : 0);
  out.varint(epoch).u8(LISTED.indexOf(listed) | flags);
  out.varint(limit).string(range.from).string(range.to);
  writePartitions(out, partitions);
  if (witnessed.length > 0) writePartitions(out, witnessed);
}

export function readRequest(source: ByteReader): ListRequest {
  const sent = epochOf(source.varint());
  const code = source.u8();
  const listed = LISTED[code & ~FLAGS];
  if (listed === undefined) throw new DecodeError('an unknown kind of listing');
  const limit = source.varint();
  const range = { from: readKey(source), to: readKey(source) };
  const partitions = readPartitions(source);
  const witnessed = code & HAS_WITNESSED ? readPartitions(source) : undefined;
  return { epoch: sent, partitions, range, limit, order: keyOrder(code >= REVERSE), listed, witnessed };
}

export function writeReply(out: ByteWriter, { partitions, entries, next }: OwnedPage): void {
  writePartitions(out, partitions);
  writeList(out, next === undefined ? [] : [next], (key) => out.string(key));
  writeList(out, entries, ({ key, container, dot }) => {
    out.string(key);
    if (container !== undefined) writeContainer(out.u8(FORM.container), container);
    else if (dot !== undefined) writeDot(out.u8(FORM.dot), dot);
    else out.u8(FORM.key);
  });
}

export function readReply(source: ByteReader): OwnedPage {
  const partitions = readPartitions(source);
  const [next] = readList(source, () => readKey(source));
  const entries = readList(source, (): ListedKey => {
    const key = readKey(source);
    const form = source.u8();
    if (form > FORM.dot) throw new DecodeError('an unknown form of a listed key');
    const container = form === FORM.container ? readContainer(source) : undefined;
    return { key, container, dot: form === FORM.dot ? readDot(source) : undefined };
  });
  return { partitions, entries, next };
}

function writePartitions(out: ByteWriter, partitions: readonly Partition[]): void {
  out.varint(partitions.length);
  for (const partition of partitions) out.varint(partition);
}

const readPartitions = (source: ByteReader): Partition[] => readList(source, () => partitionOf(source.varint()));

/** Bounds and cursors need not be existing keys. */
const readKey = (source: ByteReader): ObjectKey => decodedObjectKey(source.string());

function writeList<Item>(out: ByteWriter, items: readonly Item[], write: (item: Item) => void): void {
  out.varint(items.length);
  for (const item of items) write(item);
}
