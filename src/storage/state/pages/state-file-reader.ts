/**
 * Reads a state file that nobody writes, such as a backup, with ordinary reads and without LMDB.
 *
 * LMDB needs to write a lock file, and trusts the pages that it maps: a damaged or missing one ends the process with a
 * signal. So this follows the tree itself, and checks it on the way. The values have checksums of their own.
 */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { DecodeError } from '../../../core/bytes.ts';
import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';
import type { StateEntry } from '../../devices.ts';
import { type Bounds, EVERYTHING, isBefore } from '../state-format.ts';
import type { Trees } from './meta-pages.ts';
import { cutShort, loadPageSync, loadTreesSync, loadValueSync } from './page-loader.ts';
import type { LeafNode, TreePage } from './tree-page.ts';
import { leafOf, TreeWalk } from './tree-walk.ts';

const CACHED_PAGES = { sizeMax: 64, evictedSize: 16 };

/** An entry whose value is read only on demand, since it may be large. */
export interface UnreadEntry {
  readonly key: Uint8Array;
  readonly read: () => Uint8Array;
}

/** Errors of all methods: DecodeError, if the file is damaged or cut short; those of the operating system. */
export class StateFileReader {
  private readonly fileBytes: number;
  private readonly trees: Trees;
  /** Searches for neighbouring ranges share most of their pages. */
  private readonly cache = new SecondChanceCache<number, CacheEntry & { readonly page: TreePage }>(CACHED_PAGES);

  static open(path: string): StateFileReader {
    const descriptor = openSync(path, 'r');
    try {
      return new StateFileReader(descriptor);
    } catch (error) {
      closeSync(descriptor);
      throw explained(error);
    }
  }

  private constructor(private readonly descriptor: number) {
    this.fileBytes = fstatSync(descriptor).size;
    this.trees = loadTreesSync(descriptor);
    if (this.fileBytes % this.trees.pageBytes !== 0) throw cutShort(descriptor);
    // The size proves little, because LMDB does not write last pages that are free. But the list of free pages is
    // written last, so it shows most cuts at once.
    for (const { read } of this.entriesIn(new TreeWalk(this.trees.freeRoot))) read();
  }

  get(key: Uint8Array): Uint8Array | undefined {
    try {
      if (this.trees.root === undefined) return undefined;
      const leaf = leafOf(this.trees.root, key, (number) => this.page(number));
      const node = leaf.find(key);
      return node && this.valueAt(leaf, node);
    } catch (error) {
      throw explained(error);
    }
  }

  /** All entries in key order. It ends without an error only if they are as many as the file has recorded. */
  *entries(): Generator<StateEntry, void> {
    let count = 0;
    for (const { key, read } of this.entriesIn(new TreeWalk(this.trees.root))) {
      count++;
      yield { key, value: read() };
    }
    if (count !== this.trees.entries) throw new DecodeError(`it has ${count} records, expected ${this.trees.entries}`);
  }

  /**
   * The entries of a range. `checkNeighbour` gets the nearest one on each side of it, whose key damage may have moved
   * out of the range. The order of all keys around the range is checked, so that no other can hide.
   */
  *range([start, end]: Bounds, checkNeighbour: (entry: UnreadEntry) => void): Generator<UnreadEntry, void> {
    let before = this.endOfPreviousLeaf(start);
    let hasBegun = false;
    for (const entry of this.entriesIn(new TreeWalk(this.trees.root, [start, EVERYTHING[1]]), before?.key)) {
      hasBegun ||= !isBefore(entry.key, start);
      if (!hasBegun) before = entry;
      else if (isBefore(entry.key, end)) yield entry;
      else {
        checkNeighbour(entry);
        break;
      }
    }
    if (before !== undefined) checkNeighbour(before);
  }

  close(): void {
    closeSync(this.descriptor);
  }

  /** The last entry before the leaf in which `start` belongs. It shows if a damaged branch has misled the search. */
  private endOfPreviousLeaf(start: Buffer): UnreadEntry | undefined {
    const backwards = new TreeWalk(this.trees.root, [EVERYTHING[0], start], true);
    let leaves = 0;
    try {
      for (const number of backwards.pages()) {
        const page = this.page(number);
        backwards.enter(page);
        if (!page.isLeaf || ++leaves < 2) continue;
        const last = this.entryAt(page, page.count - 1);
        if (!isBefore(last.key, start)) throw outOfOrder();
        return last;
      }
    } catch (error) {
      throw explained(error);
    }
    return undefined;
  }

  /**
   * All entries of the leaves that the walk visits, which must come after `previous`. A key of a branch must be after
   * all keys to its left, and not after any to its right.
   */
  private *entriesIn(walk: TreeWalk, previous?: Uint8Array): Generator<UnreadEntry, void> {
    let branchKey: Uint8Array | undefined;
    let isFirstPath = true;
    try {
      for (const number of walk.pages()) {
        branchKey = isFirstPath ? undefined : (walk.branchKey ?? branchKey);
        const page = this.page(number);
        if (!page.hasAllNodes) throw new DecodeError('a page lacks some of its records');
        walk.enter(page);
        if (!page.isLeaf) continue;
        isFirstPath = false;
        if (branchKey && previous && (!isBefore(previous, branchKey) || isBefore(page.key(0), branchKey)))
          throw outOfOrder();
        for (let index = 0; index < page.count; index++) {
          const entry = this.entryAt(page, index);
          if (previous !== undefined && !isBefore(previous, entry.key)) throw outOfOrder();
          previous = entry.key;
          yield entry;
        }
      }
    } catch (error) {
      throw explained(error);
    }
  }

  private entryAt(leaf: TreePage, index: number): UnreadEntry {
    const node = leaf.node(index);
    return { key: node.key, read: () => this.valueAt(leaf, node) };
  }

  private page(number: number): TreePage {
    const cached = this.cache.get(number);
    if (cached !== undefined) {
      cached.wasUsed = true;
      return cached.page;
    }
    const page = loadPageSync(this.descriptor, this.trees, number);
    this.cache.add(number, { page, size: 1, wasUsed: false });
    return page;
  }

  private valueAt(leaf: TreePage, node: LeafNode): Uint8Array {
    if (node.page === undefined) return leaf.smallValue(node);
    return loadValueSync(this.descriptor, this.trees, node.page, node.valueBytes, this.fileBytes);
  }
}

const outOfOrder = (): DecodeError => new DecodeError('its keys are out of order');

/** A damaged offset leads beyond the buffer of its page. */
function explained(error: unknown): unknown {
  return error instanceof RangeError ? new DecodeError('a record lies outside its page') : error;
}
