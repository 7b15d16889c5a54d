import { type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import type { Partition } from '../../../core/ids.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { ExpiryIndex } from './expiry-index.ts';
import type { RetainedData, RetainedKey } from './retained-data.ts';

export interface OutageEndDeps {
  readonly retained: Pick<RetainedData, 'keys' | 'keysAfter'>;
  readonly expiryIndex: Pick<ExpiryIndex, 'add'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly ownedPartitions: () => readonly Partition[];
  readonly isStable: (partition: Partition, timestamp: Timestamp) => boolean;
  readonly isAnyMemberDown: () => boolean;
}

const PROBE_MS = 5000;
/** In a healthy cluster, a timestamp of this age is stable. */
const STABLE_AGE_MS = 15_000;

/**
 * Makes the retained keys due again once an outage has ended. Their next retry may be hours away, and an operator
 * who has replaced a node to free space should not wait for that.
 */
export class OutageEnd {
  private probedMs = Number.NEGATIVE_INFINITY;
  private wasStable = false;
  /** The pass over the retained keys, if one is running. */
  private pass: { readonly last: RetainedKey | undefined } | undefined;

  constructor(private readonly deps: OutageEndDeps) {}

  /** Whether a member is down, and the retained keys will be made due when stability returns. */
  get isAwaited(): boolean {
    return !this.wasStable && this.deps.isAnyMemberDown();
  }

  /** Makes up to `limit` keys due at `dueMs`. Returns whether more are left. Errors: storage-failed. */
  poll(dueMs: number, limit: number): boolean {
    const { retained, expiryIndex } = this.deps;
    this.probe(dueMs);
    if (this.pass === undefined) return false;
    const { keys, resumeAfter } = retained.keysAfter(this.pass.last, limit);
    for (const { partition, key } of keys) expiryIndex.add(partition, key, Math.floor(dueMs));
    this.pass = resumeAfter && { last: resumeAfter };
    return this.pass !== undefined;
  }

  private probe(nowMs: number): void {
    const { retained, clock, ownedPartitions, isStable } = this.deps;
    if (retained.keys === 0) this.wasStable = false;
    if (retained.keys === 0 || clock.monotonicMs() - this.probedMs < PROBE_MS) return;
    this.probedMs = clock.monotonicMs();
    const isStableNow = ownedPartitions().every((one) => isStable(one, timestampAt(nowMs - STABLE_AGE_MS)));
    if (isStableNow !== this.wasStable) this.pass = isStableNow ? { last: undefined } : undefined;
    this.wasStable = isStableNow;
  }
}
