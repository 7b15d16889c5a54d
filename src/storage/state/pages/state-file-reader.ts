/**
 * Reads a state file that nobody writes, such as a backup, with ordinary reads and without LMDB.
 *
 * LMDB needs to write a lock file, and trusts the pages that it maps: a damaged or missing one ends the process with a
 * signal. So this follows the tree itself, and checks it on the way. The values have checksums of their own.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { DecodeError } from '../../../core/bytes.ts';
import type { StateEntry } from '../../devices.ts';
import {
  latestTrees,
  META_BYTES,
  PAGE_HEADER_BYTES,
  pageBytesOf,
  TreePage,
  type Trees,
  valuePagesOf,
} from '../lmdb-file.ts';
import { isBefore } from '../state-format.ts';
import { DEPTH_MAX } from './read-ahead.ts';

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
    const first = this.bytesAt(0, META_BYTES);
    this.trees = latestTrees(first, this.bytesAt(pageBytesOf(first), META_BYTES));
    if (this.fileBytes % this.trees.pageBytes !== 0) throw this.cutShort();
    // The size proves little, because LMDB does not write last pages that are free. But the list of free pages is
    // written last, so it shows most cuts at once.
    for (const _ of this.keysBelow(this.trees.freeRoot));
  }

  get(key: Uint8Array): Uint8Array | undefined {
    try {
      for (let number = this.trees.root, depth = 0; number !== undefined; depth++) {
        const page = this.page(number, depth);
        const index = page.indexOf(key);
        const node = page.node(index);
        if (page.isLeaf) return Buffer.compare(node.key, key) === 0 ? this.valueAt(page, index) : undefined;
        number = node.page;
      }
      return undefined;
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

  private *keysBelow(number: number | undefined, depth = 0): Generator<TreeKey, void> {
    if (number === undefined) return;
    const page = this.page(number, depth);
    for (const [index, { key, page: child }] of page.nodes().entries()) {
      if (page.isLeaf) yield { key, value: this.valueAt(page, index) };
      else {
        if (index > 0) yield { key };
        yield* this.keysBelow(child, depth + 1);
      }
    }
  }

  private page(number: number, depth: number): TreePage {
    if (depth >= DEPTH_MAX) throw new DecodeError('its pages form a cycle');
    const { pageBytes } = this.trees;
    return new TreePage(this.bytesAt(number * pageBytes, pageBytes));
  }

  private valueAt(leaf: TreePage, index: number): Uint8Array {
    const { page, valueBytes } = leaf.node(index);
    if (page === undefined) return leaf.smallValue(index);
    const offset = page * this.trees.pageBytes;
    // Checked first, because a damaged length would allocate gigabytes.
    if (PAGE_HEADER_BYTES + valueBytes > valuePagesOf(this.bytesAt(offset, PAGE_HEADER_BYTES)) * this.trees.pageBytes)
      throw new DecodeError('a value is longer than its pages');
    return this.bytesAt(offset + PAGE_HEADER_BYTES, valueBytes);
  }

  private bytesAt(offset: number, length: number): Buffer {
    if (offset + length > this.fileBytes) throw this.cutShort();
    const bytes = Buffer.allocUnsafe(length);
    for (let done = 0; done < length; ) {
      const read = readSync(this.descriptor, bytes, done, length - done, offset + done);
      if (read === 0) throw this.cutShort();
      done += read;
    }
    return bytes;
  }

  private cutShort(): DecodeError {
    return new DecodeError(`its state file seems cut short: expected more than ${this.fileBytes} bytes`);
  }
}

function isInOrder(previous: TreeKey, next: TreeKey): boolean {
  return previous.value === undefined ? !isBefore(next.key, previous.key) : isBefore(previous.key, next.key);
}

/** A damaged offset leads beyond the buffer of its page. */
function explained(error: unknown): unknown {
  return error instanceof RangeError ? new DecodeError('a record lies outside its page') : error;
}
