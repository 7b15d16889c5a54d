/**
 * Brings large values into the page cache in a few reads. LMDB would wait for the disk once for each of their pages,
 * since its map has no read-ahead, and it does not tell where a value is. So this searches the tree itself.
 *
 * Searches are synchronous: they read only pages that LMDB has just read, or is about to read in the same thread. As in
 * `./read-ahead.ts`, nothing that is read here is returned, so an error only costs time.
 */

import type { FileHandle } from 'node:fs/promises';
import { type Extent, extentOf, readExtent, readExtentSync } from './extents.ts';
import type { Trees } from './meta-pages.ts';
import { loadPageSync, loadTreesSync } from './page-loader.ts';
import type { TreePage } from './tree-page.ts';
import { leafOf, TreeWalk } from './tree-walk.ts';

/** Kept pages save a search most of its system calls. */
const KEPT_PAGES_MAX = 512;

export class LargeValues {
  private trees: Trees | undefined;
  private readonly pages = new Map<number, TreePage>();

  constructor(
    private readonly file: FileHandle,
    private readonly onError: () => void,
  ) {}

  /** Call it after each commit, which changes the root, and may reuse pages. */
  forgetPages(): void {
    this.trees = undefined;
    this.pages.clear();
  }

  /** Undefined if the key is missing, or its value is within the leaf. */
  find(key: Uint8Array): Extent | undefined {
    try {
      const { root, pageBytes } = this.currentTrees();
      const node = root === undefined ? undefined : leafOf(root, key, this.page).find(key);
      return node && extentOf(node, pageBytes);
    } catch {
      this.onError();
      return undefined;
    }
  }

  read(extent: Extent): Promise<void> {
    return readExtent(this.file, extent).catch(this.onError);
  }

  readSync(extent: Extent | undefined): void {
    try {
      if (extent !== undefined) readExtentSync(this.file, extent);
    } catch {
      this.onError();
    }
  }

  /** Passes on LMDB's lazy `entries` of a range, and reads each large value just before LMDB copies it. */
  *readAlong<T>(entries: Iterable<T>, start: Uint8Array, end: Uint8Array, isReverse: boolean): Generator<T, void> {
    const extents = this.extentsIn(start, end, isReverse);
    this.readSync(extents.next().value);
    for (const entry of entries) {
      yield entry;
      this.readSync(extents.next().value);
    }
  }

  close(): Promise<void> {
    return this.file.close();
  }

  /** Yields once for each entry of the range: undefined for a small one. */
  private *extentsIn(start: Uint8Array, end: Uint8Array, isReverse: boolean): Generator<Extent | undefined, undefined> {
    try {
      const { root, pageBytes } = this.currentTrees();
      const walk = new TreeWalk(root, [start, end], isReverse);
      for (const number of walk.pages())
        for (const node of walk.enter(this.page(number))) yield extentOf(node, pageBytes);
    } catch {
      this.onError();
    }
  }

  private currentTrees(): Trees {
    this.trees ??= loadTreesSync(this.file.fd);
    return this.trees;
  }

  private readonly page = (number: number): TreePage => {
    let page = this.pages.get(number);
    if (page === undefined) {
      page = loadPageSync(this.file.fd, this.currentTrees(), number);
      if (this.pages.size >= KEPT_PAGES_MAX) this.pages.clear();
      this.pages.set(number, page);
    }
    return page;
  };
}
