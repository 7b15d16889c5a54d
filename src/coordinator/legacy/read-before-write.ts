/**
 * Legacy: the read that precedes a write if its coordinator may have missed something that the write could undo (H31).
 *
 * A blind or LWW write replaces what its coordinator holds, but a retry must replace nothing. Other owners would
 * recognize it too late: they can take the duplicate back, but cannot restore what it has replaced.
 *
 * The read is needed even if the coordinator holds nothing. The duplicate would have a later timestamp than the first
 * attempt, and the next retry would replace all that is older.
 */
import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER } from '../../core/causality/container.ts';
import { hasDot, isSubset } from '../../core/causality/dot-set.ts';
import { lwwUntil } from '../../core/cluster/bucket-properties.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import { bucketOf, keyOf, type Partition } from '../../core/ids.ts';
import { NO_FACTS } from '../../core/kinds/context-facts.ts';
import { LWW_FOREVER } from '../../core/kinds/kind.ts';
import { receiptWith } from '../../core/kinds/receipts.ts';
import { valuesIn } from '../../core/kinds/sibling-stats.ts';
import { type QuorumLevel, requiredBy } from '../../core/quorum/quorum-spec.ts';
import { messageOf, StoreError } from '../../errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { type ForwardedWrite, readForwardedWrite, writeForwardedWrite } from '../../protocol.ts';
import { checkEventualAllowed } from '../../replica/admission.ts';
import { notApplied, Rejection } from '../../rpc/rejection.ts';
import type { OutcomeListener } from '../api.ts';
import { localZone } from '../coordinator-deps.ts';
import { type ReadDeps, readEventual } from '../eventual/eventual-reads.ts';
import { planWrite } from '../eventual/store-here.ts';
import type { AppliedWrite } from '../eventual/write-messages.ts';
import { requirementsOf } from '../request-plan.ts';
import { readInternal } from './read-internal.ts';
import { type WriteDeps, WriteOperation, type WriteTask } from './write-operation.ts';

type Deps = ReadDeps & WriteDeps;

/**
 * If the read fails this soon, owners are unreachable, and the write goes on: fallbacks may accept it. After a longer
 * wait it is rejected: its client may have retried elsewhere, and it would undo what was written since.
 */
const FAST_FAILURE_MS = 100;

/** Coordinates a write on this node, after a read if it needs one. Its value is only valid during this call. */
export function beginWrite(deps: Deps, task: WriteTask, listener: OutcomeListener<AppliedWrite>): void {
  try {
    if (mustCatchUp(deps, task) || mustFindFirstAttempt(deps, task))
      readThenWrite(deps, task, listener).catch((error: unknown) => listener.failed(error));
    else new WriteOperation(deps, withFullOwners(deps, task), listener).start();
  } catch (error) {
    listener.failed(error);
  }
}

async function readThenWrite(deps: Deps, task: WriteTask, listener: OutcomeListener<AppliedWrite>): Promise<void> {
  const encoded = new ByteWriter();
  writeForwardedWrite(encoded, task.write);
  const write = readForwardedWrite(new ByteReader(encoded.view()));
  const endMs = deps.clock.monotonicMs() + task.timeoutMs;
  const replan = (): WriteTask => {
    if (deps.calls.isStopped) throw new Rejection('not-ready', 'this node is stopping');
    const timeoutMs = endMs - deps.clock.monotonicMs();
    if (timeoutMs <= 0) throw new Rejection('not-ready', 'the write timed out before it began');
    return { ...task, write, timeoutMs, plan: deps.plans.plan(task.view, write.partition, write.sloppy, write) };
  };
  if (mustCatchUp(deps, task)) await catchUp(deps, task);
  const caughtUp = replan();
  if (mustFindFirstAttempt(deps, caughtUp)) await findFirstAttempt(deps, caughtUp);
  new WriteOperation(deps, withFullOwners(deps, replan()), listener).start();
}

function withFullOwners(deps: WriteDeps, task: WriteTask): WriteTask {
  return { ...task, plan: planWrite(deps, task.view, task.write, task.plan) };
}

/** Whether the write replaces unread values, and may be a retry that only a majority can recognize. */
function mustFindFirstAttempt(deps: Deps, task: WriteTask): boolean {
  const { view, write } = task;
  const { idempotencyKey, context, change, key, partition } = write;
  if (idempotencyKey === undefined || change.kind === 'operate' || !view.owns(deps.self, partition)) return false;
  if (context !== undefined && lwwUntil(view.state, key) !== LWW_FOREVER) return false;
  const r = majorityAwaitedBy(task);
  if (r === undefined || !isAvailable(deps, task, r)) return false;
  const stored = orNotApplied(() => deps.replicas.of(partition).container(key));
  return !hasReceiptOf(stored, write);
}

