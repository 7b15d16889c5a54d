import type { Dot } from '../../../core/causality/dot.ts';
import { timestampAt, timestampMs } from '../../../core/causality/timestamp.ts';
import { visibleEntries } from '../../../core/crdt/crdt-kind.ts';
import { effectiveEntries } from '../../../core/crdt/deleted-expiry.ts';
import { duplicateIncrements } from '../../../core/crdt/duplicate-increments.ts';
import { decodeEntries, type ReceiptPage, receiptPagesIn } from '../../../core/crdt/entries.ts';
import { areWorthFolding, foldDuplicates } from '../../../core/crdt/fold-duplicates.ts';
import { decidingPages } from '../../../core/crdt/hidden-entries.ts';
import type { NodeId, ObjectKey, Partition } from '../../../core/ids.ts';
import type { IsStable } from '../../../core/versions/kind.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import type { Clock, Logger } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { PartitionReplica } from '../partition/partition-replica.ts';
import type { Replicas } from '../replicas.ts';

export interface ReceiptLimitsDeps {
  readonly self: NodeId;
  readonly replicas: Pick<Replicas, 'of'>;
  readonly nowMs: () => number;
  readonly currentView: () => MembershipView | undefined;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  /** The size at which a key rejects operations. */
  readonly objectBytes: number;
}

/** The share of `objectBytes` for a whole key whose receipts wait for a node. */
const OUTAGE_SHARE = 1 / 4;
/** Above this share, a key keeps only the receipts from the beginning of the outage. */
const NEARLY_FULL_SHARE = 3 / 4;
const WARNING_INTERVAL_MS = 60_000;

/**
 * Keeps expired receipts of operations from filling their key. They outlive their expiry in two cases:
 *
 * - They reveal a duplicate. Once there are many, the first owner folds the duplicates into the sums. A few stay as they
 *   are, because removals with very old contexts are possible only with them.
 * - A node has not been heard since, and may hold another attempt. An outage can last for days, so at some size either
 *   the key must reject operations, or receipts must go without proof. Those go that are least likely to be needed.
 */
export class ReceiptLimits {
  private warnedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: ReceiptLimitsDeps) {}

  /**
   * Call it after all that had expired by `nowMs` was dropped from the key, if possible. If expired receipts take
   * so much that the key must be checked again, returns the latest of their expiries. Errors: storage-failed.
   */
  enforce(partition: Partition, key: ObjectKey, nowMs: number, isStable: IsStable): number | undefined {
    const { replicas, objectBytes } = this.deps;
    const replica = replicas.of(partition);
    const pages = receiptPagesIn(statsOf(replica.container(key).siblings).bookkeeping);
    const expired = pages.filter((page) => expiryOf(page) <= nowMs).sort((a, b) => a.timestamp - b.timestamp);
    const isFinal = (page: ReceiptPage): boolean => expiryOf(page) <= nowMs && isStable(timestampAt(expiryOf(page)));
    const final = expired.filter(isFinal);
    const areMany = (some: readonly ReceiptPage[]): boolean => areWorthFolding(some, objectBytes);
    if (areMany(final)) this.fold(replica, key, nowMs, isFinal);
    const waiting = expired.filter((page) => !final.includes(page));
    this.evict(replica, key, waiting);
    return areMany(expired) ? Math.max(...expired.map(expiryOf)) : undefined;
  }

  private fold(
    replica: PartitionReplica,
    key: ObjectKey,
    nowMs: number,
    isFinal: (page: ReceiptPage) => boolean,
  ): void {
    const view = this.deps.currentView();
    if (view?.servingOwnersOf(replica.partition)[0]?.id !== this.deps.self) return;
    const stored = effectiveEntries(replica.container(key).siblings);
    const deciding = decidingPages(decodeEntries(stored));
    const mayGo = (page: ReceiptPage): boolean => isFinal(page) && !deciding.has(page.sibling);
    const fold = foldDuplicates(visibleEntries(stored, nowMs), mayGo, timestampAt(nowMs));
    if (fold !== undefined) replica.writeAsOwner(key, fold.covered, [fold.version]);
  }

  /**
   * A node that is down accepts no attempts, so duplicates are of about the time when it was last heard. Receipts of
   * that time stay: those around each owner's last sync, and the oldest, since a restart forgets those times.
   */
  private evict(replica: PartitionReplica, key: ObjectKey, waiting: readonly ReceiptPage[]): void {
    const { siblings } = replica.container(key);
    const [oldest] = waiting;
    let excessBytes = statsOf(siblings).bytes - OUTAGE_SHARE * this.deps.objectBytes;
    if (oldest === undefined || excessBytes <= 0) return;
    const isNearlyFull = statsOf(siblings).bytes > NEARLY_FULL_SHARE * this.deps.objectBytes;
    const lossesMs = [expiryOf(oldest), ...(isNearlyFull ? [] : this.lastSyncsMs(replica))];
    const decoded = decodeEntries(siblings);
    const duplicates = new Set(duplicateIncrements(decoded).map(({ receipt }) => receipt.fingerprint));
    const deciding = decidingPages(decoded);
    const isNeeded = ({ sibling, list }: ReceiptPage): boolean => deciding.has(sibling) || list.hasAny(duplicates);
    const evicted: Dot[] = [];
    for (const page of waiting) {
      if (excessBytes <= 0 || isNeeded(page) || lossesMs.some((ms) => isAround(page, ms))) continue;
      evicted.push(page.sibling.dot);
      excessBytes -= page.sibling.version.length;
    }
    if (evicted.length > 0 && replica.writeAsOwner(key, evicted, [])) this.warn(key);
  }

  /** In ms since 1970. */
  private lastSyncsMs({ sync }: PartitionReplica): readonly number[] {
    const offsetMs = this.deps.nowMs() - this.deps.clock.monotonicMs();
    return [...sync.peers.values()].flatMap(({ completedSync: last }) => (last ? last.startedMs + offsetMs : []));
  }

  private warn(key: ObjectKey): void {
    const { clock, logger } = this.deps;
    if (clock.monotonicMs() - this.warnedMs < WARNING_INTERVAL_MS) return;
    this.warnedMs = clock.monotonicMs();
    logger.warn(
      { key },
      'a key has no room for the receipts of this outage: an operation that a cut-off node accepts could count twice',
    );
  }
}

const expiryOf = ({ expiresMs }: ReceiptPage): number => expiresMs ?? Number.POSITIVE_INFINITY;

/** Whether the page was written within one lifetime of a receipt before or after that time. */
function isAround(page: ReceiptPage, ms: number): boolean {
  const writtenMs = timestampMs(page.timestamp);
  return Math.abs(writtenMs - ms) <= expiryOf(page) - writtenMs;
}
