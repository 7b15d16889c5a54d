/**
 * Brings a key up to date at the owner that is about to decide a write by it (rule current-key-first).
 *
 * A CRDT operation continues the value that its coordinator holds. If that owner has missed a change of the expiry, the
 * operation would revive an expired value, and no merge could tell. So an owner that may be behind first reads the
 * summaries of a majority, and if they show writes that it lacks, their deltas or the whole key. Any owner does the
 * same before it rejects a write for the key's type.
 *
 * A delete with a context leaves the expiry only of the updates that its owner holds, and only if that has all writes of
 * the context (rule deletes-leave-expiry). So it reads for either reason.
 */

import { fill } from '../../../core/causality/container.ts';
import { actorMember } from '../../../core/causality/dot.ts';
import { type DotSet, dotsIn, EMPTY_DOTS, hasFloor, isSubset, subtract } from '../../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../../core/causality/hinted-writes.ts';
import { canMergeDelta } from '../../../core/causality/partial-container.ts';
import { lwwUntil } from '../../../core/cluster/bucket-properties.ts';
import { needsContextForExpiry } from '../../../core/crdt/surviving-expiry.ts';
import type { NodeId } from '../../../core/ids.ts';
import { hasCrdtEntries } from '../../../core/versions/encoded-version.ts';
import { LWW_FOREVER } from '../../../core/versions/kind.ts';
import { StoreError, tryStore } from '../../../platform/contracts/errors.ts';
import { declined, Rejection } from '../../../platform/rpc/transport/rejection.ts';
import { SUSPECT_AFTER_MS } from '../../membership/failure-detection/failure-detector.ts';
import { FETCH_DELTAS, readDeltasReply, writeDeltasRequest } from '../../replica/messages/fetch-deltas.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import { mayEndCrdt } from '../../replica/writes/new-versions.ts';
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import { askNodes } from '../driver/ask-nodes.ts';
import { drive } from '../driver/driver.ts';
import { type ReadDeps, readMerged } from '../read/eventual-reads.ts';
import { withFields } from './read-before-write.ts';
import { LocalStep, type StoreDeps, type StoreReply } from './store-here.ts';
import { SummaryMachine } from './summary-machine.ts';
import { majorityFor } from './summary-read.ts';
import type { PlacedWrite, StoreTerms, WriteChannels } from './write-messages.ts';
import { policyOf } from './write-policy.ts';

export interface RefreshDeps extends StoreDeps, ReadDeps {}

type RefreshReason = 'may be behind' | 'lacks context' | 'wrong type';

/** The share of a write's time that the refresh may take. Another owner, or the error, gets the rest. */
const REFRESH_SHARE = 3 / 4;

/** The share of each of the two reads for a context. The write goes on if they fail. */
const CONTEXT_READ_SHARE = 1 / 4;

/** One write, with its terms. */
interface WriteAtOwner extends StoreTerms, PlacedWrite {}

type MissedWrites = Pick<ReplicateRequest, 'container' | 'dots' | 'deltaClock'>;
type KeyInView = Pick<WriteAtOwner, 'view' | 'write'>;

/** Gets one call for each write of a lane, and then `ended`. An error means that the write was not stored. */
export interface StoreListener<Write> {
  replied(write: Write, reply: StoreReply | typeof SEND_ALONE): void;
  failed(write: Write, error: unknown): void;
  ended(): void;
}

const SEND_ALONE = { kind: 'send alone' } as const;

/**
 * Stores the writes of a lane at this node. Only a lane of one waits for a refresh of its key. Otherwise the listener
 * has got all its calls when this returns.
 */
