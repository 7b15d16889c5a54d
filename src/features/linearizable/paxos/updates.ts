import { type Dot, sameDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { UNLIMITED } from '../../../core/cluster/bucket-properties.ts';
import { invariant } from '../../../core/invariant.ts';
import type { CurrentValue, Paging, Put, Update, Updated } from '../../../core/key-change.ts';
import type { Page } from '../../../core/pages/page.ts';
import { decodeVersion, headOf } from '../../../core/versions/version.ts';
import { isLive, type LinearizableWrite, type PlainWrite } from './linearizable-write.ts';

/** The reply of an update, which holds if its receipt has this dot. */
export interface ProposedReply {
  readonly dot: Dot;
  readonly reply: Uint8Array;
  /** Of a patch: the version that it has made. Unlike a put's value or a sum, nothing else can tell that later. */
  readonly version?: Uint8Array | undefined;
}

/** Keeps the pages that updates make in memory, until a proposal needs them. Later updates can read them already. */
export interface PageDrafts extends Paging {
  add(pages: readonly Page[]): void;
  /** Forgets all pages that were added. */
  discard(): void;
  /** The unstored pages that these versions reach. Those that a later update has replaced are never stored. */
  unstoredOf(versions: readonly (Sibling | undefined)[]): readonly Page[];
}

/**
 * The read-modify-write updates of a round, and their results (rule atomic-updates).
 *
 * 1. An update is computed once for each version that it is applied to.
 * 2. If a later ballot finds the update applied, it gets its original reply, not one for the current version.
 *
 * The receipt of an increment keeps its sum for hedges and retries. The proposer of a patch keeps the version that it
 * has made, and a request whose hedge finds that version overwritten waits for this proposer.
 */
export class Updates {
  private readonly latest = new Map<Update, { readonly base: object | undefined; readonly updated: Updated }>();
  /** The change that has made each version of a proposal. It identifies the value if the proposal is built again. */
  private readonly changes = new WeakMap<Sibling, PlainWrite['change']>();
  private readonly applied: (ProposedReply & { readonly update: Update })[] = [];

  constructor(readonly drafts: PageDrafts | undefined) {}

  /** Computes all updates anew: the pages of an earlier ballot may be deleted at any time (rule sweep-older-pages). */
  onNewBallot(): void {
    this.latest.clear();
    this.drafts?.discard();
  }

  /** `write` is what `request` was turned into. */
  onWritten(written: Sibling, write: PlainWrite, { change: update }: LinearizableWrite): void {
    this.changes.set(written, write.change);
    if (update.kind !== 'update') return;
    const reply = this.latest.get(update)?.updated.reply;
    invariant(reply !== undefined, 'an update is computed before it is written');
    this.applied.push({ update, dot: written.dot, reply, version: update.patch && written.version });
  }

  /** Errors: MissingPages. */
  of(update: Update, current: Sibling | undefined, nowMs: number, ttlMs?: number): Updated {
    const live = isLive(current, nowMs) ? current : undefined;
    const change = live && this.changes.get(live);
    const base = change ?? live;
    const latest = this.latest.get(update);
    if (latest !== undefined && latest.base === base) return latest.updated;
    const value =
      change?.kind === 'put' && live ? currentValueOf(change, live) : live && decodeVersion(live.version, 0);
    const updated = update.apply(value, nowMs, ttlMs, this.drafts);
    if (updated.pages !== undefined) this.drafts?.add(updated.pages);
    this.latest.set(update, { base, updated });
    return updated;
  }

  /** Turns the update into a put or delete. Its receipt keeps the short reply. */
  toPlainWrite(write: LinearizableWrite, current: Sibling | undefined, nowMs: number): PlainWrite {
    const { change: update } = write;
    invariant(update.kind === 'update', 'all other writes are carried out as they are');
    const { change, lifeMs = write.ttlMs, shortReply, sum } = this.of(update, current, nowMs, write.ttlMs);
    invariant(change !== undefined, 'an update that changes nothing makes no version');
    return { ...write, change, ttlMs: lifeMs === UNLIMITED ? undefined : lifeMs, tag: shortReply, sum };
  }

  lastProposalOf(update: Update): ProposedReply | undefined {
    return this.applied.findLast((one) => one.update === update);
  }

  /** That of its last proposal, unless the receipt has all of it. */
  replyToKeep(update: Update): ProposedReply | undefined {
    return this.latest.get(update)?.updated.isReplyKept === true ? this.lastProposalOf(update) : undefined;
  }

  /** Undefined if another coordinator has applied it. The last match counts: a withdrawn proposal's dot is reused. */
  replyOf(update: Update, dot: Dot): ProposedReply | undefined {
    return this.applied.findLast((one) => one.update === update && sameDot(one.dot, dot));
  }
}

/** Shares the put's byte array, so that the next update can reuse what was decoded from it. */
const currentValueOf = ({ value, contentType, meta }: Put, { version }: Sibling): CurrentValue => ({
  value,
  contentType,
  meta,
  expiresMs: headOf(version).expiresMs,
});
