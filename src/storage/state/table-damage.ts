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
  private readonly misnamed = new Set<string>();

  constructor(private readonly isIntact: (entry: StateEntry) => boolean) {}

  get hasMisnamed(): boolean {
    return this.misnamed.size > 0;
  }

  /** Reads skip a misnamed record, as if the rebuild had dropped it already. */
  isMisnamed(key: Uint8Array): boolean {
    return this.hasMisnamed && this.misnamed.has(textOf(key));
  }

  addMisnamed(key: Uint8Array): void {
    this.misnamed.add(textOf(key));
    this.needsRebuild = true;
  }

  /** Most damage is within a value. Its page is intact then, and the record can be replaced without a rebuild. */
  onBadChecksum(entry: StateEntry): void {
    this.needsRebuild ||= this.corrected(entry) !== undefined;
  }

  onRebuilt(): void {
    this.misnamed.clear();
    this.needsRebuild = false;
  }

  /** The entry as it was written, if one of its lengths has gained a bit. In a page, the value follows the key. */
  corrected({ key, value }: StateEntry): StateEntry | undefined {
    const bytes = Buffer.concat([key, value]);
    const withLengths = (keyBytes: number, valueBytes: number): StateEntry => ({
      key: bytes.subarray(0, keyBytes),
      value: bytes.subarray(keyBytes, keyBytes + valueBytes),
    });
    const candidates: StateEntry[] = [];
    for (let bit = 1; bit < bytes.length; bit *= 2) {
      if (key.length & bit) candidates.push(withLengths(key.length - bit, value.length));
      if (value.length & bit) candidates.push(withLengths(key.length, value.length - bit));
    }
    return candidates.find(this.isIntact);
  }
}

const textOf = (key: Uint8Array): string => bufferOf(key).toString('latin1');