export function storeLane<Write extends PlacedWrite>(
  deps: RefreshDeps,
  channels: WriteChannels,
  terms: StoreTerms,
  writes: readonly Write[],
  timeoutMs: number,
  listener: StoreListener<Write>,
): void {
  let step: LocalStep | undefined;
  const isAlone = writes.length === 1;
  if (!isAlone) deps.store.preload(writes.map(({ write }) => write));
  for (const one of writes) {
    let reply: StoreReply | RefreshReason | typeof SEND_ALONE;
    try {
      checkInTime(deps, timeoutMs);
      step ??= new LocalStep(deps, terms, one.write);
      if (!isAlone && step.hasFullOwner) reply = SEND_ALONE;
      else reply = reasonToRefreshFirst(deps, terms, one.write) ?? tryStoring(deps, terms, step, one);
    } catch (error) {
      listener.failed(one, error);
      continue;
    }
    if (typeof reply !== 'string') listener.replied(one, reply);
    else if (!isAlone) listener.replied(one, SEND_ALONE);
    else return void refreshAndStore(deps, channels, terms, one, timeoutMs, reply, listener);
  }
  listener.ended();
}

function reasonToRefreshFirst(deps: RefreshDeps, terms: StoreTerms, write: WriteToStore): RefreshReason | undefined {
  if (!(concernsCrdt(write) || coveredByClient(write)) || terms.mode === 'repeat') return undefined;
  if (!isOwner(deps, terms, write)) return undefined;
  if (mayBeBehindOnCrdt(deps, terms, write)) return 'may be behind';
  return lacksContext(deps, write) ? 'lacks context' : undefined;
}

function mayBeBehindOnCrdt(deps: RefreshDeps, terms: StoreTerms, write: WriteToStore): boolean {
  if (!(concernsCrdt(write) || write.change.kind === 'delete') || !mayBeBehind(deps, terms, write)) return false;
  return concernsCrdt(write) || mayDeleteCrdt(deps, terms, write);
}

/** The context that the client of a put or delete has sent. */
const coveredByClient = ({ change: { kind }, context, isBlind }: WriteToStore): DotSet | undefined =>
  (kind === 'delete' || kind === 'put') && !isBlind ? context : undefined;

/**
 * False for the usual delete during an outage: that of a plain value which is still what its client has read. A damaged
 * record fails the step that stores the write, which passes it on to another owner.
 */
function mayDeleteCrdt(deps: RefreshDeps, { view }: StoreTerms, write: WriteToStore): boolean {
  const replica = deps.replicas.of(write.partition);
  if (tryStore(() => mayEndCrdt(replica.container(write.key))) === true) return true;
  return mayHaveMissed(deps, { view, write }, subtract(write.context ?? EMPTY_DOTS, replica.causalClock));
}

/** A context also names writes to other keys, so even an owner that is not behind can lack some. */
function lacksContext({ replicas }: RefreshDeps, write: WriteToStore): boolean {
  const context = coveredByClient(write);
  const replica = replicas.of(write.partition);
  if (context === undefined || isSubset(context, replica.causalClock)) return false;
  return tryStore(() => needsContextForExpiry(replica.container(write.key), replica.causalClock, context)) === true;
}

/** Refreshes at most once for each reason. It takes a listener, so that no other write runs before the replication. */
async function refreshAndStore<Write extends PlacedWrite>(
  deps: RefreshDeps,
  channels: WriteChannels,
  terms: StoreTerms,
  member: Write,
  timeoutMs: number,
  firstReason: RefreshReason,
  listener: StoreListener<Write>,
): Promise<void> {
  const { mode, view, zone, majorityContext } = terms;
  const own: WriteAtOwner = {
    mode,
    view,
    zone,
    majorityContext,
    place: member.place,
    write: withOwnValue(member.write),
  };
  const endMs = deps.clock.monotonicMs() + timeoutMs;
  const leftMs = (): number => endMs - deps.clock.monotonicMs();
  let reply: StoreReply | RefreshReason = firstReason;
  try {
    while (typeof reply === 'string') {
      if (reply !== 'lacks context')
        await refresh(deps, channels, own, leftMs() * REFRESH_SHARE, reply).catch(rejectWrite);
      if (lacksContext(deps, own.write)) await readContext(deps, own, leftMs() * CONTEXT_READ_SHARE);
      checkInTime(deps, leftMs());
      const step = new LocalStep(deps, terms, own.write);
      reply = reply === 'wrong type' ? step.store(own) : tryStoring(deps, terms, step, own);
    }
  } catch (error) {
    listener.failed(member, error);
    return listener.ended();
  }
  listener.replied(member, reply);
  listener.ended();
}

