import { DecodeError } from '../../../core/bytes.ts';
import { PAGE_HEADER_BYTES } from '../lmdb-file.ts';

export interface LeafNode {
  readonly key: Uint8Array;
  readonly valueBytes: number;
  /** The first page of a value that is too large for the leaf. */
  readonly page: number | undefined;
  /** The offset of any other value within the leaf. */
  readonly valueAt: number;
}

/**
 * A branch or a leaf. The layout is LMDB's own, so `package.json` names an exact version of `lmdb`.
 *
 * ```
 * page   = [18 bytes][u16 kind: 1 branch, 2 leaf][u16 bytes of the offsets][u16 lowest offset][u16 offset of each node]...
 * branch = [u48 child][u16 key bytes][key]
 * leaf   = [u32 value bytes][u16 flags: 1 large][u16 key bytes][key][the value, or the u64 page of a large one]
 * ```
 */
export class TreePage {
  readonly isLeaf: boolean;
  readonly count: number;

  /** Throws unless the bytes are a page of the tree. */
  constructor(private readonly bytes: Buffer) {
    const kind = bytes.readUInt16LE(18) & 0xf;
    if (kind !== 1 && kind !== 2) throw new DecodeError('a page is not part of the tree');
    this.isLeaf = kind === 2;
    this.count = bytes.readUInt16LE(20) >> 1;
  }

  /** False if the page has lost its latest node, by damage to their number. The nodes begin where the free space ends. */
  get hasAllNodes(): boolean {
    const nodesAt = PAGE_HEADER_BYTES + this.bytes.readUInt16LE(22);
    for (let index = this.count - 1; index >= 0; index--) if (this.offsetOf(index) === nodesAt) return true;
    return false;
  }

  key(index: number): Uint8Array {
    const at = this.offsetOf(index);
    return this.bytes.subarray(at + 8, at + 8 + this.bytes.readUInt16LE(at + 6));
  }

  /** In a branch. */
  child(index: number): number {
    return this.bytes.readUIntLE(this.offsetOf(index), 6);
  }

  /** In a leaf. */
  node(index: number): LeafNode {
    const { bytes } = this;
    const at = this.offsetOf(index);
    const valueAt = at + 8 + bytes.readUInt16LE(at + 6);
    const page = (bytes.readUInt16LE(at + 4) & 1) === 0 ? undefined : bytes.readUIntLE(valueAt, 6);
    return { key: bytes.subarray(at + 8, valueAt), valueBytes: bytes.readUInt32LE(at), page, valueAt };
  }

  /** In a leaf. Undefined if the key is missing. */
  find(key: Uint8Array): LeafNode | undefined {
    const node = this.node(this.indexOf(key));
    return Buffer.compare(node.key, key) === 0 ? node : undefined;
  }

  /** The value of a node that has no pages of its own. */
  smallValue({ valueAt, valueBytes }: LeafNode): Uint8Array {
    return this.bytes.subarray(valueAt, valueAt + valueBytes);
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
