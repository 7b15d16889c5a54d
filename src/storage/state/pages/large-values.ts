/**
 * Brings large values into the page cache in a few reads. LMDB would wait for the disk once for each of their pages,
 * since its map has no read-ahead, and it does not tell where a value is. So this searches the tree itself.
 *
 * Searches are synchronous: they read only pages that LMDB has just read, or is about to read in the same thread. As in
 * `./read-ahead.ts`, nothing that is read here is returned, so an error only costs time.
 */

import { readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { latestRoot, META_BYTES, type PageNode, pageBytesOf, type Root, TreePage } from '../lmdb-file.ts';
import { isBefore } from '../state-format.ts';
import { DEPTH_MAX, type Extent, extentOf, readExtent, readExtentSync } from './read-ahead.ts';

/** Kept pages save a search most of its system calls. */
const KEPT_PAGES_MAX = 512;

export class LargeValues {
  private root: Root | undefined;
  private readonly pages = new Map<number, TreePage>();

  constructor(
    private readonly file: FileHandle,
    private readonly onError: () => void,
  ) {}

  /** Call it after each commit, which changes the root, and may reuse pages. */
  forgetPages(): void {
    this.root = undefined;
    this.pages.clear();
  }

  /** Undefined if the key is missing, or its value is within the leaf. */
  find(key: Uint8Array): Extent | undefined {
    try {
      const { root, pageBytes } = this.currentRoot();
      for (let number = root, depth = 0; number !== undefined; depth++) {
        const page = this.page(number, depth);
        const node = page.node(page.indexOf(key));
        if (page.isLeaf) return Buffer.compare(node.key, key) === 0 ? extentOf(node, pageBytes) : undefined;
        number = node.page;
      }
    } catch {
      this.onError();
    }
    return undefined;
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
      const { root, pageBytes } = this.currentRoot();
      for (const node of this.nodesBelow(root, 0, [start, end], isReverse))
        if (!isBefore(node.key, start) && isBefore(node.key, end)) yield extentOf(node, pageBytes);
    } catch {
      this.onError();
    }
  }

  /** The entries within the bounds, and perhaps a neighbour at each end. */
  private *nodesBelow(
    number: number | undefined,
    depth: number,
    bounds: readonly [Uint8Array, Uint8Array],
    isReverse: boolean,
  ): Generator<PageNode, void> {
    if (number === undefined) return;
    const page = this.page(number, depth);
    const [first, last] = [page.indexOf(bounds[0]), page.indexOf(bounds[1])];
    for (let i = 0; i <= last - first; i++) {
      const node = page.node(isReverse ? last - i : first + i);
      if (page.isLeaf) yield node;
      else yield* this.nodesBelow(node.page, depth + 1, bounds, isReverse);
    }
  }

  private currentRoot(): Root {
    if (this.root === undefined) {
      const first = this.bytesAt(0, META_BYTES);
      this.root = latestRoot(first, this.bytesAt(pageBytesOf(first), META_BYTES));
    }
    return this.root;
  }

  private page(number: number, depth: number): TreePage {
    if (depth >= DEPTH_MAX) throw new Error('the pages of the tree form a cycle');
    let page = this.pages.get(number);
    if (page === undefined) {
      const { pageBytes } = this.currentRoot();
      page = new TreePage(this.bytesAt(number * pageBytes, pageBytes));
      if (this.pages.size >= KEPT_PAGES_MAX) this.pages.clear();
      this.pages.set(number, page);
    }
    return page;
  }

  private bytesAt(offset: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    if (readSync(this.file.fd, bytes, 0, length, offset) < length) throw new Error('a page lies beyond the file');
    return bytes;
  }
}
