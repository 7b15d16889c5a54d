import type { ObjectKey, Partition } from '../core/ids.ts';
import { tryStore } from '../platform/contracts/errors.ts';
import { type Clock, sleep } from '../platform/contracts/ports.ts';
import type { PageCache, ScanRange } from './devices.ts';

/** How often the page faults are counted, and for how long after the last one the table counts as cold. */
const SAMPLE_MS = 100;
const COLD_MS = 2000;
/** After this many prefetches without a fault, it is warm sooner. Otherwise a stray fault would cause thousands. */
const NEEDLESS_PREFETCHES_MAX = 256;
/** Counting takes a system call. It is done sooner only after a lookup that has taken this long. */
const SLOW_LOOKUP_MS = 0.1;
/** Each waiting request counts as its body and a constant, so backpressure begins at 2,048 or sooner. */
const WAITING_BYTES_MAX = 32 << 20;
const REQUEST_BYTES = 16 << 10;
/** A key is taken to be in memory for one to two generations after its last use. */
const GENERATION = { ms: 1000, keys: 8192 };
/** A scan without read-ahead waits for each page itself. Short steps let requests in between. */
const COLD_STEP_MS = 8;
/** While requests need the disk, a read-ahead is followed by a pause of this many times its duration. */
const YIELD = { factor: 3, msMax: 200 };

export interface StoredObjects {
  /** The keys of the state table that a read of the object would look up. */
  lookupsOf(partition: Partition, key: ObjectKey): readonly Uint8Array[];
  read(partition: Partition, key: ObjectKey): unknown;
}

class Prefetch {
  waitingBytes = 0;
  end = (): void => {};
  readonly ended = new Promise<void>((resolve) => {
    this.end = resolve;
  });

  constructor(
    readonly key: ObjectKey,
    readonly lookups: readonly Uint8Array[],
  ) {}
}

/**
 * Lets other threads wait for the disk. The state table is mapped into memory, so a read of a page that is not there
 * stops the event loop, with all other requests. A prefetch changes no result: it only touches those pages first.
 *
 * It does nothing while the process has no page faults.
 */
export class Prefetcher {
  private readonly pending = new Map<ObjectKey, Prefetch>();
  private readonly queue: Prefetch[] = [];
  private begun = 0;
  private begunAtFault = 0;
  private running = 0;
  private waitingBytes = 0;
  private faults: number;
  private sampledMs = Number.NEGATIVE_INFINITY;
  private coldUntilMs = Number.NEGATIVE_INFINITY;
  /** Hot keys must not queue behind cold ones. */
  private recent = new Set<ObjectKey>();
  private older = new Set<ObjectKey>();
  private generationEndMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: { readonly clock: Clock; readonly pageCache: PageCache }) {
    this.faults = deps.pageCache.faults();
  }

  get isCold(): boolean {
    return this.hasRecentFaults() || this.pending.size > 0;
  }

  private hasRecentFaults(): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs >= this.sampledMs + SAMPLE_MS) {
      const faults = this.deps.pageCache.faults();
      if (faults > this.faults) [this.coldUntilMs, this.begunAtFault] = [nowMs + COLD_MS, this.begun];
      else if (this.begun - this.pending.size - this.begunAtFault >= NEEDLESS_PREFETCHES_MAX) this.coldUntilMs = nowMs;
      this.faults = faults;
      this.sampledMs = nowMs;
    }
    return nowMs < this.coldUntilMs;
  }

  /** Runs a lookup in the main thread, and notices if it may have waited for the disk. */
  watch<T>(lookUp: () => T): T {
    const { clock } = this.deps;
    const begunMs = clock.monotonicMs();
    const found = lookUp();
    if (clock.monotonicMs() - begunMs >= SLOW_LOOKUP_MS) this.sampledMs = Number.NEGATIVE_INFINITY;
    return found;
  }

  /** Resolves when the range is in memory. Undefined if it probably is. */
  readAhead(bounds: ScanRange['bounds'], keys: number, valueBytes = 0): Promise<void> | undefined {
    const range = { bounds, keys, bytes: valueBytes, withValues: valueBytes > 0 };
    if (!this.isCold) return undefined;
    const { clock, pageCache } = this.deps;
    const [begunMs, begun] = [clock.monotonicMs(), this.begun];
    const pauseMs = (): number => Math.min(YIELD.msMax, YIELD.factor * (clock.monotonicMs() - begunMs));
    return pageCache.readAhead?.(range).then(() => (this.begun === begun ? undefined : sleep(clock, pauseMs())));
  }

  /** Begins a step of a scan. Returns a function that tells whether the step should yield to requests. */
  beginStep(): () => boolean {
    const { clock } = this.deps;
    const endMs = clock.monotonicMs() + COLD_STEP_MS;
    return () => clock.monotonicMs() >= endMs && this.isCold;
  }

  /** As `Store.prefetch`. */
  prefetch(objects: StoredObjects, partition: Partition, key: ObjectKey, bodyBytes = 0): Promise<void> | undefined {
    const prefetch = this.pending.get(key) ?? this.begin(objects, partition, key);
    if (prefetch === undefined) return undefined;
    prefetch.waitingBytes += REQUEST_BYTES + bodyBytes;
    this.waitingBytes += REQUEST_BYTES + bodyBytes;
    // Backpressure: while the event loop waits for the disk, it accepts no further requests.
    if (this.waitingBytes > WAITING_BYTES_MAX) tryStore(() => objects.read(partition, key));
    return prefetch.ended;
  }

  private begin(objects: StoredObjects, partition: Partition, key: ObjectKey): Prefetch | undefined {
    // Not `isCold`: under steady load, each pending prefetch would cause the next.
    if (!this.hasRecentFaults() || this.noteUse(key)) return undefined;
    const lookups = objects.lookupsOf(partition, key);
    if (lookups.length === 0) return undefined;
    const prefetch = new Prefetch(key, lookups);
    this.pending.set(key, prefetch);
    this.queue.push(prefetch);
    this.begun++;
    if (this.running < this.deps.pageCache.threads) void this.work();
    return prefetch;
  }

  /** Returns whether the key was used recently. */
  private noteUse(key: ObjectKey): boolean {
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs >= this.generationEndMs || this.recent.size >= GENERATION.keys) {
      this.older = nowMs < this.generationEndMs + GENERATION.ms ? this.recent : new Set();
      this.recent = new Set();
      this.generationEndMs = nowMs + GENERATION.ms;
    }
    const wasUsed = this.recent.has(key) || this.older.has(key);
    this.recent.add(key);
    return wasUsed;
  }

  private async work(): Promise<void> {
    const { pageCache } = this.deps;
    this.running++;
    while (this.queue.length > 0) {
      // A warm key costs 50 us alone, and 4 in a group. And a thread takes only one group in each event-loop tick.
      const group = this.queue.splice(0, Math.ceil(this.queue.length / pageCache.threads));
      await pageCache.touch(group.flatMap(({ lookups }) => lookups));
      for (const { key, waitingBytes, end } of group) {
        this.pending.delete(key);
        this.waitingBytes -= waitingBytes;
        end();
      }
    }
    this.running--;
  }
}
