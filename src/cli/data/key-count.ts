/** Counts distinct keys by their hashes: 16 to 32 bytes per key. A `Set` takes 100, and holds only 16 million. */
export class KeyCount {
  size = 0;
  /** Open addressing with linear probing. At most half of the slots are occupied. */
  private slots = new BigUint64Array(1024);

  constructor(private readonly hash64: (text: string) => bigint) {}

  /** False if the key was added before. */
  add(key: string): boolean {
    if (!put(this.slots, this.hashOf(key))) return false;
    this.size++;
    if (2 * this.size <= this.slots.length) return true;
    const { slots } = this;
    this.slots = new BigUint64Array(2 * slots.length);
    for (const known of slots) if (known !== 0n) put(this.slots, known);
    return true;
  }

  has(key: string): boolean {
    return this.slots[slotOf(this.slots, this.hashOf(key))] !== 0n;
  }

  /** Never 0, which marks a free slot. */
  private hashOf(key: string): bigint {
    return this.hash64(key) || 1n;
  }
}

/** The slot that has the hash, or else the free one for it. */
function slotOf(slots: BigUint64Array, hash: bigint): number {
  let at = Number(hash % BigInt(slots.length));
  while (slots[at] !== 0n && slots[at] !== hash) at = (at + 1) % slots.length;
  return at;
}

function put(slots: BigUint64Array, hash: bigint): boolean {
  const at = slotOf(slots, hash);
  const isNew = slots[at] === 0n;
  slots[at] = hash;
  return isNew;
}
