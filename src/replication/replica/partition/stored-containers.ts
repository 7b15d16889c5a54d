import { ByteWriter, bufferOf, copyInto } from '../../../core/bytes.ts';
import {
  type Container,
  EMPTY_CONTAINER,
  encodeContainer,
  isEmptyContainer,
  writeHead,
  writeSibling,
} from '../../../core/causality/container.ts';
import { compareDots, type Dot } from '../../../core/causality/dot.ts';
import { LONG_LIST } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey, Partition } from '../../../core/ids.ts';
import { weightOfSiblings } from '../../../core/reduction/weight.ts';
import { SecondChanceCache } from '../../../core/second-chance-cache.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import { decodeStored } from './record-errors.ts';

/** In bytes. */
const CACHE = { sizeMax: 64 * 1024 ** 2, evictedSize: 0 };
/** The estimated memory of a sibling, with its indexes. */
const SIBLING_BYTES = 500;

/**
 * Reads and writes the containers of a store. A cache keeps those of large sets and maps in decoded form:
 * otherwise each operation would decode and encode all members.
 *
 * A container is cached with its bytes, and used only if these are what is stored: they are compared, unless the
 * store still has the revision that was written here. So it cannot be stale, whoever has changed the store.
 */
export class StoredContainers {
  private readonly cache = new SecondChanceCache<ObjectKey, EncodedContainer>(CACHE);
  private readonly out = new ByteWriter();

  constructor(private readonly store: Pick<Store, 'read' | 'revision' | 'apply'>) {}

  /** Errors: storage-failed. */
  read(partition: Partition, key: ObjectKey): Container {
    const known = this.cache.get(key);
    if (known?.written !== undefined && known.written.revision === this.store.revision(partition, key))
      return known.container;
    const stored = this.store.read(partition, key);
    if (stored === undefined) return EMPTY_CONTAINER;
    if (known?.matches(stored)) return known.container;
    const container = decodeStored(partition, stored);
    if (container.siblings.length >= LONG_LIST) this.addToCache(key, EncodedContainer.decoded(container, stored));
    return container;
  }

  /** Also adds `dots` to the clock. Siblings that stay must be the same objects in `before` and `after`. */
  replace(partition: Partition, key: ObjectKey, before: Container, after: Container, dots: readonly Dot[]): Sequence {
    const known = before.siblings.length < LONG_LIST ? undefined : this.cache.get(key);
    const weight = weightOfSiblings(key, after.siblings);
    if (known?.container !== before || after.siblings.length < LONG_LIST)
      return this.store.apply(
        partition,
        key,
        isEmptyContainer(after) ? undefined : encodeContainer(after),
        dots,
        weight,
      );
    const ends = known.write(this.out, after);
    const bytes = this.out.view();
    const revision = this.store.apply(partition, key, bytes, dots, weight);
    // This overwrites the bytes of `known`, which leaves the cache.
    const buffer = copyInto(known.written?.buffer, bytes);
    this.addToCache(key, new EncodedContainer(after, buffer.subarray(0, bytes.length), ends, { revision, buffer }));
    return revision;
  }

  private addToCache(key: ObjectKey, object: EncodedContainer): void {
    this.cache.delete(key);
    if (object.size <= CACHE.sizeMax) this.cache.add(key, object);
  }
}

/** A container with its encoded form, from which the next one is built: unchanged siblings are copied in one piece. */
class EncodedContainer {
  size: number;
  wasUsed = false;

  constructor(
    readonly container: Container,
    readonly bytes: Uint8Array,
    /** Where each sibling ends in the bytes. */
    private readonly ends: Uint32Array,
    /** Set unless it was decoded. Nothing else has a view into `buffer`, so the next container can reuse it. */
    readonly written?: { readonly revision: Sequence; readonly buffer: Buffer },
  ) {
    // The bytes may be a small part of the buffer that they keep in memory.
    this.size = container.siblings.length * SIBLING_BYTES + bytes.buffer.byteLength;
  }

  /** The container must have been decoded from these very bytes: its versions are views into them. */
  static decoded(container: Container, bytes: Uint8Array): EncodedContainer {
    const ends = new Uint32Array(container.siblings.length);
    for (const [i, { version }] of container.siblings.entries())
      ends[i] = version.byteOffset + version.length - bytes.byteOffset;
    return new EncodedContainer(container, bytes, ends);
  }

  /** Whether the container has this encoded form. Bytes in the same memory are equal: the store's never change. */
  matches(bytes: Uint8Array): boolean {
    const { buffer, byteOffset, length } = this.bytes;
    if (bytes.length !== length) return false;
    return (bytes.buffer === buffer && bytes.byteOffset === byteOffset) || bufferOf(bytes).equals(this.bytes);
  }

  /** Returns where each sibling ends. Siblings that stay must be the same objects in both containers. */
  write(out: ByteWriter, next: Container): Uint32Array {
    const [before, after] = [this.container.siblings, next.siblings];
    const ends = new Uint32Array(after.length);
    writeHead(out.reset(), next);
    let at = 0;
    let i = 0;
    for (let sibling = after[i]; sibling !== undefined; sibling = after[i]) {
      for (let one = before[at]; one !== undefined && one !== sibling; one = before[++at])
        if (compareDots(one.dot, sibling.dot) > 0) break;
      // The offset of the first sibling is not known.
      if (at === 0 || before[at] !== sibling) {
        writeSibling(out, sibling);
        ends[i++] = out.length;
        if (before[at] === sibling) at++;
        continue;
      }
      const from = this.ends[at - 1] ?? 0;
      const moved = out.length - from;
      for (; i < after.length && after[i] === before[at]; at++) ends[i++] = (this.ends[at] ?? 0) + moved;
      out.raw(this.bytes.subarray(from, this.ends[at - 1]));
    }
    return ends;
  }
}
