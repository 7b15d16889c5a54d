/** LMDB's pages 0 and 1, in which transactions take turns to record their trees. */
import { type FileHandle, open } from 'node:fs/promises';
import { DecodeError } from '../../../core/bytes.ts';

export interface Trees {
  readonly pageBytes: number;
  /** The root page of the table. Undefined if it is empty. */
  readonly root: number | undefined;
  readonly entries: number;
  /** The root of the tree that lists the free pages. */
  readonly freeRoot: number | undefined;
}

// Little-endian, after a page header of 24 bytes.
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
    const head = await paddedMetaAt(file, 0);
    const pageSize = pageBytesOf(head);
    let end = size;
    for (const meta of [head, await paddedMetaAt(file, pageSize)]) {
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

/** Has zeros for what lies beyond the end of the file. */
async function paddedMetaAt(file: FileHandle, offset: number): Promise<Buffer> {
  const bytes = Buffer.alloc(META_BYTES);
  await file.read(bytes, 0, META_BYTES, offset);
  return bytes;
}

export const pageBytesOf = (meta: Buffer): number => meta.readUInt32LE(PAGE_SIZE_AT);

/** What the latest transaction has recorded. Errors: DecodeError, unless both are meta pages. */
export function latestTrees(first: Buffer, second: Buffer): Trees {
  if (!isMeta(first) || !isMeta(second)) throw new DecodeError('its state file has no valid header');
  const meta = first.readBigUInt64LE(TRANSACTION_AT) > second.readBigUInt64LE(TRANSACTION_AT) ? first : second;
  return {
    pageBytes: pageBytesOf(first),
    root: rootAt(meta, ROOT_AT),
    entries: Number(meta.readBigUInt64LE(ENTRIES_AT)),
    freeRoot: rootAt(meta, FREE_ROOT_AT),
  };
}

const isMeta = (page: Buffer): boolean => page.readUInt32LE(MAGIC_AT) === MAGIC && pageBytesOf(page) >= META_BYTES;

function rootAt(meta: Buffer, at: number): number | undefined {
  const root = meta.readBigUInt64LE(at);
  return root === NO_ROOT ? undefined : Number(root);
}