/** After a pause of the process, a write may get here before its timer has run (rule no-late-writes). Errors: Rejection. */
function checkInTime({ calls }: Pick<StoreDeps, 'calls'>, leftMs: number): void {
  if (leftMs < 1) throw new Rejection('not-ready', 'the write timed out before it began');
  if (calls.isStopped) throw declined('this node is stopping');
}

/** A delete has sums if it removes counters. Its owner must know of their duplicates (`fold-duplicates.ts`). */
export const concernsCrdt = ({ change, sums, isBlind }: WriteToStore): boolean =>
  change.kind === 'operate' || (!isBlind && sums !== undefined && sums.length > 0);

/** An owner that holds another type may have missed the delete of that value. */
function tryStoring(
  deps: RefreshDeps,
  terms: StoreTerms,
  step: LocalStep,
  one: PlacedWrite,
): StoreReply | 'wrong type' {
  try {
    return step.store(one);
  } catch (error) {
    if (error instanceof StoreError && error.code === 'wrong-type' && isOwner(deps, terms, one.write))
      return 'wrong type';
    throw error;
  }
}

/** Whether this owner may lack a write from over a second ago. */
function mayBeBehind(deps: RefreshDeps, { view }: StoreTerms, write: WriteToStore): boolean {
  return view.servingOwnersOf(write.partition).some(({ id }) => id !== deps.self && !keepsUpWith(deps, write, id));
}

/**
 * Whether this node has that owner's writes, except those in flight: it has all that their latest sync has shown,
 * and has since heard from it without a gap. Heartbeats and writes share a connection, and an operation does not
 * overtake a write to its key that waits for the disk (rule prefetch-keeps-order).
 */
function keepsUpWith(deps: RefreshDeps, { partition }: WriteToStore, owner: NodeId): boolean {
  const { clock, detector, replicas, currentView } = deps;
  const nowMs = clock.monotonicMs();
  const heardSinceMs = detector.heardSinceMs(owner, nowMs, nowMs - SUSPECT_AFTER_MS);
  const { sync, causalClock } = replicas.of(partition);
  const { latestSync } = sync.peer(owner);
  // In an earlier stage, this node may have been a standby, which gets heartbeats but no writes.
  if (latestSync === undefined || latestSync.since !== currentView()?.since(partition)) return false;
  const hasSynced = isSubset(latestSync.causalClock, causalClock);
  return heardSinceMs !== undefined && hasSynced && latestSync.startedMs >= heardSinceMs;
}

/** Whether one of the writes that this node lacks may be more than in flight. */
function mayHaveMissed(deps: RefreshDeps, { view, write }: KeyInView, lacking: DotSet): boolean {
  const owners = view.servingOwnersOf(write.partition);
  return lacking.some(({ actor }) => {
    const coordinator = owners.find(({ number }) => number === actorMember(actor));
    return coordinator === undefined || coordinator.id === deps.self || !keepsUpWith(deps, write, coordinator.id);
  });
}

/** A fallback has no replica to refresh, and a node that may not write rejects the write anyway. */
const isOwner = ({ self, servingState }: RefreshDeps, { view }: StoreTerms, { partition }: WriteToStore): boolean =>
  view.owns(self, partition) && servingState.actorOf(partition) !== undefined;

