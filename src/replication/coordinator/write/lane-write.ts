import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import type { HybridClock } from '../../replica/hybrid-clock.ts';
import type { KeySummaries } from '../../replica/messages/key-summaries.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import { isAheadOfRetries, withFields, withReceiptMissing, withSummary } from './read-before-write.ts';
import type { SummaryRead } from './summary-read.ts';
import type { PlacedWrite, WriteTask } from './write-messages.ts';

export interface TimestampSource {
  readonly hlc: Pick<HybridClock, 'next'>;
  readonly summaries: Pick<KeySummaries, 'timestampAfter'>;
}

/** One write of a lane: all that it does not share with the others. */
export class LaneWrite implements PlacedWrite {
  place = 0;
  /** The client's write, with the context and timestamp that it has been given since. */
  write: WriteToStore;
  /** For metrics only: the write wanted the summaries of a majority, and went on without. */
  hasMissedMajority = false;
  /** How many fallbacks have stood in for owners in the read. */
  readFallbacks = 0;
  /** How often it went to a further coordinator, because the others were slow. */
  hedges = 0;

  constructor(public task: WriteTask) {
    this.write = task.write;
  }

  amend(fields: Partial<WriteToStore>): void {
    this.write = withFields(this.write, fields);
  }

  /** Forgets what the write has read, so that it can read again with this quorum. */
  restartWith(r: QuorumLevel): void {
    this.task = { ...this.task, r };
    this.write = this.task.write;
  }

  /**
   * A tentative copy that was forwarded before the read may have been stored. All copies must have the same context and
   * timestamp (rule hedge-same-write), so the write then takes only the receipts. An operation is the exception: the
   * timestamp of each copy is that of its coordinator's read.
   */
  adopt(summary: KeySummary, majorityZone: string | undefined, mayBeStored: boolean): void {
    const { task } = this;
    const read = withSummary(task, summary, majorityZone);
    const write = mayBeStored ? withFields(this.write, { receipts: read.receipts }) : read;
    this.write = withReceiptMissing(task, write, summary, majorityZone);
  }

  /** A first attempt ranks by its arrival, so that it loses to a retry that has overtaken it, and to what has replaced that. */
  adoptMinority(
    summary: KeySummary,
    { wantsMinority, fallbackReplies }: Pick<SummaryRead, 'wantsMinority' | 'fallbackReplies'>,
    mayBeStored: boolean,
  ): void {
    const { policy, write, arrivedAt } = this.task;
    this.adopt(summary, undefined, mayBeStored);
    if (policy.isRanked && write.context === undefined && isAheadOfRetries(this.task, summary))
      this.amend({ rank: arrivedAt });
    this.readFallbacks = Math.max(this.readFallbacks, fallbackReplies);
    this.hasMissedMajority = !wantsMinority;
  }

  /**
   * Call it before the write is forwarded, so that the timestamp is the same in all copies, however late an owner stores
   * one. The late copy of a CRDT operation then does not undo a later change of the expiry.
   */
  fixTimestamp({ hlc, summaries }: TimestampSource): void {
    const { key, change, timestamp } = this.write;
    const { policy, arrivedAt, readAt = NO_TIMESTAMP } = this.task;
    if (timestamp !== undefined) return;
    if (policy.readsForReceipt) return this.amend({ timestamp: arrivedAt });
    if (!(policy.isRepeatable || policy.isRanked)) return;
    // Under LWW, `timestampAfter` may be far in the past. An owner rejects that in a put, but not in an operation.
    this.amend({ timestamp: change.kind === 'operate' ? hlc.next(readAt) : summaries.timestampAfter(key, readAt) });
  }
}