/** Reads a majority. If it has the write's receipt, merges the result, so that the write is seen as a retry. */
async function findFirstAttempt(deps: Deps, task: WriteTask): Promise<void> {
  const { view, write, timeoutMs } = task;
  const { key, partition } = write;
  const begunMs = deps.clock.monotonicMs();
  const read = { bucket: bucketOf(key), key: keyOf(key), r: majorityAwaitedBy(task), sloppy: false, timeoutMs };
  const container = await readInternal(deps, read).catch((error: unknown) => {
    if (deps.clock.monotonicMs() - begunMs <= FAST_FAILURE_MS) return EMPTY_CONTAINER;
    throw new Rejection('not-ready', `the read before the write failed: ${messageOf(error)}`);
  });
  if (!hasReceiptOf(container, write)) return;
  const found = { epoch: view.epoch, partition, key, dots: [], container };
  orNotApplied(() => {
    checkEventualAllowed(deps.currentView(), found);
    deps.replicas.ownership.check(found);
    deps.replicas.merge(found);
  });
}

/** The majority that the write waits for, if any. A write that needs less does not wait for one in a read either. */
function majorityAwaitedBy({ view, write, plan, zone }: WriteTask): QuorumLevel | undefined {
  if (write.w === 'local_quorum') return write.w;
  const required = requiredBy(plan.requirementsOf({ total: write.w, owners: write.pw }, zone));
  return 2 * required > view.readersOf(write.partition).length ? 'quorum' : undefined;
}

/** Whether enough owners are ready for the read. Otherwise it would hold up a write that could succeed. */
function isAvailable(deps: Deps, { view, write, plan }: WriteTask, r: QuorumLevel): boolean {
  const isReady = (owner: Member): boolean =>
    plan.coordinators.some(({ node, status }) => node === owner && status === 'up');
  const requirements = requirementsOf({ total: r, owners: 0 }, view.readersOf(write.partition), localZone(deps, view));
  return requirements.every(({ of, total }) => of.filter(isReady).length >= total);
}

/** If the step fails, on a damaged record or a full disk, another node may coordinate the write. */
function orNotApplied<T>(step: () => T): T {
  try {
    return step();
  } catch (error) {
    throw error instanceof StoreError ? notApplied(error) : error;
  }
}

const hasReceiptOf = ({ siblings }: Container, { idempotencyKey }: ForwardedWrite): boolean =>
  idempotencyKey !== undefined && receiptWith(valuesIn(siblings), idempotencyKey) !== undefined;

/** Whether there are signs that this node has missed writes to the key. This applies at any `w`. */
function mustCatchUp(deps: Deps, { view, write }: WriteTask): boolean {
  if (lacksReceipts(deps, write)) return true;
  const { idempotencyKey, key, partition } = write;
  if (idempotencyKey === undefined || lwwUntil(view.state, key) !== LWW_FOREVER) return false;
  return view.owns(deps.self, partition) && isBehind(deps, view, partition);
}

/** Repairs the local replica by a read. The write keeps half of its time, and goes on if the read fails. */
function catchUp(deps: Deps, { write: { key }, timeoutMs }: WriteTask): Promise<unknown> {
  const read = { bucket: bucketOf(key), key: keyOf(key), r: 'quorum', timeoutMs: timeoutMs / 2 } as const;
  return readEventual(deps, read).catch(() => undefined);
}

/** Whether this node missed the client's latest writes, and so the receipts of those that they replaced. */
function lacksReceipts({ replicas }: Deps, write: ForwardedWrite): boolean {
  const { receipts = NO_FACTS.receipts, partition } = write;
  if (receipts.length === 0) return false;
  const { causalClock } = replicas.of(partition);
  return receipts.every(({ dot }) => !hasDot(causalClock, dot));
}

/**
 * Whether this node was unreachable, and has yet to sync with all live owners, and with at least one. Waiting for those
 * that are down would cost a read for every write until they are back.
 */
function isBehind(deps: Deps, view: MembershipView, partition: Partition): boolean {
  const { self, replicas, detector, clock } = deps;
  const replica = replicas.of(partition);
  const others = view.allOwnersOf(partition).filter(({ id }) => id !== self);
  const unsynced = others.filter(({ id }) => {
    const { latestSync: latest } = replica.peer(id);
    return (
      latest === undefined ||
      latest.startedMs < detector.resumedMs ||
      !isSubset(latest.causalClock, replica.causalClock)
    );
  });
  if (unsynced.length === 0) return false;
  const nowMs = clock.monotonicMs();
  return unsynced.length === others.length || unsynced.some(({ id }) => detector.isUp(id, nowMs));
}
