/**
 * Brings the pages of a range of keys into the page cache, without blocking the event loop.
 *
 * The system's read-ahead cannot: neighbouring keys are far apart in a copy-on-write B+tree. Nor can LMDB, which would
 * have to know the keys. So this follows the tree itself, with ordinary reads of the file. It takes no lock, so a page
 * may have been reused meanwhile. That wastes a few reads: nothing that is read here is returned.
 */

import { readSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import type { ScanRange } from '../../devices.ts';
import { PAGE_HEADER_BYTES, type PageNode, readAt, rootOf, TreePage } from '../lmdb-file.ts';
import { isBefore } from '../state-format.ts';

/** Ends the descent if reused pages form a cycle. */
export const DEPTH_MAX = 16;
/** A length may be damaged. */
const VALUE_BYTES_MAX = 64 << 20;
/** Takes the bytes of large values, which nobody looks at. */
const sink = Buffer.allocUnsafeSlow(1 << 20);

/** Makes up to `threads` reads at a time. Rejects if a page is not what its parent has said. */
export async function readAhead(path: string, range: ScanRange, threads: number): Promise<void> {
  const [start, end] = range.bounds;
  let { keys, bytes } = range;
  const file = await open(path, 'r');
  try {
    const { root, pageBytes } = await rootOf(file);
    const readValue = (extent: Extent): Promise<void> => readExtent(file, extent);
    const visitLeaf = async (nodes: readonly PageNode[]): Promise<void> => {
      const large: Extent[] = [];
      for (const node of nodes) {
        if (keys < 0 || bytes < 0 || isBefore(node.key, start) || !isBefore(node.key, end)) continue;
        keys--;
        if (!range.withValues) continue;
        bytes -= node.valueBytes;
        const extent = extentOf(node, pageBytes);
        if (extent !== undefined) large.push(extent);
      }
      while (large.length > 0) await Promise.all(large.splice(0, threads).map(readValue));
    };
    const visit = async (pages: number[], depth: number): Promise<void> => {
      while (pages.length > 0 && depth < DEPTH_MAX && keys >= 0 && bytes >= 0) {
        const reads = pages.splice(0, threads).map((page) => readAt(file, page * pageBytes, pageBytes));
        for (const page of (await Promise.all(reads)).map((read) => new TreePage(read)))
          await (page.isLeaf ? visitLeaf(page.nodes()) : visit(childrenIn(page, start, end), depth + 1));
      }
    };
    if (root !== undefined) await visit([root], 0);
  } finally {
    await file.close();
  }
}

function childrenIn(branch: TreePage, start: Uint8Array, end: Uint8Array): number[] {
  return branch.nodes(branch.indexOf(start), branch.indexOf(end)).map(({ page = 0 }) => page);
}

/** The place of a large value in the file, with the header of its first page. */
export interface Extent {
  readonly offset: number;
  readonly bytes: number;
}

/** Undefined if the value is within its leaf. */
export function extentOf({ page, valueBytes }: PageNode, pageBytes: number): Extent | undefined {
  if (page === undefined) return undefined;
  return { offset: page * pageBytes, bytes: PAGE_HEADER_BYTES + Math.min(valueBytes, VALUE_BYTES_MAX) };
}

export async function readExtent(file: FileHandle, { offset, bytes }: Extent): Promise<void> {
  for (let at = 0; at < bytes; at += sink.length)
    await file.read(sink, 0, Math.min(sink.length, bytes - at), offset + at);
}

export function readExtentSync({ fd }: FileHandle, { offset, bytes }: Extent): void {
  for (let at = 0; at < bytes; at += sink.length) readSync(fd, sink, 0, Math.min(sink.length, bytes - at), offset + at);
}
