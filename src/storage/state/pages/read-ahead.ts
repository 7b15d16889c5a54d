/**
 * Brings the pages of a range of keys into the page cache, without blocking the event loop.
 *
 * The system's read-ahead cannot: neighbouring keys are far apart in a copy-on-write B+tree. Nor can LMDB, which would
 * have to know the keys. So this follows the tree itself, with ordinary reads of the file. It takes no lock, so a page
 * may have been reused meanwhile. That wastes a few reads: nothing that is read here is returned.
 */

import { open } from 'node:fs/promises';
import type { ScanRange } from '../../devices.ts';
import { type Extent, extentOf, readExtent } from './extents.ts';
import { loadPage, loadTrees } from './page-loader.ts';
import type { TreePage } from './tree-page.ts';
import { TreeWalk } from './tree-walk.ts';

/** Makes up to `threads` reads at a time. Rejects if a page is not what its parent has said. */
export async function readAhead(path: string, range: ScanRange, threads: number): Promise<void> {
  let { keys, bytes } = range;
  const file = await open(path, 'r');
  try {
    const trees = await loadTrees(file);
    const walk = new TreeWalk(trees.root, range.bounds);
    // Siblings are loaded together, and wait here until the walk reaches them.
    const loaded = new Map<number, TreePage>();
    const load = async (number: number): Promise<TreePage> => {
      const page = await loadPage(file, trees, number);
      loaded.set(number, page);
      return page;
    };
    const loadWithSiblings = (number: number) => {
      // A damaged parent throws here, before any read has begun whose rejection nobody would handle.
      const siblings = walk.siblings(threads - 1);
      return Promise.all([load(number), ...siblings.map(load)]);
    };
    const readValue = (extent: Extent): Promise<void> => readExtent(file, extent);
    for (const number of walk.pages()) {
      if (keys < 0 || bytes < 0) return;
      const page = loaded.get(number) ?? (await loadWithSiblings(number))[0];
      loaded.delete(number);
      const large: Extent[] = [];
      for (const node of walk.enter(page)) {
        if (keys < 0 || bytes < 0) break;
        keys--;
        if (!range.withValues) continue;
        bytes -= node.valueBytes;
        const extent = extentOf(node, trees.pageBytes);
        if (extent !== undefined) large.push(extent);
      }
      while (large.length > 0) await Promise.all(large.splice(0, threads).map(readValue));
    }
  } finally {
    await file.close();
  }
}
