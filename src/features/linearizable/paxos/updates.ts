import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { invariant } from '../../../core/invariant.ts';
import type { CurrentValue, Paging, Put, Update, Updated } from '../../../core/key-change.ts';
import { decodeVersion, headOf } from '../../../core/kinds/version.ts';
import { isLive, type LinearizableWrite, type PlainWrite } from './linearizable-write.ts';
import { NewPages } from './new-pages.ts';

/** The reply of an update, which holds if its receipt has this dot. */
export interface ProposedReply {
  readonly dot: Dot;
  readonly reply: Uint8Array;
}

/**
 * The read-modify-write updates of a round, and their results (rule atomic-updates).
 *
 * 1. An update is computed once for each version that it is applied to.
 * 2. If a later ballot finds the update applied, it gets its original reply, not one for the current version.
 */
export class Updates {
  private readonly latest = new Map<Update, { readonly base: object | undefined; readonly updated: Updated }>();
  /** The change that has made each version of a proposal. It identifies the value if the proposal is built again. */
  private readonly changes = new WeakMap<Sibling, PlainWrite['change']>();
  private readonly applied: (ProposedReply & { readonly update: Update })[] = [];
  newPages: NewPages | undefined;

  constructor(private readonly paging?: Paging) {
    this.onNewBallot();
  }

  /** Pages belong to one ballot (rule sweep-older-pages), and so do the results that refer to them. */
  onNewBallot(): void {
    this.latest.clear();
    this.newPages = this.paging && new NewPages(this.paging.pages);
  }

  onWritten(version: Sibling, { change }: PlainWrite): void {
    this.changes.set(version, change);
  }

  /** Errors: MissingPages. */
  of(update: Update, current: Sibling | undefined, nowMs: number, ttlMs?: number): Updated {
    const { paging, newPages: pages } = this;
    const live = isLive(current, nowMs) ? current : undefined;
    const change = live && this.changes.get(live);
    const base = change ?? live;
    const latest = this.latest.get(update);
    if (latest !== undefined && latest.base === base) return latest.updated;
    const value =
      change?.kind === 'put' && live ? currentValueOf(change, live) : live && decodeVersion(live.version, 0);
    const updated = update.apply(
      value,
      nowMs,
      ttlMs,
      paging && pages && { pages, newId: paging.newId, bytesMax: paging.bytesMax },
    );
    if (updated.pages !== undefined) pages?.add(updated.pages);
    this.latest.set(update, { base, updated });
    return updated;
  }

  /** Turns the update into a put or delete with this dot. Its receipt keeps the short reply. */
  toPlainWrite(write: LinearizableWrite, current: Sibling | undefined, dot: Dot, nowMs: number): PlainWrite {
    const { change: update } = write;
    invariant(update.kind === 'update', 'all other writes are carried out as they are');
    const { change, lifeMs = write.ttlMs, shortReply, reply } = this.of(update, current, nowMs, write.ttlMs);
    invariant(change !== undefined, 'an update that changes nothing makes no version');
    this.applied.push({ update, dot, reply });
    return { ...write, change, ttlMs: lifeMs === UNLIMITED ? undefined : lifeMs, tag: shortReply };
  }

  lastProposalOf(update: Update): ProposedReply | undefined {
    return this.applied.findLast((one) => one.update === update);
  }

  /** Undefined if another coordinator has applied it. The last match counts: a withdrawn proposal's dot is reused. */
  replyOf(update: Update, dot: Dot): Uint8Array | undefined {
    return this.applied.findLast((one) => one.update === update && sameDot(one.dot, dot))?.reply;
  }
}

/** Has the very bytes of the put, so that what was decoded from them can be used again. */
const currentValueOf = ({ value, contentType, meta }: Put, { version }: Sibling): CurrentValue => ({
  value,
  contentType,
  meta,
  expiresMs: headOf(version).expiresMs,
});
