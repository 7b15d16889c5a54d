import type { ObjectKey } from '../../../core/ids.ts';

/**
 * The keys of a replica with siblings that lose, but cannot go yet: under LWW they wait for a proof, or they need a write
 * that this node may not make. The sets are usually empty, and are created only when they are needed.
 */
export class UndecidedKeys {
  private keys: Set<ObjectKey> | undefined;
  private owingWrite: Set<ObjectKey> | undefined;

  get size(): number {
    return this.keys?.size ?? 0;
  }

  /** The key that has waited longest since its last change comes first. */
  list(): Iterable<ObjectKey> {
    return this.keys ?? [];
  }

  has(key: ObjectKey): boolean {
    return this.keys?.has(key) === true;
  }

  /** Call it with each key that is stored or scanned. */
  update(key: ObjectKey, hasLosers: boolean): void {
    this.keys?.delete(key);
    if (hasLosers || this.owesWrite(key)) this.add(key);
  }

  /** Whether LWW has dropped a value of the key, and no write of this owner has made the others fetch the key since. */
  owesWrite(key: ObjectKey): boolean {
    return this.owingWrite?.has(key) === true;
  }

  markOwing(key: ObjectKey): void {
    this.owingWrite = (this.owingWrite ?? new Set<ObjectKey>()).add(key);
    this.add(key);
  }

  markWritten(key: ObjectKey): void {
    this.owingWrite?.delete(key);
  }

  private add(key: ObjectKey): void {
    this.keys = (this.keys ?? new Set<ObjectKey>()).add(key);
  }
}
