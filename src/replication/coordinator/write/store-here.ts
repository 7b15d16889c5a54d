/** The step in which a coordinator stores a write: as an owner, or as a fallback in a hint. It is synchronous. */

import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Actor } from '../../../core/causality/dot.ts';
import { hasDot } from '../../../core/causality/dot-set.ts';
import { timestampMs } from '../../../core/causality/timestamp.ts';
import { lwwUntil } from '../../../core/cluster/bucket-properties.ts';
import { TOKEN_LATEST_RECEIPTS } from '../../../core/contexts/context-token.ts';
import type { KeySummary } from '../../../core/contexts/key-summary.ts';
import { invariant } from '../../../core/invariant.ts';
import { DELETE } from '../../../core/key-change.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import { ReplyTally } from '../../../core/quorum/reply-tally.ts';
import { lastTimestamp } from '../../../core/reduction/reduction.ts';
import { LWW_FOREVER } from '../../../core/versions/kind.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import { declined, notApplied, Rejection } from '../../../platform/rpc/transport/rejection.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { checkNotDeleted } from '../../replica/deleted-buckets.ts';
import type { Fallback } from '../../replica/hints/fallback.ts';
import type { KeySummaries } from '../../replica/messages/key-summaries.ts';
import { checkBackpressure, checkEventualAllowed } from '../../replica/preconditions.ts';
import type { LocalWrite } from '../../replica/replicas.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';
import { NO_SPACE, whySkipped } from '../node-failures.ts';
import {
  type Contact,
  isOwner,
  type MemberTally,
  quorumDetails,
  type RequestPlan,
  requirementsOf,
} from '../routing/request-plan.ts';
import { mayLackReceipts, purposeOf, withFields } from './read-before-write.ts';
import type { PlacedWrite, StoreTerms, WriteReply } from './write-messages.ts';
import { mayEndAtMinority } from './write-policy.ts';

export interface StoreDeps extends CoordinatorDeps {
  readonly fallback: Fallback;
  readonly summaries: KeySummaries;
}

export type StoreReply = Extract<WriteReply, { kind: 'stored' | 'objection' }>;

/**
 * An LWW tombstone is dropped once no older write can arrive, so none may be stored this long after its timestamp.
 * `replication/repair/anti-entropy/causal-stability.ts` relies on that: it waits for this time, plus the skew of
 * two clocks.
 */
const LWW_AGE_MS_MAX = 1000;

/** Stores writes of one lane at this node, without interruption: they share a plan and a first count of their owners. */
export class LocalStep {
  private readonly plan: RequestPlan;
  private tally: MemberTally | undefined;

  constructor(
    private readonly deps: StoreDeps,
    private readonly terms: StoreTerms,
    first: WriteToStore,
  ) {
    this.plan = deps.plans.plan(terms.view, first.partition, first.sloppy, first);
  }

  /** Whether some owner's disk is full. Then each write needs a plan of its own. */
  get hasFullOwner(): boolean {
    return this.plan.skipped.some(({ status }) => status === 'full');
  }

  /**
   * Stores the write, or objects to a tentative one with this node's summary of the key.
   * Errors: Rejection if another node may coordinate the write; StoreError if none can. Nothing was stored.
   *
   * If its disk is overloaded, this node fails the write instead of delegating it: it would get it back as replication.
   */
  store({ place, write }: PlacedWrite): StoreReply {
    const { deps, terms } = this;
    const plan = this.hasFullOwner ? planWithFullOwner(deps, terms.view, write, this.plan) : this.plan;
    const { local } = plan;
    if (terms.mode !== 'repeat') requireActor(deps, terms, write, local);
    checkBackpressure(deps.store);
    this.tally ??= tallyOf(plan, terms, write);
    if (local === undefined) throw new Rejection('conflict', 'this node is not a fallback for any unreachable owner');
    if (write.change.kind === 'touch' && !isOwner(local)) throw new Rejection('conflict', 'a touch needs an owner');
    const before = deps.store.lastSequence;
    try {
      const summary = objectionTo(deps, terms, write, local);
      if (summary !== undefined) return { kind: 'objection', summary };
      return { kind: 'stored', place, write, written: store(deps, terms, write, local), plan, tally: this.tally };
    } catch (error) {
      throw asNotApplied(deps, before, error);
    }
  }
}

/** Errors: conflict, if the partition has moved since the request began, or its bucket is linearizable or deleted. */
function objectionTo(deps: StoreDeps, terms: StoreTerms, write: WriteToStore, local: Contact): KeySummary | undefined {
  const { partition, key, change } = write;
  const { epoch } = terms.view;
  checkNotDeleted(deps.currentView(), write);
  checkEventualAllowed(deps.currentView(), { key, container: EMPTY_CONTAINER });
  deps.replicas.ownership.check({ epoch, partition }, isOwner(local) ? 'owner' : 'fallback');
  if (terms.mode !== 'tentative' || change.kind === 'touch' || !needsSummary(deps, terms, write, local))
    return undefined;
  const purpose = purposeOf(change);
  return deps.summaries.of({ epoch, partition, key, purpose, name: undefined, ofHints: !isOwner(local) });
}

