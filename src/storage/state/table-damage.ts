import { bufferOf } from '../../core/bytes.ts';
import type { StateEntry } from '../devices.ts';

/**
 * The records for which the state table must be rebuilt before it is written again.
 *
 * LMDB trusts the lengths of a record's key and value. To remove or replace the record, it moves the rest of the page by
 * them. So a length that is too large destroys other records, or ends the process with a signal.
 */
export class TableDamage {
  needsRebuild = false;
  private readonly strays = new Set<string>();
  /** These are kept after a rebuild: their copies read the same, but have the space that their lengths claim. */
  private readonly overlong = new Set<string>();

  constructor(private readonly isIntact: (entry: StateEntry) => boolean) {}

  get hasStrays(): boolean {
    return this.strays.size > 0;
  }

  /** Reads skip a stray, as if the rebuild had dropped it already. */
  isStray(key: Uint8Array): boolean {
    return this.hasStrays && this.strays.has(textOf(key));
  }

  addStray(key: Uint8Array): void {
    this.strays.add(textOf(key));
    this.needsRebuild = true;
  }

  /** Most damage is within a value. Its page is intact then, and the record can be replaced without a rebuild. */
  onBadChecksum(entry: StateEntry): void {
    if (this.overlong.has(textOf(entry.key)) || !this.isOverlong(entry)) return;
    this.overlong.add(textOf(entry.key));
    this.needsRebuild = true;
  }

  onRebuilt(): void {
    this.strays.clear();
    this.needsRebuild = false;
  }

  /** Whether the checksum matches once a bit is cleared in one of the lengths. In a page, the value follows the key. */
  private isOverlong({ key, value }: StateEntry): boolean {
    const bytes = Buffer.concat([key, value]);
    const matches = (keyBytes: number, valueBytes: number): boolean =>
      this.isIntact({ key: bytes.subarray(0, keyBytes), value: bytes.subarray(keyBytes, keyBytes + valueBytes) });
    for (let bit = 1; bit < bytes.length; bit *= 2) {
      if (key.length & bit && matches(key.length - bit, value.length)) return true;
      if (value.length & bit && matches(key.length, value.length - bit)) return true;
    }
    return false;
  }
}

const textOf = (key: Uint8Array): string => bufferOf(key).toString('latin1');
