import type { Container } from '../../../core/causality/container.ts';
import { dotsIn, subtract } from '../../../core/causality/dot-set.ts';
import type { HintedWrites } from '../../../core/causality/hinted-writes.ts';
import { omitEarlierPages } from '../../../core/causality/partial-container.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { LocalWrite } from '../../replica/replicas.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { QuorumReport } from '../api.ts';
import { type LaneMachine, NO_EFFECTS } from '../driver/machine.ts';
import { type FailureReason, whyFailed } from '../node-failures.ts';
import {
  type Contact,
  describeShortfall,
  isOwner,
  type MemberTally,
  quorumDetails,
  type RequestPlan,
} from '../routing/request-plan.ts';
import { ByPlace, firstOf, type Placed } from './by-place.ts';
import { isUsual, outcomeFor, resentIfCold } from './usual-replies.ts';
import type {
  AppliedWrite,
  AppliedWrites,
  Copy,
  StoredWrite,
  StoreTerms,
  WriteEffects,
  WriteEvent,
  WriteMessage,
  WriteReplies,
} from './write-messages.ts';

/**
 * A lane of writes that this node has stored, until every owner has them or hints for them. For each write:
 *
 * - `collecting`: the write goes to all others in the plan during the local flush. Hinted handoff: a fallback keeps it
 *   for each owner that is unreachable or fails meanwhile. The client gets its response once enough nodes have the
 *   write durably; with `returnValue`, this node must be one of them (rule reply-after-flush). There is no rollback: a
 *   write that missed its quorum may have been applied, and the response says so (rule honest-outcomes).
 * - `responded`: after the last reply or failure, this node keeps hints for the owners that still lack the write (rule
 *   hint-for-slow-owner). If a majority of the owners is reached only now, the client's next write gets the shorter
 *   context (rule short-contexts).
 */
export class ReplicationMachine implements LaneMachine<WriteMessage, WriteReplies, AppliedWrites, Placed> {
  private state: 'collecting' | 'responded' = 'collecting';
  /** What the writes have in common. */
  private readonly write: Pick<WriteToStore, 'partition' | 'w' | 'pw' | 'returnValue'>;
  private readonly plan: RequestPlan;
  private readonly tally: MemberTally;
  private readonly local: Contact;
  /** The nodes that get the write: those of the plan, and fallbacks for any that have failed since. */
  private contacts: readonly Contact[];
  /** Owners that have the write, or for which a node keeps a hint. */
  private served: readonly Member[];
  /** Owners that have acknowledged the write themselves. Counted only while that can shorten its context. */
  private confirmers: readonly NodeId[] | undefined;
  private isConfirmed = false;
  private timings: QuorumReport['timings'] = [];
  private inFlight = 0;
  private isDurableLocally = false;

  /** `startMs`: when the writes were stored, on the time scale of the events. */
  constructor(
    private readonly terms: Pick<StoreTerms, 'view' | 'zone'>,
    private readonly writes: readonly StoredWrite[],
    private readonly startMs: number,
  ) {
    const { write, plan, tally } = firstOf(writes);
    invariant(plan.local !== undefined, 'a coordinator is an owner or a fallback');
    this.write = write;
    this.plan = plan;
    this.tally = tally.copy();
    this.local = plan.local;
    this.contacts = plan.contacts;
    this.served = [plan.local.owner];
  }

  isUsual(replies: WriteReplies, write: Placed): boolean {
    return isUsual(replies.get(write));
  }

  copyFor(members: readonly Placed[]): ReplicationMachine {
    const places = new Set(members.map(({ place }) => place));
    const writes = this.writes.filter(({ place }) => places.has(place));
    const copy = new ReplicationMachine(this.terms, writes, this.startMs);
    Object.assign(copy, this, { writes, write: copy.write, tally: this.tally.copy() });
    return copy;
  }

