/**
 * What the store has to know of LMDB's file: how much disk space a transaction takes, and whether LMDB can open the
 * file.
 *
 * The file is a B+tree of pages. LMDB is copy-on-write: it copies the leaf of each changed entry, with the branches
 * above it, to free pages or to new ones at the end. The old pages are free once no reader uses them any more. A large
 * value is outside the tree, in contiguous overflow pages.
 */
import { type FileHandle, open, rm, stat } from 'node:fs/promises';
import { DecodeError } from '../../core/bytes.ts';
import type { StateWrite } from '../devices.ts';

export interface PageCounts {
  readonly pageBytes: number;
  /** Up to the last page that was ever used. */
  readonly total: number;
  /** Pages of the tree, without those of large values. */
  readonly leaves: number;
  readonly branches: number;
  /** Pages that can be reused, at the latest by the next but one transaction. */
  readonly free: number;
}

/** Reads the counts from lmdb-js's untyped statistics. They are empty for a new file. */
export function countPages(figures: object): PageCounts {
  const stats = { ...EMPTY_FILE, ...figures };
  const total = stats.lastPageNumber + 1;
  return {
    total,
    pageBytes: stats.pageSize,
    leaves: stats.treeLeafPageCount,
    branches: stats.treeBranchPageCount,
    free: total - META_PAGES - pagesOf(stats) - pagesOf(stats.free),
  };
}

export function countEntries(figures: object): number {
  return { ...EMPTY_FILE, ...figures }.entryCount;
}

function pagesOf({ treeBranchPageCount, treeLeafPageCount, overflowPages }: typeof EMPTY_TREE): number {
  return treeBranchPageCount + treeLeafPageCount + overflowPages;
}

/**
 * The maximum number of pages by which a transaction can extend the file:
 *
 * - pages for its large values: free pages may not be contiguous, so none of them counts;
 * - pages of the tree that it copies or splits, unless free pages suffice. Half of those may not be free yet;
 * - pages for the free list.
 */
export function addedPagesMax(pages: PageCounts, batch: readonly StateWrite[]): number {
  let large = 0;
  let smallBytes = 0;
  for (const { key, value } of batch) {
    const bytes = NODE_BYTES + key.length + (value?.length ?? 0);
    if (bytes > SMALL_BYTES_MAX) large += Math.ceil((PAGE_HEADER_BYTES + bytes) / pages.pageBytes);
    // The tree has the key of a large value, and its location.
    smallBytes += bytes > SMALL_BYTES_MAX ? 2 * NODE_BYTES + key.length : bytes;
  }
  const tree = copiedPagesMax(pages, batch.length) + (2 * smallBytes) / pages.pageBytes;
  const freeList = (Math.min(pages.free, LISTED_MAX) * NODE_BYTES) / pages.pageBytes;
  return Math.ceil(large + Math.max(0, tree - pages.free / 2) + freeList) + MARGIN;
}

export function addedByRemovalsMax(pages: PageCounts, entries: number): number {
  return Math.ceil(Math.max(0, copiedPagesMax(pages, entries) - pages.free / 2)) + MARGIN;
}

/** The maximum number of pages that a transaction can write, including free ones. */
export function writtenPagesMax(pages: PageCounts, batch: readonly StateWrite[]): number {
  return addedPagesMax({ ...pages, free: 0 }, batch) + Math.ceil((pages.free * NODE_BYTES) / pages.pageBytes);
}

function copiedPagesMax({ leaves, branches }: PageCounts, entries: number): number {
  return Math.min(entries, leaves) + Math.min(entries * DEPTH_MAX, branches);
}

/** The estimated size of an entry in the file, in bytes: pages of the tree are two thirds full. */
export function storedBytes(entryBytes: number): number {
  if (entryBytes <= SMALL_BYTES_MAX) return 1.5 * (NODE_BYTES + entryBytes);
  return Math.ceil((PAGE_HEADER_BYTES + entryBytes) / PAGE_BYTES) * PAGE_BYTES;
}

