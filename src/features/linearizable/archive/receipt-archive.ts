import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import type { ArchiveLookup } from '../paxos/key-past.ts';
import { type ChunkId, chunkIn, isRetryable, isSameChunk, type ReceiptChunk } from '../paxos/receipt-chunk.ts';
import { ChunkIndex, type Segment } from './chunk-index.ts';
import type { ChunkStore } from './chunk-store.ts';

/** The maximum number of hashes in the indexes of all keys. Each takes 4 to 8 bytes. */
const HASHES_MAX = 4_000_000;
/** The memory of an empty index, in hashes. */
const INDEX_OVERHEAD = 64;
/** The most chunks that one step reads for an index. */
const CHUNKS_PER_STEP = 512;

export interface ReceiptArchiveDeps {
  readonly chunks: Pick<ChunkStore, 'get' | 'put'>;
  readonly peerClocks: { nowMs(): number };
  readonly checksum32: (bytes: Uint8Array) => number;
  /** The key's index lacks chunks: they must be read or fetched in the background. */
  readonly onIncomplete: (key: ObjectKey) => void;
}

interface CachedIndex extends CacheEntry {
  readonly index: ChunkIndex;
}

/**
 * The receipts that have left the versions of linearizable keys: see `../paxos/receipt-chunk.ts`. They are on disk, and
 * only their indexes are cached. So a restart or an eviction costs time, but loses no receipt.
 */
export class ReceiptArchive {
  private readonly indexes: SecondChanceCache<ObjectKey, CachedIndex>;

  constructor(
    private readonly deps: ReceiptArchiveDeps,
    hashesMax = HASHES_MAX,
  ) {
    this.indexes = new SecondChanceCache({ sizeMax: hashesMax, evictedSize: hashesMax / 16 });
  }

  /** Call it for each version that this node stores, whether from a proposer or a repair. */
  onStored(key: ObjectKey, version: Sibling | undefined, replaced: Sibling | undefined): void {
    const { chunks, peerClocks } = this.deps;
    const chunk = chunkIn(version);
    if (chunk === undefined) return;
    if (chunk.isFull && isRetryable(chunk.id, peerClocks.nowMs())) chunks.put(key, chunk);
    // Finds gaps now, while the nodes that have the chunks are still there.
    if (!isSameChunk(chunk.previous, chunkIn(replaced)?.previous)) this.indexBefore(key, chunk);
  }

  /** Searches the version's chunk and its predecessors. */
  lookUp(key: ObjectKey, version: Sibling | undefined, idempotencyKey: string): ArchiveLookup {
    const chunk = chunkIn(version);
    if (chunk === undefined) return 'absent';
    const receipt = receiptIn(chunk, idempotencyKey);
    if (receipt !== undefined) return receipt.decode();
    const index = this.indexBefore(key, chunk);
    if (index === undefined) return 'absent';
    for (const segment of index.candidates(idempotencyKey)) {
      const found = this.search(key, segment, idempotencyKey);
      if (found !== 'absent') return found;
    }
    return index.missing(this.deps.peerClocks.nowMs()) === undefined ? 'absent' : 'unknown';
  }

  /** The chunk that the key's index needs next, if any. */
  missingChunk(key: ObjectKey): ChunkId | undefined {
    return this.indexes.get(key)?.index.missing(this.deps.peerClocks.nowMs());
  }

  /** Adds stored chunks to the end of the key's index, for one step. False if there was none to add. */
  extendIndex(key: ObjectKey): boolean {
    const cached = this.indexes.get(key);
    if (cached === undefined) return false;
    const { index } = cached;
    const { size } = index;
    const nowMs = this.deps.peerClocks.nowMs();
    for (let left = CHUNKS_PER_STEP; left > 0; left--) {
      const id = index.missing(nowMs);
      const chunk = id && this.deps.chunks.get(key, id);
      if (chunk === undefined) break;
      index.append(chunk);
    }
    this.indexes.resize(cached, INDEX_OVERHEAD + index.size);
    return index.size > size;
  }

  /** The index of the chunk's predecessors, as far as one step can build it. Undefined if they have all expired. */
  private indexBefore(key: ObjectKey, { previous }: ReceiptChunk): ChunkIndex | undefined {
    const nowMs = this.deps.peerClocks.nowMs();
    if (previous === undefined || !isRetryable(previous, nowMs)) return undefined;
    const cached = this.indexes.get(key);
    if (cached !== undefined) cached.wasUsed = true;
    const index =
      cached !== undefined && this.tryAdvance(key, cached, previous) ? cached.index : this.reset(key, previous);
    if (index.missing(nowMs) !== undefined) this.extendIndex(key);
    if (index.missing(nowMs) !== undefined) this.deps.onIncomplete(key);
    return index;
  }

  /** Makes `head` the head of the index, if it is that already, or its successor. */
  private tryAdvance(key: ObjectKey, cached: CachedIndex, head: ChunkId): boolean {
    const { index } = cached;
    if (isSameChunk(index.head, head)) return true;
    const chunk = this.deps.chunks.get(key, head);
    if (chunk === undefined || !isSameChunk(index.head, chunk.previous)) return false;
    index.prepend(chunk);
    index.dropExpired(this.deps.peerClocks.nowMs());
    this.indexes.resize(cached, INDEX_OVERHEAD + index.size);
    return true;
  }

  private reset(key: ObjectKey, head: ChunkId): ChunkIndex {
    const index = new ChunkIndex(head, this.hashOf);
    this.indexes.delete(key);
    this.indexes.add(key, { index, size: INDEX_OVERHEAD, wasUsed: true });
    return index;
  }

  private readonly hashOf = (idempotencyKey: string): number => this.deps.checksum32(Buffer.from(idempotencyKey));

  private search(key: ObjectKey, { latest, chunkCount }: Segment, idempotencyKey: string): ArchiveLookup {
    const { chunks, peerClocks } = this.deps;
    const nowMs = peerClocks.nowMs();
    let id: ChunkId | undefined = latest;
    for (let left = chunkCount; left > 0 && id !== undefined && isRetryable(id, nowMs); left--) {
      const chunk = chunks.get(key, id);
      if (chunk === undefined) {
        // It was damaged after it was indexed. A new index finds the gap.
        this.indexes.delete(key);
        return 'unknown';
      }
      const receipt = receiptIn(chunk, idempotencyKey);
      if (receipt !== undefined) return receipt.decode();
      id = chunk.previous;
    }
    return 'absent';
  }
}

const receiptIn = ({ receipts }: ReceiptChunk, idempotencyKey: string): EncodedReceipt | undefined =>
  receipts.find((receipt) => receipt.hasName(idempotencyKey));
