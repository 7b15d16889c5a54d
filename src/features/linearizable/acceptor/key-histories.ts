import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { type CacheEntry, SecondChanceCache } from '../../../core/second-chance-cache.ts';
import { receiptCountIn } from '../../../core/versions/encoded-version.ts';
import { KeyHistory } from '../paxos/key-history.ts';

/** The maximum number of remembered writes, of all keys. Each takes about 200 bytes. */
const WRITES_MAX = 50_000;
const EVICTED_FRACTION = 1 / 16;
/** Up to this many writes, a key's versions carry all receipts themselves, even if this node misses some versions. */
const WRITES_MIN = 4;

interface CachedHistory extends CacheEntry {
  readonly history: KeyHistory;
  /** The number of accepted versions. The first is not a use, or keys that are written once would displace others. */
  acceptCount: number;
}

/**
 * Caches the receipts of the latest writes to linearizable keys, to recognise hedges and recent retries. It is in
 * memory only. Those of clients' writes are also on disk: see `../archive/receipt-archive.ts`.
 */
export class KeyHistories {
  private readonly histories: SecondChanceCache<ObjectKey, CachedHistory>;

  constructor(writesMax = WRITES_MAX) {
    const evictedSize = writesMax * EVICTED_FRACTION;
    // A key with very many writes is likely to get more, so it loses only the older half of them.
    const shrink = (cached: CachedHistory): boolean => {
      if (cached.size <= evictedSize) return false;
      cached.history.forgetOldest(cached.size / 2);
      cached.size = cached.history.size;
      return true;
    };
    this.histories = new SecondChanceCache({ sizeMax: writesMax, evictedSize, shrink });
  }

  onAccepted(key: ObjectKey, version: Sibling | undefined): void {
    if (version === undefined) return;
    if (this.histories.get(key) !== undefined || receiptCountIn(version.version) > WRITES_MIN)
      this.historyOf(key, version, 1);
  }

  /** The history of this version, which this node has accepted, or is about to change. */
  historyOf(key: ObjectKey, version: Sibling | undefined, acceptCount = 0): KeyHistory {
    const known = this.histories.get(key);
    const history = (known?.history ?? new KeyHistory()).advanceTo(version);
    const { size } = history;
    if (size < WRITES_MIN) this.histories.delete(key);
    else if (known === undefined) this.histories.add(key, { history, size, acceptCount, wasUsed: false });
    else {
      known.wasUsed ||= acceptCount > 0 && known.acceptCount > 0;
      known.acceptCount += acceptCount;
      this.histories.resize(known, size);
    }
    return history;
  }

  /** Forgets all keys of a deleted bucket, which begin with this prefix. No write to a new one is a retry of theirs. */
  forgetAll(prefix: ObjectKey): void {
    this.histories.deleteIf((key) => key.startsWith(prefix));
  }
}