/** Without a majority in reach, the key stays as it is, and the write's own quorum decides. */
async function refresh(
  deps: RefreshDeps,
  channels: WriteChannels,
  message: WriteAtOwner,
  timeoutMs: number,
  reason: RefreshReason,
): Promise<void> {
  const { clock, replicas } = deps;
  const { view, write, zone } = message;
  const { partition, key } = write;
  const endMs = clock.monotonicMs() + timeoutMs;
  const known = message.majorityContext ?? (await readMajorityContext(deps, channels, message, timeoutMs));
  if (known === undefined) return;
  const replica = replicas.of(partition);
  const stored = replica.container(key);
  const lacking = subtract(known, fill(stored, replica.causalClock).context);
  // A busy partition always has writes in flight. Fetching those would cost more than the operation.
  if (reason === 'may be behind' ? !mayHaveMissed(deps, message, lacking) : lacking.length === 0) return;
  const leftMs = (): number => Math.max(1, endMs - clock.monotonicMs());
  const deltas = replicas.deltas.areKeptFor(stored) ? await fetchDeltas(deps, message, known, leftMs() / 2) : undefined;
  const dots = [...dotsIn(deltas?.dots ?? EMPTY_DOTS)];
  // A read repairs this replica itself, unless hedges complete it without this node.
  const missed =
    deltas !== undefined && canMergeDelta(deltas.container, dots, replicas.of(partition).causalClock)
      ? { container: deltas.container, dots, deltaClock: known }
      : { container: await readMerged(deps, { view, key, zone, quorum: majorityFor(write.w) }, leftMs()), dots: [] };
  // A plain value is about to be deleted, and may not fit on a full disk.
  const isPlain = !hasCrdtEntries(stored.siblings) && !hasCrdtEntries(missed.container.siblings);
  if (!(isPlain && write.change.kind === 'delete')) mergeMissed(deps, message, missed);
}

/** A majority usually has the writes of a context. One that is in flight may be at a single owner. */
async function readContext(deps: RefreshDeps, message: WriteAtOwner, timeoutMs: number): Promise<void> {
  const { view, write, zone } = message;
  const { contacts } = deps.plans.plan(view, write.partition, false);
  const responsive = Math.min(view.state.n, contacts.filter(({ status }) => status === 'up').length);
  for (const quorum of [majorityFor(write.w), { total: responsive, owners: 0 }]) {
    if (responsive < 2 || !lacksContext(deps, write)) return;
    try {
      const container = await readMerged(deps, { view, key: write.key, zone, quorum }, Math.max(1, timeoutMs));
      mergeMissed(deps, message, { container, dots: [] });
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    }
  }
}

function mergeMissed(deps: RefreshDeps, { view, write: { partition, key } }: KeyInView, missed: MissedWrites): void {
  const repair = { epoch: view.epoch, partition, key, writeBack: true, ...missed };
  deps.admit('replicate', repair);
  deps.replicas.merge(repair);
}

/** Undefined if no majority is in reach. */
function readMajorityContext(
  deps: RefreshDeps,
  channels: WriteChannels,
  { view, write, zone }: WriteAtOwner,
  timeoutMs: number,
): Promise<DotSet | undefined> {
  const task = { write, zone, r: undefined, policy: policyOf(write, lwwUntil(view.state, write.key) === LWW_FOREVER) };
  const machine = new SummaryMachine({ place: 0, task }, () => deps.plans.plan(view, write.partition, write.sloppy));
  return new Promise((done, failed) => drive(deps, { machine, channels, timeoutMs, done, failed }));
}

/** The deltas of the key's writes among `known` that this node lacks, if the first owner to respond has them all. */
async function fetchDeltas(
  deps: RefreshDeps,
  { view, write: { partition, key } }: WriteAtOwner,
  known: DotSet,
  timeoutMs: number,
): Promise<HintedWrites | undefined> {
  const { self, plans, replicas, hedge } = deps;
  const lacking = subtract(known, replicas.of(partition).causalClock);
  if (hasFloor(lacking)) return undefined;
  const { replies } = await askNodes(deps, {
    method: FETCH_DELTAS,
    timeoutMs,
    hedge,
    nodes: plans.plan(view, partition, false).contacts.flatMap(({ node }) => (node.id === self ? [] : node.id)),
    encode: (out) => writeDeltasRequest(out, { epoch: view.epoch, partition, key }, lacking),
    decode: readDeltasReply,
    isEnough: () => true,
    isPossible: () => false,
  });
  return [...replies.values()][0];
}

function rejectWrite(cause: unknown): never {
  if (!(cause instanceof StoreError)) throw cause;
  const detail = `this node may have missed writes, and cannot read them: ${cause.message}`;
  throw declined(detail, { cause });
}

/** The value of a forwarded put is a view into its message, which is valid during the call only. */
export function withOwnValue(write: WriteToStore): WriteToStore {
  const { change } = write;
  return change.kind === 'put' ? withFields(write, { change: { ...change, value: Buffer.from(change.value) } }) : write;
}