  step(event: WriteEvent): WriteEffects {
    if (event.kind === 'start') return this.start();
    if (event.kind === 'deadline') return this.fail('in time');
    if (event.kind === 'timer') return NO_EFFECTS;
    const { kind } = event.message;
    if (kind !== 'replicate' && kind !== 'hint' && kind !== 'flush') return NO_EFFECTS;
    const contact = this.contactOf(event.from);
    const own = outcomeFor(firstOf(this.writes), event);
    const resent = resentIfCold(firstOf(this.writes), own);
    if (resent !== undefined) return [resent];
    if (own.kind === 'reply' && own.reply.kind === 'behind') return [this.catchUp(contact, own.reply.deltas)];
    const effects = own.kind === 'reply' ? this.onAck(contact, own.ms) : this.onFailure(contact, whyFailed(own));
    return kind !== 'flush' && --this.inFlight === 0 ? this.withHints(effects) : effects;
  }

  private start(): WriteEffects {
    const { local, writes } = this;
    const message = { kind: 'replicate', entries: writes.map((one) => this.shortCopy(one)), isCatchUp: false } as const;
    const sends: WriteEffects[number][] = [];
    for (const contact of this.contacts) {
      if (contact === local) continue;
      sends.push(isOwner(contact) ? { kind: 'send', to: contact.node.id, message } : this.sendCopiesTo(contact));
    }
    this.inFlight = sends.length;
    const { durability } = this.terms.view.state.settings;
    const sequence = writes.reduce((last, { written }) => Math.max(last, written.sequence), 0);
    const flush = { kind: 'flush', entries: writes, sequence, durability, asOwner: isOwner(local) } as const;
    sends.push({ kind: 'send', to: local.node.id, message: flush });
    return this.inFlight === 0 ? this.withHints(sends) : sends;
  }

  private onAck(contact: Contact, ms: number): WriteEffects {
    const { tally, writes } = this;
    this.served = [...this.served, contact.owner];
    const confirms = writes.some(hasUnconfirmed) && this.completesMajority(contact);
    if (this.state === 'responded') return confirms ? this.confirm() : NO_EFFECTS;
    this.timings = [...this.timings, { node: contact.node.id, ms: ms - this.startMs }];
    this.isDurableLocally ||= contact === this.local;
    if (tally.acked(contact.node) !== 'met' || (this.write.returnValue && !this.isDurableLocally)) return NO_EFFECTS;
    this.state = 'responded';
    const { epoch } = this.terms.view;
    const { required, timings } = this;
    const quorum = { required, owners: tally.owners, fallbacks: tally.fallbacks, hedged: 0, epoch, timings };
    return [{ kind: 'respond', result: ByPlace.of(writes, ({ written }) => this.applied(written, quorum)) }];
  }

  private applied(written: LocalWrite, quorum: QuorumReport): AppliedWrite {
    const { dot, sums, filled: container } = written;
    const context = this.isConfirmed ? subtract(written.context, written.unconfirmed) : written.context;
    return { dot, context, sums, container, durable: this.terms.view.state.settings.durability, quorum };
  }

  /** Counts an acknowledgement. While the owners change, it takes a majority of both the old and the new ones. */
  private completesMajority(contact: Contact): boolean {
    if (this.isConfirmed || !isOwner(contact)) return false;
    const [{ view }, { partition }] = [this.terms, this.write];
    const confirmers = [...(this.confirmers ?? []), contact.node.id];
    this.confirmers = confirmers;
    this.isConfirmed = [view.servingOwnersOf(partition), view.transitionOwnersOf(partition)].every(
      (owners) => owners.length === 0 || owners.filter(({ id }) => confirmers.includes(id)).length > owners.length / 2,
    );
    return this.isConfirmed;
  }

  private confirm(): WriteEffects {
    const message = { kind: 'confirm', entries: this.writes } as const;
    return [{ kind: 'send', to: this.local.node.id, message }];
  }

