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
import { ASCENDING, keyOrder } from '../../core/key-order.ts';
import type { KeyPage, PageShape } from '../../core/key-page.ts';
import type { KeyRange } from '../../core/key-range.ts';

/**
 * - `heads`: like `values`, but large values are empty, except those of CRDTs.
 * - `buckets`: the name of each bucket that has keys, followed by a NUL.
 */
export type Listed = (typeof LISTED)[number];

const LISTED = ['keys', 'values', 'buckets', 'heads'] as const;

export function listedFor(values: boolean | 'heads'): Listed {
  if (values === 'heads') return 'heads';
  return values ? 'values' : 'keys';
}

export const hasContainers = (listed: Listed): boolean => listed === 'values' || listed === 'heads';

/** Where a listing continues. */
export interface Position {
  /** Set if it lists one partition after another. The boundary is then within this one. */
  readonly partition?: Partition | undefined;
  readonly boundary: ObjectKey;
  /** In a cursor, with `partition`: how many keys of the range the last partitions had on average. */
  readonly keysPerPartition?: number;
}

export interface PositionInPartition extends Position {
  readonly partition: Partition;
}

export interface ListRequest extends PageShape {
  readonly epoch: Epoch;
  readonly partitions: readonly Partition[];
  readonly range: KeyRange;
  readonly listed: Listed;
  /** Set if the owner lists its partitions one after another, from here on, until the page is full. */
  readonly start?: PositionInPartition | undefined;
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
  /** The requested partitions, except those that this node has found unreadable. */
  readonly partitions: readonly Partition[];
  /** The partition of `next`, if the request has a `start`. */
  readonly nextPartition?: Partition | undefined;
}

/** The keys that an owner is asked for. */
export type PageScope = Pick<ListRequest, 'partitions' | 'range' | 'limit' | 'order' | 'start'>;

/** Asks for partitions one after another. A single one has only one order, that of its keys. */
export function inPartitionOrder(
  partitions: readonly Partition[],
  range: KeyRange,
  start: PositionInPartition,
  limit: number,
): PageScope {
  const [first, second] = partitions;
  if (first !== undefined && second === undefined)
    return { partitions, range: rangeIn(first, range, start), limit, order: ASCENDING };
  return { partitions: partitions.toSorted((a, b) => a - b), range, start, limit, order: ASCENDING };
}

/** What is left of the range in this partition. */
export const rangeIn = (partition: Partition, range: KeyRange, start: Position): KeyRange =>
  partition === start.partition ? ASCENDING.rest(range, start.boundary) : range;

/** Where the reply to {@link inPartitionOrder} ends. Undefined if it has all keys. */
export function endOfPage({
  next,
  partitions,
  nextPartition = partitions[0],
}: OwnedPage): PositionInPartition | undefined {
  return next === undefined || nextPartition === undefined ? undefined : { partition: nextPartition, boundary: next };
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
const HAS_START = 0x20;
const FLAGS = REVERSE | HAS_WITNESSED | HAS_START;

/** What follows the key of an entry. */
const FORM = { key: 0, container: 1, dot: 2 } as const;

export function writeRequest(out: ByteWriter, request: ListRequest): void {
  const { epoch, partitions, range, limit, order, listed, start, witnessed = [] } = request;
  const flags = (order.isReverse ? REVERSE : 0) | (start ? HAS_START : 0) | (witnessed.length > 0 ? HAS_WITNESSED : 0);
  out.varint(epoch).u8(LISTED.indexOf(listed) | flags);
  out.varint(limit).string(range.from).string(range.to);
  writePartitions(out, partitions);
  if (witnessed.length > 0) writePartitions(out, witnessed);
  if (start !== undefined) out.varint(start.partition).string(start.boundary);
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
  const start = code & HAS_START ? { partition: partitionOf(source.varint()), boundary: readKey(source) } : undefined;
  return { epoch: sent, partitions, range, limit, order: keyOrder(code >= REVERSE), listed, start, witnessed };
}

export function writeReply(out: ByteWriter, { partitions, entries, next, nextPartition }: OwnedPage): void {
  writePartitions(out, partitions);
  writeList(out, next === undefined ? [] : [next], (key) => out.string(key));
  writeList(out, entries, ({ key, container, dot }) => {
    out.string(key);
    if (container !== undefined) writeContainer(out.u8(FORM.container), container);
    else if (dot !== undefined) writeDot(out.u8(FORM.dot), dot);
    else out.u8(FORM.key);
  });
  if (nextPartition !== undefined) out.varint(nextPartition);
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
  return { partitions, entries, next, nextPartition: source.remaining > 0 ? partitionOf(source.varint()) : undefined };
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
