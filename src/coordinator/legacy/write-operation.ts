import { appended } from '../../core/appended.ts';
import { ByteReader, ByteWriter, tryDecode } from '../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER } from '../../core/causality/container.ts';
import type { Actor } from '../../core/causality/dot.ts';
import { addDots, dotSetOf, hasDot, union } from '../../core/causality/dot-set.ts';
import { hintedWrites } from '../../core/causality/hinted-writes.ts';
import { lwwUntil } from '../../core/cluster/bucket-properties.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import { invariant } from '../../core/invariant.ts';
import { DELETE } from '../../core/key-change.ts';
import { LWW_FOREVER } from '../../core/kinds/kind.ts';
import {
  addMissed,
  type BlindWrite,
  followUpTimestamp,
  type MissedWrites,
  readMissedWrites,
} from '../../core/kinds/legacy-missed-writes.ts';
import { requiredBy } from '../../core/quorum/quorum-spec.ts';
import { ReplyTally } from '../../core/quorum/reply-tally.ts';
import { type ErrorCode, type ErrorDetails, messageOf, StoreError } from '../../errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Timer } from '../../ports.ts';
import { type KeyAddress, readLackingWrites, writeHintRequest, writeReplicateRequest } from '../../protocol.ts';
import { checkBackpressure, checkEventualAllowed } from '../../replica/admission.ts';
import type { WriteToStore } from '../../replica/client-write.ts';
import type { Fallback } from '../../replica/fallback.ts';
import { blindWriteOf } from '../../replica/legacy-missed-writes.ts';
import type { LocalWrite, Replicas } from '../../replica/replicas.ts';
import type { CallOutcome } from '../../rpc/calls.ts';
import { notApplied, Rejection } from '../../rpc/rejection.ts';
import type { OutcomeListener, QuorumReport } from '../api.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';
import type { AppliedWrite } from '../eventual/write-messages.ts';
import {
  type Contact,
  describeShortfall,
  failureReason,
  isOwner,
  MALFORMED,
  quorumDetails,
  type RequestPlan,
  requirementsOf,
} from '../request-plan.ts';

export interface WriteDeps extends CoordinatorDeps {
  readonly fallback: Fallback;
  /** Blind writes that had to replace something which their coordinator had missed (C13). */
  readonly counts: { missed: number };
}

export interface WriteTask {
  readonly view: MembershipView;
  readonly write: WriteToStore;
  readonly plan: RequestPlan;
  readonly timeoutMs: number;
  /** The zone of the node that received the client's request. */
  readonly zone: string;
}

const NOBODY: Member[] = [];
const request = new ByteWriter();

/**
 * Legacy: coordinates one write as release 0.5.0 does.
 *
 * 1. Stores it on this node, atomically.
 * 2. Sends it to all others in the plan during the local flush. Hinted handoff: a fallback keeps it for each owner that
 *    is unreachable or fails meanwhile.
 * 3. If owners know of values that a blind write should have replaced, replaces these with a second write (C13).
 * 4. Responds once enough nodes have it durably; with `returnValue`, this node must be one of them (C7). There is no
 *    rollback: a write that missed its quorum may have been applied, and the response says so (H10).
 * 5. Once all have responded or timed out, keeps hints here for the owners that still lack the write (H14).
 */
export class WriteOperation {
  /** Has the epoch of the plan's view, which may differ from that of the forwarding node (H23). */
  private readonly address: KeyAddress;
  private readonly tally: ReplyTally<Member>;
  /** How many readers must acknowledge. During a change of owners, as many on the other side must too. */
  private readonly required: number;
  private readonly startedMs: number;
  private timings: QuorumReport['timings'] = [];
  /** Owners that have the write, or for which a node keeps a hint. */
  private servedOwners: Member[] = NOBODY;
  private inFlight = 0;
  private timer: Timer | undefined;
  private graceTimer: Timer | undefined;
  private isDone = false;
  private isDurableLocally = false;
  private written: LocalWrite | undefined;
  /** Set if the other nodes must report what the write has yet to replace. */
  private blind: BlindWrite | undefined;
  private missed: MissedWrites | undefined;

