import { formatDot } from '../../../core/causality/dot.ts';
import { type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { RECEIPTS_MS } from '../../../core/idempotency/receipt-quotas.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import type { Clock, Logger, Store } from '../../../platform/contracts/ports.ts';
import { BackgroundJob, busy, idle, type Progress } from '../../../platform/scheduling/background-job.ts';
import { rethrowIfBug } from '../../../replication/replica/partition/record-errors.ts';
import { type ChunkId, ReceiptChunk } from '../paxos/receipt-chunk.ts';

/** `receipts/TIMESTAMP/DOT/OBJECT-KEY`. In the order of time, so that records are added at one end and go at the other. */
const PREFIX = 'receipts/';
/** Of the largest timestamp, in base 36. */
const TIMESTAMP_DIGITS = 11;

const SWEEP_MS = 10_000;
const SWEPT_AT_ONCE = 500;
const SWEEP_PAUSE_MS = 10;
/** Chunks stay this long after their expiry, for nodes whose clocks are behind. */
const GRACE_MS = 30_000;

export interface ChunkStoreDeps {
  readonly clock: Clock;
  readonly peerClocks: { nowMs(): number };
  readonly store: Pick<Store, 'meta' | 'metaAfter' | 'applyMeta' | 'hasSpaceFor' | 'hasBacklog'>;
  readonly logger: Logger;
}

/** The full chunks of receipts on this node's disk, until they expire. They stay if their key moves to other owners. */
export class ChunkStore {
  private readonly sweeper: BackgroundJob;
  /** The record after which the sweep continues. */
  private sweptThrough = PREFIX;

  constructor(private readonly deps: ChunkStoreDeps) {
    this.sweeper = new BackgroundJob(deps.clock, () => this.sweep(), { writesTo: deps.store });
  }

  start(): void {
    this.sweeper.wake(SWEEP_MS);
  }

  stop(): void {
    this.sweeper.stop();
  }

  /** A damaged chunk counts as missing, so it is fetched again. */
  get(key: ObjectKey, id: ChunkId): ReceiptChunk | undefined {
    try {
      const bytes = this.deps.store.meta(recordOf(key, id));
      return bytes && new ReceiptChunk(bytes);
    } catch (error) {
      rethrowIfBug(error);
      this.deps.logger.warn({ reason: error.message }, 'archived receipts cannot be read');
      return undefined;
    }
  }

  /** False if the disk has no space for it. */
  put(key: ObjectKey, { id, bytes }: ReceiptChunk): boolean {
    const { store } = this.deps;
    if (!store.hasSpaceFor(bytes.length, 'replacing')) return false;
    // A copy, since a view would keep its whole version or message in memory.
    store.applyMeta([{ key: recordOf(key, id), value: new Uint8Array(bytes) }]);
    return true;
  }

  private sweep(): Progress {
    const { store, peerClocks, logger } = this.deps;
    const end = timePrefix(timestampAt(Math.max(0, peerClocks.nowMs() - RECEIPTS_MS - GRACE_MS)));
    try {
      const { keys, resumeAfter } = store.metaAfter(PREFIX, this.sweptThrough, SWEPT_AT_ONCE);
      const expired = keys.filter((record) => record < end);
      if (expired.length > 0) store.applyMeta(expired.map((key) => ({ key, value: undefined })));
      const hasMore = resumeAfter !== undefined && resumeAfter < end;
      this.sweptThrough = hasMore ? resumeAfter : PREFIX;
      if (hasMore) return busy(SWEEP_PAUSE_MS);
    } catch (error) {
      rethrowIfBug(error);
      logger.warn({ reason: error.message }, 'expired receipts cannot be deleted');
    }
    return idle(SWEEP_MS);
  }
}

const timePrefix = (timestamp: Timestamp): string => PREFIX + timestamp.toString(36).padStart(TIMESTAMP_DIGITS, '0');

const recordOf = (key: ObjectKey, { timestamp, dot }: ChunkId): string =>
  `${timePrefix(timestamp)}/${formatDot(dot)}/${key}`;
