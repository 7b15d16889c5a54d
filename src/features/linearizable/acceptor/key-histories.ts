import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { receiptCountIn } from '../../../core/kinds/encoded-version.ts';
import { KeyHistory } from '../paxos/key-history.ts';

/** The maximum number of remembered writes, of all keys. Each takes about 200 bytes. */
const WRITES_MAX = 50_000;
const EVICTED_FRACTION = 1 / 16;
/** Up to this many writes, a key's versions carry all receipts themselves, even if this node misses some versions. */
const WRITES_MIN = 4;

interface CachedHistory {
  readonly history: KeyHistory;
  /** The size when it was last counted: a history shrinks when it is queried. */
  size: number;
  /** The number of accepted versions. Those before the last eviction count as one. */
  acceptCount: number;
}

/**
 * Caches the receipts of the latest writes to linearizable keys, to recognise retries. It is in memory only: after a
 * restart, versions have some receipts, and the other owners know more.
 */
export class KeyHistories {
  private readonly histories = new Map<ObjectKey, CachedHistory>();
  private writes = 0;

  constructor(private readonly writesMax = WRITES_MAX) {}

  onAccepted(key: ObjectKey, version: Sibling | undefined): void {
    if (version === undefined) return;
    if (this.histories.has(key) || receiptCountIn(version.version) > WRITES_MIN) this.historyOf(key, version, 1);
  }

  /** The history of this version, which this node has accepted, or is about to change. */
  historyOf(key: ObjectKey, version: Sibling | undefined, acceptCount = 0): KeyHistory {
    const known = this.histories.get(key);
    const history = (known?.history ?? new KeyHistory()).advanceTo(version);
    const size = history.size < WRITES_MIN ? 0 : history.size;
    this.writes += size - (known?.size ?? 0);
    if (size === 0) this.histories.delete(key);
    else if (known === undefined) this.histories.set(key, { history, size, acceptCount });
    else {
      known.size = size;
      known.acceptCount += acceptCount;
    }
    if (this.writes > this.writesMax) this.evict();
    return history;
  }

  /** Forgets all keys of a deleted bucket, which begin with this prefix. No write to a new one is a retry of theirs. */
  forgetAll(prefix: ObjectKey): void {
    for (const [key, { size }] of this.histories) {
      if (!key.startsWith(prefix)) continue;
      this.histories.delete(key);
      this.writes -= size;
    }
  }

  /** Second-chance eviction: cheaper per write than LRU. */
  private evict(): void {
    const evictCount = this.writesMax * EVICTED_FRACTION;
    for (const [key, cached] of this.histories) {
      if (this.writes <= this.writesMax - evictCount) return;
      this.histories.delete(key);
      this.writes -= cached.size;
      const wasUsed = cached.acceptCount > 1;
      // A key with this many writes will have more.
      if (!wasUsed && cached.size <= evictCount) continue;
      if (!wasUsed) cached.history.forgetOldest(cached.size / 2);
      cached.acceptCount = 1;
      cached.size = cached.history.size;
      this.writes += cached.size;
      this.histories.set(key, cached);
    }
  }
}
