import { ByteWriter } from '../../../core/bytes.ts';
import type { Container } from '../../../core/causality/container.ts';
import { writeDot } from '../../../core/causality/dot.ts';
import { type DotSet, EMPTY_DOTS, isSubset, union } from '../../../core/causality/dot-set.ts';
import { difference, type Sibling } from '../../../core/causality/sibling-list.ts';
import { compareKeys, type ObjectKey } from '../../../core/ids.ts';
import { permanent, permanentDifference } from '../../../core/reduction/reduction.ts';

/** Hashes the key, the sibling's dot and its version to an unsigned 32-bit number. */
export type SiblingHash = (key: ObjectKey, sibling: Sibling) => number;

/** A scan of the keys, which may change meanwhile. `hash` is that of the keys up to `lastKey`. */
interface HashScan {
  hash: number;
  lastKey: ObjectKey | undefined;
}

/**
 * An incremental hash of a partition's contents, in place of a Merkle tree: the XOR of the hashes of all
 * {@link permanent} siblings, updated with every change (rule compare-content). Contexts are omitted, like siblings
 * that a replica may drop by itself: they may differ between healthy replicas.
 *
 * Owners with equal clocks have equal siblings and so equal hashes, unless a key shows a write that neither clock has.
 * An example is a delete that arrived only as part of another write's context. So there is a hash only while the clock
 * has all dots that are ahead of it.
 *
 * A write costs 0.5 us for each sibling that it adds or removes, and the checksum of its bytes: 0.2 ms for 1 MiB.
 */
export class ContentHash {
  /** Undefined until all keys have been scanned once. */
  private hash: number | undefined;
  private scan: HashScan | undefined;
  /** Dots that the clock may lack although some key already shows their effect. */
  private ahead: DotSet = EMPTY_DOTS;

  constructor(private readonly hashOf: SiblingHash) {}

  /** Undefined until the partition has been scanned, and while it shows writes that its clock lacks. */
  at(causalClock: DotSet): number | undefined {
    if (!isSubset(this.ahead, causalClock)) return undefined;
    this.ahead = EMPTY_DOTS;
    return this.hash;
  }

  /** Siblings that stay must be the same objects in `before` and `after`. */
  changed(
    key: ObjectKey,
    before: Container,
    after: Container,
    changed = difference(before.siblings, after.siblings),
  ): void {
    if (after.context.length > 0) this.noteClock(after.context);
    const scan = this.scan !== undefined && hasScanned(this.scan, key) ? this.scan : undefined;
    if (this.hash === undefined && scan === undefined) return;
    let change = 0;
    const { removed, added } = permanentDifference(before.siblings, after.siblings, changed);
    for (const sibling of removed) change ^= this.hashOf(key, sibling);
    for (const sibling of added) change ^= this.hashOf(key, sibling);
    if (this.hash !== undefined) this.hash = (this.hash ^ change) >>> 0;
    if (scan !== undefined) scan.hash ^= change;
  }

  /** Keys of the partition are about to be merged with a clock that may be ahead of its own. */
  noteClock(causalClock: DotSet): void {
    this.ahead = union(this.ahead, causalClock);
  }

  /** {@link ContentHash.addScanned} must follow for all keys, in order. The old hash is maintained meanwhile. */
  beginScan(): void {
    this.scan = { hash: 0, lastKey: undefined };
  }

  /** Adds the next key, as it is stored at this moment. */
  addScanned(key: ObjectKey, stored: Container): void {
    if (stored.context.length > 0) this.noteClock(stored.context);
    if (this.scan === undefined) return;
    for (const sibling of permanent(stored.siblings)) this.scan.hash ^= this.hashOf(key, sibling);
    this.scan.lastKey = key;
  }

  /** Returns false if the scan found another hash than the maintained one: then the stored data is corrupt. */
  endScan(): boolean {
    const { hash, scan } = this;
    if (scan === undefined) return true;
    this.hash = scan.hash >>> 0;
    this.scan = undefined;
    return hash === undefined || hash === this.hash;
  }

  abortScan(): void {
    this.scan = undefined;
  }

  invalidate(): void {
    this.hash = undefined;
    this.scan = undefined;
  }
}

export function hasScanned({ lastKey }: { readonly lastKey: ObjectKey | undefined }, key: ObjectKey): boolean {
  return lastKey !== undefined && compareKeys(key, lastKey) <= 0;
}

/** Hashes the version's checksum instead of the version, so that only a few bytes are copied. */
export function siblingHash(checksum32: (bytes: Uint8Array) => number): SiblingHash {
  const out = new ByteWriter();
  return (key, { dot, version }) => {
    writeDot(out.reset().string(key), dot);
    return checksum32(out.u32(checksum32(version)).view()) >>> 0;
  };
}
