/** Counts distinct keys by their hashes: 16 to 32 bytes per key. A `Set` takes 100, and holds only 16 million. */
export class KeyCount {
  size = 0;
  /** Open addressing with linear probing. At most half of the slots are occupied. */
  private slots = new BigUint64Array(1024);

  constructor(private readonly hash64: (text: string) => bigint) {}

  /** False if the key was added before. */
  add(key: string): boolean {
    const hash = this.hash64(key);
    // 0 marks a free slot.
    if (!put(this.slots, hash === 0n ? 1n : hash)) return false;
    this.size++;
    if (2 * this.size <= this.slots.length) return true;
    const { slots } = this;
    this.slots = new BigUint64Array(2 * slots.length);
    for (const known of slots) if (known !== 0n) put(this.slots, known);
    return true;
  }
}

function put(slots: BigUint64Array, hash: bigint): boolean {
  let at = Number(hash % BigInt(slots.length));
  while (slots[at] !== 0n && slots[at] !== hash) at = (at + 1) % slots.length;
  const isNew = slots[at] === 0n;
  slots[at] = hash;
  return isNew;
}
