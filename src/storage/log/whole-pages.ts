import { invariant } from '../../core/invariant.ts';

/** The usual size of a page of memory, and of a file system's block. */
export const PAGE_BYTES = 4096;

/**
 * Extends the writes to one segment to whole pages. To change a part of a page that is not in its cache, the system
 * first reads the page from the disk, and blocks the writing thread meanwhile.
 *
 * A write repeats the bytes that precede it in its first page, and fills its last page with zeros. The repeated bytes
 * are those on the disk, so a torn write cannot change a flushed group.
 */
export class WholePages {
  /** The page with the last byte that was written, valid up to that byte. */
  private readonly last = Buffer.alloc(PAGE_BYTES);
  private lastStart = 0;
  private lastEnd = 0;

  constructor(private readonly segmentBytes: number) {}

  /** Whether the bytes that precede `offset` in its page are in memory. */
  knowsBytesBefore(offset: number): boolean {
    const start = pageStart(offset);
    return start === offset || (start === this.lastStart && offset <= this.lastEnd);
  }

  /** The pieces to write from `pageStart(offset)` on. They are views, valid until {@link WholePages.onWritten}. */
  around(offset: number, bytes: Uint8Array): readonly Uint8Array[] {
    invariant(this.knowsBytesBefore(offset), 'a write continues the last page, or begins a page');
    const end = offset + bytes.length;
    const paddedEnd = Math.min(this.segmentBytes, pageStart(end + PAGE_BYTES - 1));
    const pieces = [bytes];
    if (offset % PAGE_BYTES > 0) pieces.unshift(this.last.subarray(0, offset % PAGE_BYTES));
    if (paddedEnd > end) pieces.push(ZEROS.subarray(0, paddedEnd - end));
    return pieces;
  }

  /** Call it only once the file has the bytes: a write that has failed is repeated, and needs its first page again. */
  onWritten(offset: number, bytes: Uint8Array): void {
    this.lastEnd = offset + bytes.length;
    this.lastStart = pageStart(this.lastEnd - 1);
    if (offset >= this.lastStart) this.last.set(bytes, offset - this.lastStart);
    else this.last.set(bytes.subarray(this.lastStart - offset));
  }
}

export function pageStart(offset: number): number {
  return offset - (offset % PAGE_BYTES);
}

/** What is left of the pieces after a write of `writtenBytes`. */
export function unwritten(pieces: readonly Uint8Array[], writtenBytes: number): readonly Uint8Array[] {
  const left: Uint8Array[] = [];
  let skipped = writtenBytes;
  for (const piece of pieces) {
    if (skipped < piece.length) left.push(piece.subarray(Math.max(0, skipped)));
    skipped -= piece.length;
  }
  return left;
}

const ZEROS = new Uint8Array(PAGE_BYTES);