export const TABLE_KEY_BYTES_MAX = 1978;
const PAGE_BYTES = 4096;
export const PAGE_HEADER_BYTES = 24;
const META_PAGES = 2;
const EMPTY_TREE = { treeBranchPageCount: 0, treeLeafPageCount: 0, overflowPages: 0 };
const EMPTY_FILE = { ...EMPTY_TREE, free: EMPTY_TREE, pageSize: PAGE_BYTES, lastPageNumber: 1, entryCount: 0 };
const NODE_BYTES = 8;
/** Two entries must fit into a page, or the value gets overflow pages. */
const SMALL_BYTES_MAX = (PAGE_BYTES - PAGE_HEADER_BYTES) / 2;
const DEPTH_MAX = 5;
/** How many free pages LMDB lists in one record. */
const LISTED_MAX = 75_000;
const MARGIN = 16;

// LMDB's two meta pages, 0 and 1: little-endian, after a page header of 24 bytes.
const MAGIC_AT = 24;
const MAGIC = 0xbeefc0de;
const PAGE_SIZE_AT = 48;
const FREE_ROOT_AT = 88;
const ENTRIES_AT = 128;
const ROOT_AT = 136;
const LAST_PAGE_AT = 144;
const TRANSACTION_AT = 152;
export const META_BYTES = 160;
const NO_ROOT = 0xffff_ffff_ffff_ffffn;

/**
 * Validates the file before LMDB opens it. LMDB trusts its file: an overwritten or truncated one would crash the
 * process without a message. So this checks both meta pages, and that the tree's root is within the file. It does not
 * detect damage to inner pages; checksums detect damaged values. Returns the size up to which blocks are allocated to
 * the file.
 *
 * Reading a page beyond the end of the file kills the process (SIGBUS). A file that lacks its last pages may be intact,
 * because LMDB does not write those that a transaction has freed. So they are added as zeros: if one was in use, LMDB
 * reports that it is invalid.
 */
export async function checkHeader(path: string): Promise<number> {
  const file = await open(path, 'a+');
  try {
    const { size } = await file.stat();
    if (size === 0) return size;
    const head = await readAt(file, 0, META_BYTES);
    const pageSize = head.readUInt32LE(PAGE_SIZE_AT);
    let end = size;
    for (const meta of [head, await readAt(file, pageSize, META_BYTES)]) {
      const root = meta.readBigUInt64LE(ROOT_AT);
      const within = root === NO_ROOT || (root + 1n) * BigInt(pageSize) <= BigInt(size);
      if (meta.readUInt32LE(MAGIC_AT) !== MAGIC || !within) throw new Error(`${path} is damaged or cut short`);
      end = Math.max(end, Number(meta.readBigUInt64LE(LAST_PAGE_AT) + 1n) * pageSize);
    }
    if (end > size) await file.truncate(end);
    // After a failed commit LMDB has restored its earlier state, but not flushed it.
    await file.sync();
    return size;
  } finally {
    await file.close();
  }
}

/** LMDB writes both meta pages first, so a shorter file is empty. */
export async function removeHalfCreated(path: string): Promise<void> {
  const { size } = await stat(path).catch(() => ({ size: 0 }));
  if (size < META_PAGES * PAGE_BYTES) await rm(path, { force: true });
}

export interface Root {
  /** The root page of the latest transaction. Undefined if the table is empty. */
  readonly root: number | undefined;
  readonly pageBytes: number;
}

export async function rootOf(file: FileHandle): Promise<Root> {
  const first = await readAt(file, 0, META_BYTES);
  return latestRoot(first, await readAt(file, pageBytesOf(first), META_BYTES));
}

export const pageBytesOf = (meta: Buffer): number => meta.readUInt32LE(PAGE_SIZE_AT);

export function latestRoot(first: Buffer, second: Buffer): Root {
  return { root: rootAt(latestMeta(first, second), ROOT_AT), pageBytes: pageBytesOf(first) };
}

export interface Trees extends Root {
  readonly entries: number;
  /** The root of the tree that lists the free pages. */
  readonly freeRoot: number | undefined;
}

/** What the latest transaction has recorded. Errors: DecodeError, unless both are meta pages. */
export function latestTrees(first: Buffer, second: Buffer): Trees {
  const isMeta = (page: Buffer): boolean => page.readUInt32LE(MAGIC_AT) === MAGIC && pageBytesOf(page) >= META_BYTES;
  if (!isMeta(first) || !isMeta(second)) throw new DecodeError('its state file has no valid header');
  const meta = latestMeta(first, second);
  const entries = Number(meta.readBigUInt64LE(ENTRIES_AT));
  return { ...latestRoot(first, second), entries, freeRoot: rootAt(meta, FREE_ROOT_AT) };
}

