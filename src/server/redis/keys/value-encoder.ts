import { type CurrentValue, DELETE, type Delete, type Paging, type Put } from '../../../core/key-change.ts';
import { type HeadTotals, isPaged, totalsOfHead } from '../../../core/pages/head.ts';
import type { Page } from '../../../core/pages/page.ts';
import { plainValue } from '../../../features/collections/types/json-form.ts';
import { isLarge, pagedValue } from '../../../features/collections/types/stored-value.ts';
import { type Collection, contentBytesOfValue, type Entry } from '../../../features/collections/types/value.ts';
import { hasExpiries, toStore } from './hash-expiry.ts';

export interface PutWithPages extends Put {
  readonly pages?: readonly Page[];
}

export interface TooLarge {
  readonly kind: 'too-large';
  readonly bytesMax: number;
}

const UNLIMITED_BYTES = Number.POSITIVE_INFINITY;

/**
 * Turns the next entry of a key into a change: chooses its stored form, and applies the size limits. A value above a
 * limit that was lowered later may keep its size, or shrink.
 */
export class ValueEncoder {
  /** The limit of a value in one piece, and of each member. */
  readonly bytesMax: number;
  private readonly head: HeadTotals | undefined;

  /** `entry`: the decoded `current`. `valueBytes`: undefined if no limit applies. */
  constructor(
    private readonly current: CurrentValue | undefined,
    private readonly entry: Entry | undefined,
    private readonly valueBytes: number | undefined,
    private readonly paging: Pick<Paging, 'newId' | 'bytesMax'> | undefined,
  ) {
    this.head = current !== undefined && isPaged(current) ? totalsOfHead(current.value) : undefined;
    const plainBytes = this.head === undefined ? (current?.value.length ?? 0) : 0;
    this.bytesMax = Math.max(valueBytes ?? UNLIMITED_BYTES, plainBytes);
  }

  /** Errors: MissingPages. */
  changeTo(after: Entry | undefined): PutWithPages | Delete | TooLarge {
    const { current, entry, bytesMax } = this;
    if (after === undefined) return DELETE;
    // Keeps the metadata that HTTP clients have set.
    if (current !== undefined && after.value === entry?.value && !hasExpiries(after.value))
      return { kind: 'put', value: current.value, contentType: current.contentType, meta: current.meta };
    const { value } = toStore(after);
    const paging = value.type !== 'string' && this.mayPage ? this.paging : undefined;
    if (value.type !== 'string' && paging !== undefined && this.needsPages(value))
      return this.paged(value, paging.newId);
    const { contentType, value: bytes } = plainValue(value);
    if (bytes.length <= bytesMax) return { kind: 'put', contentType, value: bytes, meta: [] };
    const hasRoom = this.head !== undefined || this.pagedBytesMax > bytesMax;
    return value.type !== 'string' && paging !== undefined && hasRoom
      ? this.paged(value, paging.newId)
      : { kind: 'too-large', bytesMax };
  }

  /** A paged value proves that all members can read one. */
  private get mayPage(): boolean {
    return this.head !== undefined || this.paging?.bytesMax !== undefined;
  }

  private get pagedBytesMax(): number {
    if (this.valueBytes === undefined) return UNLIMITED_BYTES;
    const had = this.head?.contentBytes ?? this.current?.value.length ?? 0;
    return Math.max(this.paging?.bytesMax ?? this.valueBytes, had);
  }

  /** A value in one piece stays so while it shrinks: pages need more space at first, and the disk may be full. */
  private needsPages(value: Collection): boolean {
    const { head, entry } = this;
    if (head !== undefined) return isLarge(value, true);
    if (!isLarge(value, false)) return false;
    return (
      entry === undefined ||
      entry.value.type !== value.type ||
      contentBytesOfValue(value) >= contentBytesOfValue(entry.value)
    );
  }

  private paged(value: Collection, newId: () => string): PutWithPages | TooLarge {
    const bytesMax = this.pagedBytesMax;
    if (contentBytesOfValue(value) > bytesMax) return { kind: 'too-large', bytesMax };
    return { kind: 'put', meta: [], ...pagedValue(value, this.head?.generation ?? newId(), newId) };
  }
}
