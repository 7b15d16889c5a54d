/**
 * Brings the pages of a range of keys into the page cache, without blocking the event loop.
 *
 * The system's read-ahead cannot: neighbouring keys are far apart in a copy-on-write B+tree. Nor can LMDB, which would
 * have to know the keys. So this follows the tree itself, with ordinary reads of the file. It takes no lock, so a page
 * may have been reused meanwhile. That wastes a few reads: nothing that is read here is returned.
 */

import { open } from 'node:fs/promises';
import type { ScanRange } from '../devices.ts';
import { nodesIn, PAGE_HEADER_BYTES, type PageNode, readAt, rootOf } from './lmdb-file.ts';
import { isBefore } from './state-format.ts';

/** Ends the descent if reused pages form a cycle. */
const DEPTH_MAX = 16;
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
    const readValue = async ({ page = 0, valueBytes }: PageNode): Promise<void> => {
      const stop = page * pageBytes + PAGE_HEADER_BYTES + Math.min(valueBytes, VALUE_BYTES_MAX);
      for (let at = page * pageBytes; at < stop; at += sink.length)
        await file.read(sink, 0, Math.min(sink.length, stop - at), at);
    };
    const visitLeaf = async (nodes: readonly PageNode[]): Promise<void> => {
      const large: PageNode[] = [];
      for (const node of nodes) {
        if (keys < 0 || bytes < 0 || isBefore(node.key, start) || !isBefore(node.key, end)) continue;
        keys--;
        if (!range.withValues) continue;
        bytes -= node.valueBytes;
        if (node.page !== undefined) large.push(node);
      }
      while (large.length > 0) await Promise.all(large.splice(0, threads).map(readValue));
    };
    const visit = async (pages: number[], depth: number): Promise<void> => {
      while (pages.length > 0 && depth < DEPTH_MAX && keys >= 0 && bytes >= 0) {
        const reads = pages.splice(0, threads).map((page) => readAt(file, page * pageBytes, pageBytes));
        for (const { isLeaf, nodes } of (await Promise.all(reads)).map(nodesIn))
          await (isLeaf ? visitLeaf(nodes) : visit(childrenIn(nodes, start, end), depth + 1));
      }
    };
    await visit([root], 0);
  } finally {
    await file.close();
  }
}

/** A child has the keys from its own on. That of the first child is not stored. */
function childrenIn(nodes: readonly PageNode[], start: Uint8Array, end: Uint8Array): number[] {
  const childOf = (key: Uint8Array): number => nodes.findLastIndex((node, i) => i === 0 || !isBefore(key, node.key));
  return nodes.slice(childOf(start), childOf(end) + 1).map(({ page = 0 }) => page);
}