function latestMeta(first: Buffer, second: Buffer): Buffer {
  return first.readBigUInt64LE(TRANSACTION_AT) > second.readBigUInt64LE(TRANSACTION_AT) ? first : second;
}

function rootAt(meta: Buffer, at: number): number | undefined {
  const root = meta.readBigUInt64LE(at);
  return root === NO_ROOT ? undefined : Number(root);
}

/** The number of pages of a large value, from the header of its first one. */
export const valuePagesOf = (header: Buffer): number => header.readUInt32LE(20);

export interface PageNode {
  readonly key: Uint8Array;
  /** In a branch: the child. In a leaf: the first page of a value that is too large for it. */
  readonly page: number | undefined;
  readonly valueBytes: number;
}

/**
 * A branch or a leaf. The layout is LMDB's own, so `package.json` names an exact version of `lmdb`.
 *
 * ```
 * page   = [18 bytes][u16 kind: 1 branch, 2 leaf][u16 bytes of the offsets][u16][u16 offset of each node]...
 * branch = [u48 child][u16 key bytes][key]
 * leaf   = [u32 value bytes][u16 flags: 1 large][u16 key bytes][key][the value, or the u64 page of a large one]
 * ```
 */
export class TreePage {
  readonly isLeaf: boolean;
  private readonly count: number;

  /** Throws unless the bytes are a page of the tree. */
  constructor(private readonly bytes: Buffer) {
    const kind = bytes.readUInt16LE(18) & 0xf;
    if (kind !== 1 && kind !== 2) throw new DecodeError('a page is not part of the tree');
    this.isLeaf = kind === 2;
    this.count = bytes.readUInt16LE(20) >> 1;
  }

  nodes(first = 0, last = this.count - 1): readonly PageNode[] {
    return Array.from({ length: last - first + 1 }, (_, i) => this.node(first + i));
  }

  node(index: number): PageNode {
    const { bytes } = this;
    const at = this.offsetOf(index);
    const valueAt = at + 8 + bytes.readUInt16LE(at + 6);
    const key = bytes.subarray(at + 8, valueAt);
    if (!this.isLeaf) return { key, page: bytes.readUIntLE(at, 6), valueBytes: 0 };
    const isLarge = (bytes.readUInt16LE(at + 4) & 1) !== 0;
    return { key, page: isLarge ? bytes.readUIntLE(valueAt, 6) : undefined, valueBytes: bytes.readUInt32LE(at) };
  }

  /** The value of a leaf's node that has no pages of its own. */
  smallValue(index: number): Uint8Array {
    const at = this.offsetOf(index);
    const valueAt = at + 8 + this.bytes.readUInt16LE(at + 6);
    return this.bytes.subarray(valueAt, valueAt + this.bytes.readUInt32LE(at));
  }

  /** The last node whose key is not after `key`, or else the first: a branch does not store its first key. */
  indexOf(key: Uint8Array): number {
    let [low, high] = [0, this.count - 1];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.isAfter(middle, key)) high = middle - 1;
      else low = middle;
    }
    return low;
  }

  /** Compares the node's key in place, so that a search allocates nothing. */
  private isAfter(index: number, key: Uint8Array): boolean {
    const { bytes } = this;
    const at = this.offsetOf(index);
    const length = bytes.readUInt16LE(at + 6);
    for (let i = 0; i < length && i < key.length; i++) {
      const difference = (bytes[at + 8 + i] ?? 0) - (key[i] ?? 0);
      if (difference !== 0) return difference > 0;
    }
    return length > key.length;
  }

  private offsetOf(index: number): number {
    return PAGE_HEADER_BYTES + this.bytes.readUInt16LE(PAGE_HEADER_BYTES + 2 * index);
  }
}

export async function readAt(file: FileHandle, offset: number, length: number): Promise<Buffer> {
  const bytes = Buffer.alloc(length);
  await file.read(bytes, 0, length, offset);
  return bytes;
}
