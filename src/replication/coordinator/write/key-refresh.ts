/**
 * Brings a key up to date at the owner that is about to decide a write by it (rule current-key-first).
 *
 * A CRDT operation continues the value that its coordinator holds. If that owner has missed a change of the expiry, the
 * operation would revive an expired value, and no merge could tell. So an owner that may be behind first reads the
 * summaries of a majority, and if they show writes that it lacks, their deltas or the whole key. Any owner does the
 * same before it rejects a write for the key's type.
 */

import { fill } from '../../../core/causality/container.ts';
import { actorMember } from '../../../core/causality/dot.ts';
import { type DotSet, dotsIn, EMPTY_DOTS, hasFloor, isSubset, subtract } from '../../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../../core/causality/hinted-writes.ts';
import { canMergeDelta } from '../../../core/causality/partial-container.ts';
import { lwwUntil } from '../../../core/cluster/bucket-properties.ts';
import type { NodeId } from '../../../core/ids.ts';
import { LWW_FOREVER } from '../../../core/versions/kind.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { declined, Rejection } from '../../../platform/rpc/transport/rejection.ts';
import { SUSPECT_AFTER_MS } from '../../membership/failure-detection/failure-detector.ts';
import { FETCH_DELTAS, readDeltasReply, writeDeltasRequest } from '../../replica/messages/fetch-deltas.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { OutcomeListener } from '../api.ts';
import { askNodes } from '../driver/ask-nodes.ts';
import { drive } from '../driver/driver.ts';
import { type ReadDeps, readMerged } from '../read/eventual-reads.ts';
import { withFields } from './read-before-write.ts';
import { type StoreDeps, type StoreReply, storeHere } from './store-here.ts';
import { SummaryMachine } from './summary-machine.ts';
import { majorityFor } from './summary-read.ts';
import type { StoreMessage, WriteChannels } from './write-messages.ts';
import { policyOf } from './write-policy.ts';

export interface RefreshDeps extends StoreDeps, ReadDeps {}

type RefreshReason = 'may be behind' | 'wrong type';

/** The share of a write's time that the refresh may take. Another owner, or the error, gets the rest. */
const REFRESH_SHARE = 3 / 4;

/** {@link storeHere}, after a refresh of the key if that is needed. Without one, it is synchronous, and may throw. */
export function storeWhenCurrent(
  deps: RefreshDeps,
  channels: WriteChannels,
  message: StoreMessage,
  timeoutMs: number,
  listener: OutcomeListener<StoreReply>,
): void {
  const reason = reasonToRefreshFirst(deps, message);
  const reply = reason === undefined ? tryStoring(deps, message) : undefined;
  if (reply !== undefined) return listener.done(reply);
  void refreshAndStore(deps, channels, withOwnValue(message), timeoutMs, reason ?? 'wrong type', listener);
}

function reasonToRefreshFirst(deps: RefreshDeps, message: StoreMessage): RefreshReason | undefined {
  if (!concernsCrdt(message.write) || message.mode === 'repeat' || !isOwner(deps, message)) return undefined;
  return mayBeBehind(deps, message) ? 'may be behind' : undefined;
}

/** Refreshes at most once for each reason. It takes a listener, so that no other write runs before the replication. */
async function refreshAndStore(
  deps: RefreshDeps,
  channels: WriteChannels,
  message: StoreMessage,
  timeoutMs: number,
  firstReason: RefreshReason,
  listener: OutcomeListener<StoreReply>,
): Promise<void> {
  const endMs = deps.clock.monotonicMs() + timeoutMs;
  const leftMs = (): number => endMs - deps.clock.monotonicMs();
  let stored: StoreReply | undefined;
  try {
    for (let reason = firstReason; stored === undefined; reason = 'wrong type') {
      await refresh(deps, channels, message, leftMs() * REFRESH_SHARE, reason).catch(rejectWrite);
      checkInTime(deps, leftMs());
      stored = reason === 'wrong type' ? storeHere(deps, message) : tryStoring(deps, message);
    }
  } catch (error) {
    return listener.failed(error);
  }
  listener.done(stored);
}

/** After a pause of the process, a write may get here before its timer has run (rule no-late-writes). Errors: Rejection. */
export function checkInTime({ calls }: Pick<StoreDeps, 'calls'>, leftMs: number): void {
  if (leftMs < 1) throw new Rejection('not-ready', 'the write timed out before it began');
  if (calls.isStopped) throw declined('this node is stopping');
}

/** A delete has sums if it removes counters. Its owner must know of their duplicates (`fold-duplicates.ts`). */
const concernsCrdt = ({ change, sums, isBlind }: WriteToStore): boolean =>
  change.kind === 'operate' || (!isBlind && sums !== undefined && sums.length > 0);

/** Undefined if this owner holds another type. It may have missed the delete of that value. */
function tryStoring(deps: RefreshDeps, message: StoreMessage): StoreReply | undefined {
  try {
    return storeHere(deps, message);
  } catch (error) {
    if (error instanceof StoreError && error.code === 'wrong-type' && isOwner(deps, message)) return undefined;
    throw error;
  }
}

/** Whether this owner may lack a write from over a second ago. */
function mayBeBehind(deps: RefreshDeps, { view, write }: StoreMessage): boolean {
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
function mayHaveMissed(deps: RefreshDeps, { view, write }: StoreMessage, lacking: DotSet): boolean {
  const owners = view.servingOwnersOf(write.partition);
  return lacking.some(({ actor }) => {
    const coordinator = owners.find(({ number }) => number === actorMember(actor));
    return coordinator === undefined || coordinator.id === deps.self || !keepsUpWith(deps, write, coordinator.id);
  });
}

/** A fallback has no replica to refresh, and a node that may not write rejects the write anyway. */
const isOwner = ({ self, servingState }: RefreshDeps, { view, write: { partition } }: StoreMessage): boolean =>
  view.owns(self, partition) && servingState.actorOf(partition) !== undefined;

/** Without a majority in reach, the key stays as it is, and the write's own quorum decides. */
async function refresh(
  deps: RefreshDeps,
  channels: WriteChannels,
  message: StoreMessage,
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
  const repair = { epoch: view.epoch, partition, key, writeBack: true, ...missed };
  deps.admit('replicate', repair);
  replicas.merge(repair);
}

/** Undefined if no majority is in reach. */
function readMajorityContext(
  deps: RefreshDeps,
  channels: WriteChannels,
  { view, write, zone }: StoreMessage,
  timeoutMs: number,
): Promise<DotSet | undefined> {
  const task = { write, zone, r: undefined, policy: policyOf(write, lwwUntil(view.state, write.key) === LWW_FOREVER) };
  const machine = new SummaryMachine(task, () => deps.plans.plan(view, write.partition, write.sloppy));
  return new Promise((done, failed) => drive(deps, { machine, channels, timeoutMs, done, failed }));
}

/** The deltas of the key's writes among `known` that this node lacks, if the first owner to respond has them all. */
async function fetchDeltas(
  deps: RefreshDeps,
  { view, write: { partition, key } }: StoreMessage,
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
function withOwnValue(message: StoreMessage): StoreMessage {
  const { write } = message;
  if (write.change.kind !== 'put') return message;
  return {
    ...message,
    write: withFields(write, { change: { ...write.change, value: Uint8Array.from(write.change.value) } }),
  };
}
