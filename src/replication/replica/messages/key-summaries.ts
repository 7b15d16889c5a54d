import { type ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER, fill } from '../../../core/causality/container.ts';
import type { DotSet } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { type KeySummary, writeSummary } from '../../../core/contexts/key-summary.ts';
import { contextWithout, coverable, decodeEntries } from '../../../core/crdt/entries.ts';
import { NO_STATES } from '../../../core/crdt/sum-states.ts';
import { reachBackTo, receiptsOf } from '../../../core/idempotency/receipts.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { highestWinnerIn } from '../../../core/races/winners.ts';
import { lastTimestamp } from '../../../core/reduction/reduction.ts';
import { hasCrdtEntries } from '../../../core/versions/encoded-version.ts';
import { LWW_FOREVER } from '../../../core/versions/kind.ts';
import type { EncodedReceipt } from '../../../core/versions/receipt.ts';
import { crdtEntriesIn, statsOf, valuesIn } from '../../../core/versions/sibling-stats.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import type { KeyRequestService } from '../../../platform/rpc/key-requests.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import type { PeerClocks } from '../../membership/failure-detection/peer-clocks.ts';
import { SKEW_MS_MAX } from '../../membership/failure-detection/peer-clocks.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import type { HintStore } from '../hints/hint-store.ts';
import type { HybridClock } from '../hybrid-clock.ts';
import type { Admit } from '../preconditions.ts';
import type { Replicas } from '../replicas.ts';
import type { NewVersions } from '../writes/new-versions.ts';
import { type KeyAddress, readAddress, writeAddress } from './key-address.ts';
import { whenReadable } from './read.ts';

/** The read before a write: asks for all that a node knows of a key, except its values. */
export const READ_SUMMARY = defineMethod('summary', 36, { batchId: 37, returnsColdKeys: true, latencyOf: 'reads' });

/** The index of a purpose is its number in a request. Only the removal of a whole field can affect a counter. */
const PURPOSES = ['put', 'delete', 'operate', 'remove field'] as const;

export interface SummaryRequest extends KeyAddress {
  readonly purpose: (typeof PURPOSES)[number];
  /** The write's `Idempotency-Key`. The summary says whether it has a receipt. */
  readonly name: string | undefined;
  /** For the retry of a put or delete: when its first attempt was sent. */
  readonly firstSentMs?: number | undefined;
  /** Asks a fallback for what its hints hold. */
  readonly ofHints: boolean;
}

export interface KeySummariesDeps {
  readonly replicas: Pick<Replicas, 'of' | 'notedAttempt' | 'hasNotedAll'>;
  readonly hints: Pick<HintStore, 'mergedHint'>;
  readonly versions: Pick<NewVersions, 'receiptOf'>;
  readonly admit: Admit;
  readonly servingState: Pick<ServingState, 'isCatchingUp' | 'mayRead'>;
  readonly hlc: Pick<HybridClock, 'next'>;
  readonly peerClocks: Pick<PeerClocks, 'isAhead' | 'nowMs'>;
  readonly lwwUntilOf: (key: ObjectKey) => Timestamp;
}

/**
 * Serves the read before a write (rule read-before-write). Unlike other reads, it waits for no flush: if a crash loses
 * a write that the summary has covered, its dot is never used again, so covering it removes nothing.
 */
export class KeySummaries {
  constructor(private readonly deps: KeySummariesDeps) {}

  /**
   * Errors: conflict, not-ready; storage-failed, since an unreadable record or hint is not an empty one (rule
   * loss-is-noticed).
   */
  of(request: SummaryRequest): KeySummary {
    const { replicas, hints, admit, servingState } = this.deps;
    const { partition, key, ofHints } = request;
    admit(ofHints ? 'readHint' : 'read', request);
    if (ofHints) return this.summarize(request, hints.mergedHint(key)?.container ?? EMPTY_CONTAINER, false);
    const replica = replicas.of(partition);
    // Until the data folder has been examined after a start, it may be an older copy that lacks writes.
    const isPartial = servingState.isCatchingUp(partition) || !servingState.mayRead;
    return this.summarize(request, fill(replica.container(key), replica.causalClock), isPartial);
  }

  /**
   * A timestamp for a write to the key. Under LWW, a node whose clock is ahead proposes the lowest possible one, so
   * that the other summaries decide. Its own time would let the write win over later ones.
   */
  timestampAfter(key: ObjectKey, latest: Timestamp): Timestamp {
    const { hlc, peerClocks, lwwUntilOf } = this.deps;
    return peerClocks.isAhead && lwwUntilOf(key) === LWW_FOREVER ? ((latest + 1) as Timestamp) : hlc.next(latest);
  }

