/**
 * The read that precedes a write if its coordinator may have missed something that the write could undo (H31).
 *
 * A write without a context replaces what its coordinator holds, and so does any write where the last one wins. If it is a retry, it must replace
 * nothing. Other owners would recognise it too late: they can take the duplicate back, but cannot restore what it has replaced.
 *
 * The read is needed even if the coordinator holds nothing. The duplicate would have a later stamp than the first attempt, and the next retry would
 * replace all that is older than that.
 */
import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import type { Container } from '../../core/causality/container.ts';
import { hasDot, isSubset } from '../../core/causality/dot-set.ts';
import { lastWinsUntil } from '../../core/cluster/bucket-properties.ts';
import { bucketOf, keyOf, type Partition } from '../../core/ids.ts';
import { NO_FACTS } from '../../core/kinds/context-facts.ts';
import { valuesIn } from '../../core/kinds/figures.ts';
import { LAST_WRITE_WINS } from '../../core/kinds/kind.ts';
import { receiptWith } from '../../core/kinds/receipts.ts';
import { type QuorumLevel, requiredBy } from '../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { type ForwardedWrite, readForwardedWrite, writeForwardedWrite } from '../../protocol.ts';
import { refuseOrdinary } from '../../replica/admission.ts';
import { notApplied, Refusal } from '../../rpc/refusal.ts';
import type { OutcomeListener } from '../api.ts';
import { type ReadNeeds, readContainer } from './read-operation.ts';
import { type AppliedWrite, type WriteNeeds, WriteOperation, type WriteTask } from './write-operation.ts';

type Needs = ReadNeeds & WriteNeeds;

/** Coordinates a write on this node, after a read if it needs one. Its value is only valid during this call. */
export function beginWrite(needs: Needs, task: WriteTask, listener: OutcomeListener<AppliedWrite>): void {
  try {
    const r = levelOfRead(needs, task);
    if (r === undefined) new WriteOperation(needs, task, listener).start();
    else readThenWrite(needs, task, r, listener);
  } catch (error) {
    listener.failed(error);
  }
}

/** The write goes on if the read fails: a sloppy quorum, or a small one, must not depend on a majority of the owners. */
function readThenWrite(needs: Needs, task: WriteTask, r: QuorumLevel, listener: OutcomeListener<AppliedWrite>): void {
  const { view, timeoutMs } = task;
  const copy = new ByteWriter();
  writeForwardedWrite(copy, task.write);
  const write = readForwardedWrite(new ByteReader(copy.view()));
  const endMs = needs.clock.monotonicMs() + timeoutMs;
  const goOn = (found: Container | undefined): void => {
    try {
      const leftMs = endMs - needs.clock.monotonicMs();
      if (leftMs <= 0) throw new Refusal('not-ready', 'the write timed out before it began');
      const plan = needs.plans.plan(view, write.partition, write.sloppy, write);
      const later = { ...task, write, plan, timeoutMs: leftMs };
      const isRetry = found !== undefined && remembers(found, write);
      if (isRetry && view.owns(needs.self, write.partition)) orRefuse(() => keepHere(needs, later, found));
      new WriteOperation(needs, later, listener).start();
    } catch (error) {
      listener.failed(error);
    }
  };
  const read = { bucket: bucketOf(write.key), key: keyOf(write.key), r, timeoutMs: timeoutMs / 2 };
  readContainer(needs, read).then(goOn, () => goOn(undefined));
}

/** The read need not have repaired this node: others may have responded first. */
function keepHere(needs: Needs, { view, write }: WriteTask, container: Container): void {
  const found = { epoch: view.epoch, partition: write.partition, key: write.key, dots: [], container };
  refuseOrdinary(needs.currentView(), found);
  needs.replica.ownership.check(found);
  needs.replica.merge(found);
}

/** How many nodes must be read before the write. Undefined: none. */
function levelOfRead(needs: Needs, task: WriteTask): QuorumLevel | undefined {
  const { view, write } = task;
  if (lacksReceipts(needs, write)) return 'quorum';
  const { idempotencyKey, context, change, key, partition } = write;
  if (idempotencyKey === undefined || change.kind === 'operate' || !view.owns(needs.self, partition)) return undefined;
  const isLast = lastWinsUntil(view.state, key) === LAST_WRITE_WINS;
  if (!isLast && context !== undefined) return undefined;
  if (isLast && isBehind(needs, view, partition)) return 'quorum';
  const majority = majorityAwaitedBy(task);
  if (majority === undefined) return undefined;
  const held = orRefuse(() => needs.replica.copy(partition).container(key));
  return remembers(held, write) ? undefined : majority;
}

/** The majority that the write waits for, if any. A client that asks for less does not want to wait for one in a read either. */
function majorityAwaitedBy({ view, write, plan, zone }: WriteTask): QuorumLevel | undefined {
  if (write.w === 'local_quorum') return write.w;
  const required = requiredBy(plan.demandsOf({ total: write.w, owners: write.pw }, zone));
  return 2 * required > view.readersOf(write.partition).length ? 'quorum' : undefined;
}

/** Takes a step before the write. If it fails on a damaged record or a full disk, another node may coordinate the write. */
function orRefuse<T>(step: () => T): T {
  try {
    return step();
  } catch (error) {
    throw error instanceof StoreError ? notApplied(error) : error;
  }
}

const remembers = ({ siblings }: Container, { idempotencyKey }: ForwardedWrite): boolean =>
  idempotencyKey !== undefined && receiptWith(valuesIn(siblings), idempotencyKey) !== undefined;

/**
 * Whether this node has missed the latest writes that the client has seen. The client's context only has the receipts of these. Those of the writes
 * that they have replaced would be lost.
 */
function lacksReceipts({ replica }: Needs, write: ForwardedWrite): boolean {
  const { receipts = NO_FACTS.receipts, partition } = write;
  if (receipts.length === 0) return false;
  const { causalClock } = replica.copy(partition);
  return receipts.every(({ dot }) => !hasDot(causalClock, dot));
}

/**
 * Whether this node was unreachable, and still lacks data of the other owners: all that are up, and at least one. Waiting for those that are down
 * would cost a read for every write until they are back.
 */
function isBehind(needs: Needs, view: MembershipView, partition: Partition): boolean {
  const { self, replica, detector, clock } = needs;
  const copy = replica.copy(partition);
  const others = view.allOwnersOf(partition).filter(({ id }) => id !== self);
  const unheard = others.filter(({ id }) => {
    const { latestExchange: latest } = copy.peer(id);
    return (
      latest === undefined || latest.begunMs < detector.resumedMs || !isSubset(latest.causalClock, copy.causalClock)
    );
  });
  if (unheard.length === 0) return false;
  const nowMs = clock.monotonicMs();
  return unheard.length === others.length || unheard.some(({ id }) => detector.isUp(id, nowMs));
}
