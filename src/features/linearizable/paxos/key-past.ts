import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import type { Receipt } from '../../../core/versions/receipt.ts';
import type { KeyHistory } from './key-history.ts';
import { hasClientKey, type LinearizableWrite, lastWrittenOf, receiptOf } from './linearizable-write.ts';
import { Origins } from './origins.ts';

/** `unknown`: this node lacks a part of the key's archive. */
export type ArchiveLookup = Receipt | 'absent' | 'unknown';

/** What a node remembers of a key, beyond its version. */
export interface PastSources {
  historyOf(current: Sibling | undefined): KeyHistory;
  lookUpArchived(current: Sibling | undefined, idempotencyKey: string): ArchiveLookup;
  /**
   * The floor of its acceptor. It has had each tombstone that was purged, since that requires all owners (rule
   * floor-before-forgetting).
   */
  floor(): Timestamp;
}

/** The version that a proposal was to replace. */
export interface ProposalBase {
  readonly current: Sibling | undefined;
}

/**
 * Tells whether a write is among those that led to a version (rule apply-write-once). It alone chooses between the three
 * stores of receipts, and loads each only on demand:
 *
 * - the version has the latest few (./linearizable-receipts.ts);
 * - the history has those of all versions that this node has seen lately, in memory (./key-history.ts);
 * - the archive has those with a client's `Idempotency-Key`, on disk (./receipt-chunk.ts).
 */
export class KeyPast {
  private lazyHistory: KeyHistory | undefined;
  private lazyOrigins: Origins | undefined;

  constructor(
    readonly current: Sibling | undefined,
    private readonly sources: PastSources,
  ) {}

  /**
   * The receipt of an earlier attempt. `unknown`: there is none, but a client may have had the write applied before.
   * `origin`, `sent`: as in its request. `base`: set if this round has proposed the write already.
   */
  findReceipt(
    write: LinearizableWrite,
    origin: Timestamp,
    sent: Timestamp,
    base: ProposalBase | undefined,
    nowMs: number,
  ): Receipt | 'unknown' | undefined {
    const { idempotencyKey } = write;
    // Most writes need no history: no client retries them, and the key was not written since their origin.
    if (!hasClientKey(write)) return this.isWrittenSince(origin) ? this.history.receiptOf(idempotencyKey) : undefined;
    // The history adds to the archive only if it must prove an age, or if another attempt may have been applied.
    const needsHistory = sent !== NO_TIMESTAMP || this.isWrittenSince(origin);
    const recent = needsHistory ? this.history.receiptOf(idempotencyKey) : receiptOf(this.current, write);
    const found = recent ?? this.sources.lookUpArchived(this.current, idempotencyKey);
    if (typeof found !== 'string') return found;
    // A transaction needs all its keys, so either store may vouch for it.
    if (write.step !== undefined && found === 'absent') return undefined;
    return this.knowsAllRetries(sent, base, nowMs, found === 'absent') ? undefined : 'unknown';
  }

  /** Whether an attempt with this origin may have been applied or cancelled, and then forgotten. */
  isBehindHorizon(origin: Timestamp, { horizon }: Origins): boolean {
    if (horizon > origin || this.sources.floor() > origin) return true;
    return this.isWrittenSince(origin) && this.history.horizon > origin;
  }

  get origins(): Origins {
    this.lazyOrigins ??= Origins.of(this.current, this.sources.floor());
    return this.lazyOrigins;
  }

  private get history(): KeyHistory {
    this.lazyHistory ??= this.sources.historyOf(this.current);
    return this.lazyHistory;
  }

  private isWrittenSince(origin: Timestamp): boolean {
    return lastWrittenOf(this.current) > origin;
  }

  /** Each retry by a client has an origin of its own, so only its age tells how far back the receipts must reach. */
  private knowsAllRetries(
    sent: Timestamp,
    base: ProposalBase | undefined,
    nowMs: number,
    isArchiveComplete: boolean,
  ): boolean {
    // The history up to that version was checked when the write was first proposed.
    if (base !== undefined) return this.history.isCompleteSince(base.current);
    return sent === NO_TIMESTAMP ? isArchiveComplete : this.history.isCompleteSinceTime(sent, nowMs);
  }
}