function store(deps: StoreDeps, terms: StoreTerms, sent: WriteToStore, local: Contact): LocalWrite {
  const { replicas, fallback } = deps;
  const { mode, view } = terms;
  const write = mayEndAtMinority(view.state, sent) ? withFields(sent, { mayEndAtMinority: true }) : sent;
  if (mode === 'repeat' || isStale(deps, terms, write)) {
    const repeated = (isOwner(local) ? replicas : fallback).repeat(write);
    if (repeated !== undefined) return repeated;
    if (mode === 'repeat') throw declined('this node lacks the first attempt');
    throw new Rejection('not-ready', 'the write came too late', {}, { subcode: 'stale-timestamp' });
  }
  const actor = requireActor(deps, terms, write, local);
  return isOwner(local) ? replicas.storeWrite(write, actor) : fallback.storeWrite(write, local.owner.number, actor);
}

function requireActor(
  { servingState, peerClocks }: StoreDeps,
  { view }: StoreTerms,
  write: WriteToStore,
  local?: Contact,
): Actor {
  const actor = local !== undefined && isOwner(local) ? servingState.actorOf(write.partition) : servingState.actor;
  if (actor === undefined) throw new Rejection('not-ready', servingState.notReadyReason(write.partition));
  if (!peerClocks.isAhead || lwwUntil(view.state, write.key) !== LWW_FOREVER) return actor;
  const skewMs = Math.round(peerClocks.skewMs);
  throw new Rejection('clock-skew', `the clock of this node is ${skewMs} ms ahead of most others`);
}

/**
 * Whether a write that has read nothing would lose to an LWW write that came before it, or would drop receipts: those
 * of the writes that its client has seen, and that this owner has missed.
 */
function needsSummary(deps: StoreDeps, terms: StoreTerms, write: WriteToStore, local: Contact): boolean {
  const { view } = terms;
  const { timestamp, receipts = [] } = write;
  if (isStale(deps, terms, write)) return true;
  if (!isOwner(local)) return false;
  const replica = deps.replicas.of(write.partition);
  const latest = receipts.slice(0, TOKEN_LATEST_RECEIPTS);
  if (mayLackReceipts(write) && latest.every(({ dot }) => !hasDot(replica.causalClock, dot))) return true;
  if (timestamp === undefined || write.change.kind === 'operate') return false;
  if (lwwUntil(view.state, write.key) !== LWW_FOREVER) return false;
  return timestamp < lastTimestamp(replica.container(write.key).siblings);
}

function isStale({ peerClocks }: StoreDeps, { view }: StoreTerms, write: WriteToStore): boolean {
  const { timestamp, key, change } = write;
  if (change.kind === 'operate' || change.kind === 'touch') return false;
  if (timestamp === undefined || timestamp > lwwUntil(view.state, key)) return false;
  return timestampMs(timestamp) < peerClocks.nowMs() - LWW_AGE_MS_MAX;
}

/**
 * Plans a write like a delete if it adds no data to the local replica, so that it also goes to full owners. Errors:
 * Rejection if it adds data and this node is full too (another owner may have more of the key); those of
 * `Replicas.storeWrite`.
 */
function planWithFullOwner(
  deps: CoordinatorDeps,
  view: MembershipView,
  write: WriteToStore,
  plan: RequestPlan,
): RequestPlan {
  const { servingState, replicas, store, plans } = deps;
  const actor = servingState.actorOf(write.partition);
  if (plan.local === undefined || !isOwner(plan.local) || actor === undefined) return plan;
  const before = store.lastSequence;
  try {
    replicas.ownership.check({ epoch: view.epoch, partition: write.partition });
    if (!replicas.wouldGrow(write, actor)) return plans.plan(view, write.partition, write.sloppy, { change: DELETE });
  } catch (error) {
    throw asNotApplied(deps, before, error);
  }
  if (store.hasSpaceFor(1)) return plan;
  throw new Rejection('disk-full', NO_SPACE.reason);
}

/** Errors: quorum-impossible, disk-full, if the write's quorum is known to be out of reach. */
function tallyOf(plan: RequestPlan, { view, zone }: StoreTerms, write: WriteToStore): MemberTally {
  const quorum = { total: write.w, owners: write.pw };
  const requirements = plan.requirementsOf(quorum, zone);
  const others = view.transitionOwnersOf(write.partition);
  const all = others.length === 0 ? requirements : [...requirements, ...requirementsOf(quorum, others, zone)];
  const tally: MemberTally = new ReplyTally(plan.owners, all, 'queried', view.servingOwnersOf(write.partition).length);
  for (const contact of plan.contacts) if (!isOwner(contact)) tally.addFallback(contact.node, contact.owner);
  for (const { owner, status } of plan.skipped) tally.failed(owner, whySkipped(status));
  // A suspected owner is sent the write too, but counts as lost. A stalled one counts if it responds.
  for (const { owner, status } of plan.contacts) if (status === 'suspect') tally.failed(owner, whySkipped(status));
  if (tally.outcome !== 'failed') return tally;
  const reported = quorumDetails(view, requiredBy(requirements), tally);
  const details = { ...reported, pending: [], outcome: 'not_applied', retryable: true } as const;
  throw plan.skipped.some(({ status }) => status === 'full')
    ? new StoreError('disk-full', 'too few owners have free disk space; nothing was stored', details)
    : new StoreError('quorum-impossible', 'too few owners are reachable; nothing was stored', details);
}

/** For a step that has failed because of what this node holds: another node may coordinate the write. */
function asNotApplied({ store }: Pick<CoordinatorDeps, 'store'>, sequenceBefore: Sequence, error: unknown): unknown {
  if (!(error instanceof StoreError)) return error;
  invariant(store.lastSequence === sequenceBefore, 'a step that fails stores nothing');
  return notApplied(error);
}