  constructor(
    private readonly deps: WriteDeps,
    private readonly task: WriteTask,
    private readonly listener: OutcomeListener<AppliedWrite>,
  ) {
    const { view, write, plan, zone } = task;
    this.address = { epoch: view.epoch, partition: write.partition, key: write.key };
    this.startedMs = deps.clock.monotonicMs();
    const quorum = { total: write.w, owners: write.pw };
    const readers = view.readersOf(write.partition);
    const requirements = plan.requirementsOf(quorum, zone);
    this.required = requiredBy(requirements);
    const others = view.transitionOwnersOf(write.partition);
    const all = others.length === 0 ? requirements : [...requirements, ...requirementsOf(quorum, others, zone)];
    this.tally = new ReplyTally(plan.owners, all, 'queried', readers.length);
    for (const contact of plan.contacts) if (!isOwner(contact)) this.tally.addFallback(contact.node, contact.owner);
    for (const { owner, status } of plan.skipped) this.tally.failed(owner, failureReason(status));
    // A suspected owner is sent the write too, but counts as lost. A stalled one counts if it responds.
    for (const { owner, status } of plan.contacts) if (status === 'suspect') this.tally.failed(owner, status);
  }

  /**
   * Errors: Rejection if another node may coordinate the write; StoreError if none can. Nothing was stored.
   *
   * If its disk is overloaded, this node fails the write instead of delegating it: it would get it back as replication,
   * and blind writes through different owners become siblings.
   */
  start(): void {
    const { permissions, store, clock, peerClocks } = this.deps;
    const { write, plan, timeoutMs, view } = this.task;
    const { local } = plan;
    const actor = local !== undefined && isOwner(local) ? permissions.actorOf(write.partition) : permissions.actor;
    if (actor === undefined) throw new Rejection('not-ready', permissions.notReadyReason(write.partition));
    if (peerClocks.isAhead && lwwUntil(view.state, write.key) === LWW_FOREVER) {
      const detail = `the clock of this node is ${Math.round(peerClocks.skewMs)} ms ahead of most others`;
      throw new Rejection('clock-skew', detail);
    }
    checkBackpressure(store);
    if (this.tally.outcome === 'failed') return this.failNotApplied();
    if (local === undefined) throw new Rejection('conflict', 'no owner is away for whom this node would stand in');
    this.written = this.storeLocally(local, actor);
    this.blind = blindWriteOf(write, this.written, lwwUntil(view.state, write.key) === LWW_FOREVER);
    const { sequence } = this.written;
    this.servedOwners = [local.owner];
    this.timer = clock.after(timeoutMs, () => this.failUnknown('deadline'));
    this.send(local);
    store.durable(sequence, view.state.settings.durability).then(
      () => this.onAck(local),
      (error: unknown) => this.onFailure(local, messageOf(error)),
    );
  }

  /** If this fails because of what this node holds, another node may coordinate the write. */
  private storeLocally(local: Contact, actor: Actor): LocalWrite {
    const { write } = this.task;
    const { replicas, fallback, store } = this.deps;
    const before = store.lastSequence;
    try {
      // Since the request began, the partition may have moved, or its bucket may have become linearizable.
      checkEventualAllowed(this.deps.currentView(), { key: write.key, container: EMPTY_CONTAINER });
      if (isOwner(local)) replicas.ownership.check(this.address);
      else fallback.check(this.address);
      return isOwner(local) ? replicas.coordinate(write, actor) : fallback.coordinate(write, local.owner.number, actor);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      invariant(store.lastSequence === before, 'a step that fails stores nothing');
      throw notApplied(error);
    }
  }

  private send(local: Contact): void {
    const { contacts } = this.task.plan;
    this.replicate(local);
    for (const contact of contacts) if (contact !== local && !isOwner(contact)) this.sendHint(contact);
    this.storeHints();
  }

  private replicate(local: Contact): void {
    const { written } = this;
    if (written === undefined) return;
    let isEncoded = false;
    for (const contact of this.task.plan.contacts) {
      if (contact === local || !isOwner(contact)) continue;
      if (!isEncoded) {
        const { epoch, partition, key } = this.address;
        // A spread with further properties after it takes 1.7 us, this 10 ns.
        const { sentDots: dots, delta } = written;
        const { blind } = this;
        const container = delta ?? written.filled;
        const deltaClock = delta && written.filled.context;
        writeReplicateRequest(request.reset(), { epoch, partition, key, dots, container, blind, deltaClock });
        isEncoded = true;
      }
      this.sendRequest(contact, 'replicate');
    }
  }

