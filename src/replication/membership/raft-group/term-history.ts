import type { EntryId } from '../../../core/raft/types.ts';
import type { Store } from '../../../platform/contracts/ports.ts';
import { pack } from '../../../platform/encoding/message-pack.ts';
import { recordIn } from './command-codec.ts';
import { TERMS } from './raft-storage.ts';

/** Two for each change of the leader. */
const ENTRIES_KEPT = 256;

/**
 * The committed entries on both sides of each change of the term, kept beyond the compaction of the log. Terms ascend
 * along a log, so these few entries tell the term of all others. Without them, a fork would go unnoticed once the
 * longer history has compacted the last entry of the shorter one (rule forks-are-noticed).
 */
export class TermHistory {
  private entries: readonly EntryId[];

  /** `last`: the snapshot from which the log is applied. */
  constructor(
    private readonly store: Pick<Store, 'meta' | 'applyMeta'>,
    private last: EntryId,
  ) {
    this.entries = recordIn(store, TERMS) ?? [];
  }

  /** An entry or a snapshot. No flush is needed: a compaction follows this record in the write-ahead log. */
  applied(entry: EntryId): void {
    const { last } = this;
    this.last = entry;
    if (entry.term === last.term || entry.index <= (this.entries.at(-1)?.index ?? 0)) return;
    const added = [last, entry].map(({ index, term }) => ({ index, term }));
    this.entries = [...this.entries, ...added].slice(-ENTRIES_KEPT);
    this.store.applyMeta([{ key: TERMS, value: pack(this.entries) }]);
  }

  /** Whether no log can have both this entry and those that were applied here. */
  excludes({ index, term }: EntryId): boolean {
    const isOutOfOrder = (own: EntryId): boolean =>
      (own.index <= index && own.term > term) || (own.index >= index && own.term < term);
    return isOutOfOrder(this.last) || this.entries.some(isOutOfOrder);
  }
}