  private summarize(request: SummaryRequest, filled: Container, isPartial: boolean): KeySummary {
    const { key, purpose, name } = request;
    const { siblings } = filled;
    const values = valuesIn(siblings);
    const needsSums = values !== siblings && (purpose === 'delete' || purpose === 'remove field');
    // Visiting every entry of a large set would cost more than the operation.
    const ofEntries = values === siblings ? NO_TIMESTAMP : statsOf(siblings).crdtTimestamp;
    // A tombstone that only keeps a winner's place may have an earlier timestamp.
    const latest = Math.max(lastTimestamp(values), ofEntries, highestWinnerIn(values)?.rank ?? 0) as Timestamp;
    const receipts = receiptsOf(values);
    const hasReceipt = this.deps.versions.receiptOf(name, isOperation(purpose), siblings) !== undefined;
    const attempt = hasReceipt ? 'applied' : this.forgottenAttempt(request, receipts);
    return {
      context: replaceableBy(purpose, filled),
      timestamp: isOperation(purpose) ? this.deps.hlc.next(latest) : this.timestampAfter(key, latest),
      latest,
      receipts,
      sums: needsSums ? decodeEntries(siblings).entries.flatMap(({ state = [] }) => state) : NO_STATES,
      hasWrite: attempt === 'applied',
      mayHaveForgotten: attempt === 'unknown',
      isPartial,
    };
  }

  /** Whether this owner has applied an attempt of which the key has no receipt (rule retries-are-recognised). */
  private forgottenAttempt(
    request: SummaryRequest,
    receipts: readonly EncodedReceipt[],
  ): 'applied' | 'none' | 'unknown' {
    const { replicas, peerClocks } = this.deps;
    const { partition, name, firstSentMs, ofHints } = request;
    if (name === undefined || firstSentMs === undefined || ofHints) return 'none';
    if (replicas.notedAttempt(request, name) !== undefined) return 'applied';
    const [nowMs, sinceMs] = [peerClocks.nowMs(), firstSentMs - 2 * SKEW_MS_MAX];
    return reachBackTo(receipts, sinceMs, nowMs) || replicas.hasNotedAll(partition, nowMs - sinceMs)
      ? 'none'
      : 'unknown';
  }
}

const isOperation = (purpose: SummaryRequest['purpose']): boolean => purpose !== 'put' && purpose !== 'delete';

/** A put never replaces a CRDT, and a delete leaves its receipts and removals. */
function replaceableBy(purpose: SummaryRequest['purpose'], { siblings, context }: Container): DotSet {
  if (!hasCrdtEntries(siblings)) return context;
  if (purpose === 'put') return contextWithout(context, siblings, crdtEntriesIn(siblings));
  return purpose === 'delete' ? coverable(context, siblings) : context;
}

export interface SummaryHandlerDeps {
  readonly summaries: KeySummaries;
  readonly servingState: Pick<ServingState, 'mayRead' | 'isCatchingUp' | 'whenReadable'>;
  readonly clock: Clock;
}

/** A node that has just started waits until it may read, since a partial summary would leave the write unchecked. */
export function summaryService({
  summaries,
  servingState,
  clock,
}: SummaryHandlerDeps): KeyRequestService<SummaryRequest> {
  const out = new ByteWriter();
  const reply: RequestHandler<SummaryRequest> = (asked, request) => {
    writeSummary(out.reset(), summaries.of(asked), isOperation(asked.purpose));
    request.reply(out.view());
  };
  return {
    read: readSummaryRequests,
    readsKeys: true,
    serve(asked, request) {
      const { ofHints, partition } = asked;
      if (servingState.mayRead || ofHints || servingState.isCatchingUp(partition)) return reply(asked, request);
      return whenReadable({ servingState, clock }, partition, request, () => reply(asked, request));
    },
  };
}

export function writeSummaryRequest(out: ByteWriter, request: SummaryRequest): void {
  writeAddress(out, request);
  out.u8(2 * PURPOSES.indexOf(request.purpose) + Number(request.ofHints)).string(request.name ?? '');
  if (request.firstSentMs !== undefined) out.varint(request.firstSentMs);
}

function readSummaryRequests(source: ByteReader, isBatch: boolean): readonly SummaryRequest[] {
  const requests: SummaryRequest[] = [];
  do requests.push(readSummaryRequest(source, isBatch ? source.varint() : source.remaining));
  while (source.remaining > 0);
  return requests;
}

function readSummaryRequest(source: ByteReader, length: number): SummaryRequest {
  const end = source.position + length;
  const { epoch, partition, key } = readAddress(source);
  const code = source.u8();
  const purpose = PURPOSES[code >> 1];
  if (purpose === undefined) throw new DecodeError('a summary for an unknown purpose');
  const name = source.string() || undefined;
  const firstSentMs = source.position < end ? source.varint() : undefined;
  if (source.position !== end) throw new DecodeError('a request of another length');
  return { epoch, partition, key, purpose, name, firstSentMs, ofHints: code % 2 === 1 };
}