  /** For an owner that cannot apply the delta, because it has missed earlier writes. */
  private sendFullContainer(contact: Contact): void {
    if (this.written === undefined) return;
    const { dots, filled: container } = this.written;
    writeReplicateRequest(request.reset(), { ...this.address, dots, container });
    this.sendRequest(contact, 'replicate');
  }

  private sendHint(contact: Contact): void {
    if (this.written === undefined) return;
    const { sentDots: dots, filled } = this.written;
    const { blind } = this;
    const target = contact.owner.number;
    writeHintRequest(request.reset(), { ...this.address, target, dots, container: filled, blind });
    this.sendRequest(contact, 'hint');
  }

  /** Sends the message in `request`. */
  private sendRequest(contact: Contact, method: 'replicate' | 'hint'): void {
    this.inFlight++;
    const { id } = contact.node;
    this.deps.batched[method].call(id, request.view(), this.leftMs, (outcome) => this.onOutcome(contact, outcome));
  }

  private get leftMs(): number {
    return this.task.timeoutMs - (this.deps.clock.monotonicMs() - this.startedMs);
  }

  private onOutcome(contact: Contact, outcome: CallOutcome): void {
    this.inFlight--;
    if (outcome.kind === 'reply') this.onReply(contact, outcome.body);
    else if (outcome.kind === 'failed' && outcome.reason === 'timeout') this.failUnknown('deadline');
    else this.onFailure(contact, outcome.kind === 'failed' ? outcome.reason : outcome.message);
    this.finishIfMet();
    this.storeHints();
  }

  private onReply(contact: Contact, reply: ByteReader): void {
    if (reply.remaining > 0) {
      // More than an `ACK`: the owner lacks writes before a delta, or has siblings that a blind write missed.
      const { written } = this;
      if (written === undefined || this.blind === undefined) {
        const lacking = tryDecode(() => readLackingWrites(reply));
        if (lacking === undefined) return this.onFailure(contact, MALFORMED);
        if (this.deps.replicas.mayTouchKey(this.address, lacking)) return this.sendFullContainer(contact);
      } else {
        const missed = tryDecode(() => readMissedWrites(new ByteReader(Uint8Array.from(reply.rest()))));
        if (missed === undefined) return this.onFailure(contact, MALFORMED);
        this.missed = addMissed(this.missed, missed, written.dot);
      }
    }
    this.servedOwners.push(contact.owner);
    this.onAck(contact);
  }

  private onAck(contact: Contact): void {
    const { node } = contact;
    const { clock, latencies } = this.deps;
    const nowMs = clock.monotonicMs();
    const ms = nowMs - this.startedMs;
    // Continues after the quorum is met, to include the slow nodes.
    if (isOwner(contact)) latencies.record('writes', node.id, ms, nowMs);
    if (this.isDone) return;
    this.timings = appended(this.timings, { node: node.id, ms });
    if (node.id === this.deps.self) this.isDurableLocally = true;
    this.tally.acked(node);
    this.finishIfMet();
  }

  /**
   * A node that has lost data cannot tell what a blind write should replace. Then this waits beyond the quorum for all
   * others, for at most half of the remaining time.
   */
  private finishIfMet(): void {
    if (this.isDone || this.tally.outcome !== 'met' || !(this.isDurableLocally || !this.task.write.returnValue)) return;
    if (this.missed?.isComplete !== false || this.inFlight === 0) return this.finish();
    this.graceTimer ??= this.deps.clock.after(this.leftMs / 2, () => this.finish());
  }

  private onFailure(contact: Contact, reason: string): void {
    if (this.isDone) return;
    const replacement = this.task.plan.replacement(contact, this.tally);
    if (this.tally.failed(contact.node, reason) === 'failed') this.failUnknown('lost');
    else if (replacement !== undefined) this.sendHint(replacement);
  }

  /** After the last reply, keeps a hint for each owner that still lacks the write, if there is space (H14). */
  private storeHints(): void {
    if (this.inFlight > 0 || this.written === undefined) return;
    const { dots, filled } = this.written;
    for (const owner of this.task.plan.owners) {
      if (this.servedOwners.includes(owner)) continue;
      this.deps.hints.addOptional(owner.number, this.task.write, hintedWrites(filled, dotSetOf(dots)));
      this.servedOwners.push(owner);
    }
  }

