/**
 * Reads a state file that nobody writes, such as a backup, with ordinary reads and without LMDB.
 *
 * LMDB needs to write a lock file, and trusts the pages that it maps: a damaged or missing one ends the process with a
 * signal. So this follows the tree itself, and checks it on the way. The values have checksums of their own.
 */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { DecodeError } from '../../../core/bytes.ts';
import type { StateEntry } from '../../devices.ts';
import { isBefore } from '../state-format.ts';
import type { Trees } from './meta-pages.ts';
import { cutShort, loadPageSync, loadTreesSync, loadValueSync } from './page-loader.ts';
import type { LeafNode, TreePage } from './tree-page.ts';
import { leafOf, TreeWalk } from './tree-walk.ts';

/** A key of a branch has no value. It is after all keys to its left, and not after any to its right. */
interface TreeKey {
  readonly key: Uint8Array;
  readonly value?: Uint8Array;
}

/** Errors of all methods: DecodeError, if the file is damaged or cut short; those of the operating system. */
export class StateFileReader {
  private readonly fileBytes: number;
  private readonly trees: Trees;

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
    for (const _ of this.keysBelow(this.trees.freeRoot));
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
    let previous: TreeKey | undefined;
    try {
      for (const next of this.keysBelow(this.trees.root)) {
        if (previous !== undefined && !isInOrder(previous, next)) throw new DecodeError('its keys are out of order');
        previous = next;
        if (next.value === undefined) continue;
        count++;
        yield { key: next.key, value: next.value };
      }
    } catch (error) {
      throw explained(error);
    }
    if (count !== this.trees.entries) throw new DecodeError(`it has ${count} records, expected ${this.trees.entries}`);
  }

  close(): void {
    closeSync(this.descriptor);
  }

  private *keysBelow(root: number | undefined): Generator<TreeKey, void> {
    const walk = new TreeWalk(root);
    for (const number of walk.pages()) {
      const key = walk.branchKey;
      if (key !== undefined) yield { key };
      const page = this.page(number);
      for (const node of walk.enter(page)) yield { key: node.key, value: this.valueAt(page, node) };
    }
  }

  private page(number: number): TreePage {
    return loadPageSync(this.descriptor, this.trees, number);
  }

  private valueAt(leaf: TreePage, node: LeafNode): Uint8Array {
    if (node.page === undefined) return leaf.smallValue(node);
    return loadValueSync(this.descriptor, this.trees, node.page, node.valueBytes, this.fileBytes);
  }
}

function isInOrder(previous: TreeKey, next: TreeKey): boolean {
  return previous.value === undefined ? !isBefore(next.key, previous.key) : isBefore(previous.key, next.key);
}

/** A damaged offset leads beyond the buffer of its page. */
function explained(error: unknown): unknown {
  return error instanceof RangeError ? new DecodeError('a record lies outside its page') : error;
}
