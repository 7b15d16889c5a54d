import { invariant } from '../../../core/invariant.ts';
import { bisect } from '../../../core/lists.ts';
import { type ChunkId, isRetryable, type ReceiptChunk } from '../paxos/receipt-chunk.ts';

/** A segment with this many hashes takes no more. A lookup that matches one of them reads all of its chunks. */
const SEGMENT_HASHES = 1024;

/** Consecutive chunks of a key's list. */
export interface Segment {
  readonly latest: ChunkId;
  readonly chunkCount: number;
}

interface HashedSegment extends Segment {
  latest: ChunkId;
  chunkCount: number;
  /** Sorted once the segment is full. */
  hashes: number[] | Int32Array;
}

/**
 * Tells which archived chunks of one key may have a receipt, so that a new write reads none of them. It keeps only a
 * 32-bit hash of each `Idempotency-Key`, and covers the list from {@link ChunkIndex.head} without a gap.
 */
export class ChunkIndex {
  /** The latest first. */
  private readonly segments: HashedSegment[] = [];
  /** The first chunk of the list that is not indexed. */
  private unread: ChunkId | undefined;
  /** The number of hashes. */
  size = 0;

  constructor(
    public head: ChunkId,
    private readonly hashOf: (idempotencyKey: string) => number,
  ) {
    this.unread = head;
  }

  /** The chunk to append next. Undefined if the index has all receipts whose writes may be retried. */
  missing(nowMs: number): ChunkId | undefined {
    return this.unread !== undefined && isRetryable(this.unread, nowMs) ? this.unread : undefined;
  }

  /** Adds the chunk that is {@link ChunkIndex.missing}. */
  append(chunk: ReceiptChunk): void {
    if (!Array.isArray(this.segments.at(-1)?.hashes)) this.segments.push(emptySegment(chunk));
    this.add(this.segments.length - 1, chunk);
    this.unread = chunk.previous;
  }

  /** Adds the successor of the head. */
  prepend(chunk: ReceiptChunk): void {
    if (!Array.isArray(this.segments[0]?.hashes)) this.segments.unshift(emptySegment(chunk));
    this.add(0, chunk).latest = chunk.id;
    this.head = chunk.id;
  }

  dropExpired(nowMs: number): void {
    for (let last = this.segments.at(-1); last && !isRetryable(last.latest, nowMs); last = this.segments.at(-1)) {
      this.segments.pop();
      this.size -= last.hashes.length;
      this.unread = last.latest;
    }
  }

  /** The segments that may have a receipt with this key, the latest first. */
  candidates(idempotencyKey: string): readonly Segment[] {
    const hash = this.hashOf(idempotencyKey) | 0;
    return this.segments.filter(({ hashes }) => (Array.isArray(hashes) ? hashes.includes(hash) : has(hashes, hash)));
  }

  private add(position: number, { receipts }: ReceiptChunk): HashedSegment {
    const segment = this.segments[position];
    invariant(segment !== undefined && Array.isArray(segment.hashes), 'the segment has room');
    for (const { idempotencyKey } of receipts) segment.hashes.push(this.hashOf(idempotencyKey) | 0);
    if (segment.hashes.length >= SEGMENT_HASHES) segment.hashes = Int32Array.from(segment.hashes).sort();
    segment.chunkCount++;
    this.size += receipts.length;
    return segment;
  }
}

const emptySegment = ({ id }: ReceiptChunk): HashedSegment => ({ latest: id, chunkCount: 0, hashes: [] });

/** Binary search. */
function has(sorted: Int32Array, hash: number): boolean {
  return sorted[bisect(sorted.length, (at) => (sorted[at] ?? 0) < hash)] === hash;
}