  private finish(): void {
    if (this.written === undefined) return;
    this.end();
    const { dot, dots, sums, covered, filled } = this.written;
    const { required, timings, tally } = this;
    const { settings, epoch } = this.task.view.state;
    const quorum = { required, owners: tally.owners, fallbacks: tally.fallbacks, hedged: 0, epoch, timings };
    const context = addDots(covered, dots);
    const outcome = { dot, context, sums, container: filled, durable: settings.durability, quorum };
    if (this.missed === undefined || this.missed.dots.length === 0) this.listener.done(outcome);
    else this.replaceMissed(outcome, this.missed);
  }

  /**
   * Deletes with a second write what a blind one should have replaced. It has a context, so no third follows. Its
   * errors are never Rejections: the first write is stored, and no other node may start again.
   */
  private replaceMissed(first: AppliedWrite, { dots, container }: MissedWrites): void {
    const { deps, task, address, listener } = this;
    const { blind } = this;
    invariant(blind !== undefined, 'only a blind write learns of missed writes');
    deps.counts.missed++;
    const sinceMs = deps.clock.monotonicMs() - this.startedMs;
    const done = (second: AppliedWrite): void => {
      const timings = second.quorum.timings.map(({ node, ms }) => ({ node, ms: ms + sinceMs }));
      const quorum = { ...second.quorum, timings };
      listener.done({ ...second, quorum, dot: first.dot, context: union(first.context, second.context) });
    };
    const failed = (error: unknown): void => {
      if (!(error instanceof StoreError)) return listener.failed(error);
      const detail = `older values are still there: ${error.message}`;
      const details = { ...error.details, outcome: 'unknown', retryable: true } as const;
      listener.failed(new StoreError('quorum-not-met', detail, details, { cause: error }));
    };
    const asDelete = {
      change: DELETE,
      ttlMs: undefined,
      idempotencyKey: undefined,
      receipts: undefined,
      sums: undefined,
    };
    // Under LWW, a duplicate has already erased what is older, and must do so on all owners.
    const undoesDuplicate = hasDot(dots, first.dot) && lwwUntil(task.view.state, address.key) !== LWW_FOREVER;
    const write = { ...task.write, ...asDelete, context: dots, timestamp: followUpTimestamp(blind, undoesDuplicate) };
    try {
      const timeoutMs = task.timeoutMs - sinceMs;
      // After a process pause, responses may be handled before the timer (H33).
      if (timeoutMs <= 0) throw new StoreError('deadline-exceeded', 'the write timed out');
      const { local } = task.plan;
      if (local === undefined || isOwner(local)) mergeBeforeDelete(deps.replicas, address, container);
      else deps.fallback.storeHint({ ...address, dots: [], container, target: local.owner.number });
      new WriteOperation(deps, { ...task, write, timeoutMs }, { done, failed }).start();
    } catch (error) {
      failed(error);
    }
  }

  private end(): void {
    this.isDone = true;
    this.timer?.cancel();
    this.graceTimer?.cancel();
  }

  private failNotApplied(): void {
    if (this.task.plan.skipped.some(({ status }) => status === 'full'))
      this.fail('disk-full', 'too few owners have free disk space; nothing was stored', 'not_applied');
    else this.fail('quorum-impossible', 'too few owners are reachable; nothing was stored', 'not_applied');
  }

  private failUnknown(reason: 'deadline' | 'lost'): void {
    const within = reason === 'deadline' ? 'in time' : 'before too many nodes were lost';
    this.fail(
      'quorum-not-met',
      `${describeShortfall(this.tally, this.required, 'acknowledgements')} ${within}`,
      'unknown',
    );
  }

  private fail(code: ErrorCode, message: string, outcome: NonNullable<ErrorDetails['outcome']>): void {
    if (this.isDone) return;
    this.end();
    const { pending = [], ...details } = quorumDetails(this.task.view, this.required, this.tally);
    const silent = outcome === 'unknown' ? pending : [];
    this.listener.failed(new StoreError(code, message, { ...details, pending: silent, outcome, retryable: true }));
  }
}

/** Needs no space, since a delete follows in the same step. Errors: conflict, storage-failed; nothing was stored. */
function mergeBeforeDelete(replicas: Replicas, address: KeyAddress, theirs: Container): void {
  replicas.ownership.check(address);
  const replica = replicas.of(address.partition);
  replica.merge(address.key, replica.container(address.key), theirs, [], 'unlimited');
}