  private onFailure(contact: Contact, why: FailureReason): WriteEffects {
    if (this.state === 'responded') return NO_EFFECTS;
    const fallback = this.plan.replacement(this.write.partition, contact, this.tally);
    if (this.tally.failed(contact.node, why) === 'failed') return this.fail('before too many nodes were lost');
    if (fallback === undefined) return NO_EFFECTS;
    this.contacts = [...this.contacts, fallback];
    this.inFlight++;
    return [this.sendCopiesTo(fallback)];
  }

  private fail(when: string): WriteEffects {
    const { tally, required } = this;
    this.state = 'responded';
    const details = {
      ...quorumDetails(this.terms.view, required, tally),
      outcome: 'unknown',
      retryable: true,
    } as const;
    const detail = `${describeShortfall(tally, required, 'acknowledgements')} ${when}`;
    return [{ kind: 'fail', error: new StoreError('quorum-not-met', detail, details) }];
  }

  /** Adds a hint at this node for each owner that has neither the write nor a hint elsewhere. */
  private withHints(effects: WriteEffects): WriteEffects {
    const unserved = this.plan.owners.filter((owner) => !this.served.includes(owner));
    if (unserved.length === 0) return effects;
    this.served = [...this.served, ...unserved];
    const hints: WriteEffects = unserved.map(({ number: owner }) => {
      return { kind: 'send', to: this.local.node.id, message: { kind: 'keep', entries: this.writes, owner } };
    });
    return [...effects, ...hints];
  }

  /** Only a lane of one write gets here, since it is unusual that a node is behind. */
  private catchUp(contact: Contact, deltas: HintedWrites | undefined): WriteEffects[number] {
    const write = firstOf(this.writes);
    const whole = this.request(write, deltas?.container);
    const request = deltas === undefined ? whole : { ...whole, dots: [...dotsIn(deltas.dots)] };
    return this.sendTo(contact, [{ place: write.place, request }], true);
  }

  private sendCopiesTo(contact: Contact): WriteEffects[number] {
    const copies = this.writes.map((one) => ({ place: one.place, request: this.request(one, one.written.delta) }));
    return this.sendTo(contact, copies, false);
  }

  private sendTo(
    contact: Contact,
    copies: readonly Copy<ReplicateRequest>[],
    isCatchUp: boolean,
  ): WriteEffects[number] {
    const to = contact.node.id;
    if (isOwner(contact)) return { kind: 'send', to, message: { kind: 'replicate', entries: copies, isCatchUp } };
    const target = contact.owner.number;
    const entries = copies.map(({ place, request }) => ({ place, request: { ...request, target } }));
    return { kind: 'send', to, message: { kind: 'hint', entries, isCatchUp } };
  }

  /** An owner that lacks an omitted page asks for the whole key. A fallback could not tell. */
  private shortCopy(write: StoredWrite): Copy<ReplicateRequest> {
    const request = this.request(write, write.written.delta);
    const container = omitEarlierPages(request.container, write.written.dot);
    return { place: write.place, request: container === request.container ? request : { ...request, container } };
  }

  /** Has the epoch of this node's view, which may differ from that of the forwarding node (rule staged-handover). */
  private request({ write, written }: StoredWrite, delta: Container | undefined): ReplicateRequest {
    const { partition, key } = write;
    const { sentDots: dots, filled } = written;
    const deltaClock = delta && filled.context;
    return { epoch: this.terms.view.epoch, partition, key, dots, container: delta ?? filled, deltaClock };
  }

  private contactOf(node: NodeId): Contact {
    const contact = this.contacts.find((one) => one.node.id === node);
    invariant(contact !== undefined, 'only a contact replies');
    return contact;
  }

  /** The number that responses report. While the owners change, both the old and the new ones must reach it. */
  private get required(): number {
    const [{ zone }, { write }] = [this.terms, this];
    return requiredBy(this.plan.requirementsOf({ total: write.w, owners: write.pw }, zone));
  }
}

const hasUnconfirmed = ({ written }: StoredWrite): boolean => written.unconfirmed.length > 0;
