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
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { QuorumReport } from '../api.ts';
import { type Machine, NO_EFFECTS } from '../driver/machine.ts';
import { type FailureReason, whyFailed } from '../node-failures.ts';
import {
  type Contact,
  describeShortfall,
  isOwner,
  type MemberTally,
  quorumDetails,
  type RequestPlan,
} from '../routing/request-plan.ts';
import type {
  AppliedWrite,
  StoredHere,
  StoreMessage,
  WriteEffects,
  WriteEvent,
  WriteMessage,
  WriteReply,
} from './write-messages.ts';

/**
 * A write that this node has stored, until every owner has it or a hint for it.
 *
 * - `collecting`: the write goes to all others in the plan during the local flush. Hinted handoff: a fallback keeps it
 *   for each owner that is unreachable or fails meanwhile. The client gets its response once enough nodes have the
 *   write durably; with `returnValue`, this node must be one of them (rule reply-after-flush). There is no rollback: a
 *   write that missed its quorum may have been applied, and the response says so (rule honest-outcomes).
 * - `responded`: after the last reply or failure, this node keeps hints for the owners that still lack the write (rule
 *   hint-for-slow-owner). If a majority of the owners is reached only now, the client's next write gets the shorter
 *   context (rule short-contexts).
 */
export class ReplicationMachine implements Machine<WriteMessage, WriteReply, AppliedWrite> {
  private state: 'collecting' | 'responded' = 'collecting';
  private readonly written: LocalWrite;
  private readonly plan: RequestPlan;
  private readonly tally: MemberTally;
  private readonly local: Contact;
  /** The nodes that get the write: those of the plan, and fallbacks for any that have failed since. */
  private contacts: readonly Contact[];
  /** Owners that have the write, or for which a node keeps a hint. */
  private readonly served: Member[];
  /** Owners that have acknowledged the write themselves. Counted only while that can shorten its context. */
  private confirmers: readonly NodeId[] | undefined;
  private isConfirmed = false;
  private timings: QuorumReport['timings'] = [];
  private inFlight = 0;
  private isDurableLocally = false;

  /** `startMs`: when the write was stored, on the time scale of the events. */
  constructor(
    private readonly task: StoreMessage,
    { written, plan, tally }: StoredHere,
    private readonly startMs: number,
  ) {
    invariant(plan.local !== undefined, 'a coordinator is an owner or a fallback');
    this.written = written;
    this.plan = plan;
    this.tally = tally;
    this.local = plan.local;
    this.contacts = plan.contacts;
    this.served = [plan.local.owner];
  }

  step(event: WriteEvent): WriteEffects {
    if (event.kind === 'start') return this.start();
    if (event.kind === 'deadline') return this.fail('in time');
    if (event.kind === 'timer') return NO_EFFECTS;
    const { kind } = event.message;
    if (kind !== 'replicate' && kind !== 'hint' && kind !== 'flush') return NO_EFFECTS;
    const contact = this.contactOf(event.from);
    if (event.kind === 'reply' && event.reply.kind === 'behind') return [this.catchUp(contact, event.reply.deltas)];
    const effects = event.kind === 'reply' ? this.onAck(contact, event.ms) : this.onFailure(contact, whyFailed(event));
    return kind !== 'flush' && --this.inFlight === 0 ? this.withHints(effects) : effects;
  }

  private start(): WriteEffects {
    const { local, written } = this;
    const request = this.request(written.delta);
    // An owner that lacks an omitted page asks for the whole key. A fallback could not tell.
    const container = omitEarlierPages(request.container, written.dot);
    const message = {
      kind: 'replicate',
      request: container === request.container ? request : { ...request, container },
    } as const;
    const sends: WriteEffects[number][] = [];
    for (const contact of this.contacts) {
      if (contact === local) continue;
      sends.push(isOwner(contact) ? { kind: 'send', to: contact.node.id, message } : this.sendTo(contact, request));
    }
    this.inFlight = sends.length;
    const { durability } = this.task.view.state.settings;
    const flush = { kind: 'flush', sequence: written.sequence, durability, asOwner: isOwner(local) } as const;
    sends.push({ kind: 'send', to: local.node.id, message: flush });
    return this.inFlight === 0 ? this.withHints(sends) : sends;
  }

  private onAck(contact: Contact, ms: number): WriteEffects {
    const { tally, written } = this;
    this.served.push(contact.owner);
    const confirms = written.unconfirmed.length > 0 && this.completesMajority(contact);
    if (this.state === 'responded') return confirms ? this.confirm() : NO_EFFECTS;
    this.timings = [...this.timings, { node: contact.node.id, ms: ms - this.startMs }];
    this.isDurableLocally ||= contact === this.local;
    if (tally.acked(contact.node) !== 'met' || (this.task.write.returnValue && !this.isDurableLocally))
      return NO_EFFECTS;
    this.state = 'responded';
    const { settings, epoch } = this.task.view.state;
    const { required, timings } = this;
    const quorum = { required, owners: tally.owners, fallbacks: tally.fallbacks, hedged: 0, epoch, timings };
    const { dot, sums, filled: container } = written;
    const context = this.isConfirmed ? subtract(written.context, written.unconfirmed) : written.context;
    const result = { dot, context, sums, container, durable: settings.durability, quorum };
    return [{ kind: 'respond', result }];
  }

  /** Counts an acknowledgement. While the owners change, it takes a majority of both the old and the new ones. */
  private completesMajority(contact: Contact): boolean {
    if (this.isConfirmed || !isOwner(contact)) return false;
    const { view, write } = this.task;
    const confirmers = [...(this.confirmers ?? []), contact.node.id];
    this.confirmers = confirmers;
    this.isConfirmed = [view.servingOwnersOf(write.partition), view.transitionOwnersOf(write.partition)].every(
      (owners) => owners.length === 0 || owners.filter(({ id }) => confirmers.includes(id)).length > owners.length / 2,
    );
    return this.isConfirmed;
  }

  private confirm(): WriteEffects {
    const message = { kind: 'confirm', key: this.task.write.key, dots: this.written.unconfirmed } as const;
    return [{ kind: 'send', to: this.local.node.id, message }];
  }

  private onFailure(contact: Contact, why: FailureReason): WriteEffects {
    if (this.state === 'responded') return NO_EFFECTS;
    const fallback = this.plan.replacement(this.task.write.partition, contact, this.tally);
    if (this.tally.failed(contact.node, why) === 'failed') return this.fail('before too many nodes were lost');
    if (fallback === undefined) return NO_EFFECTS;
    this.contacts = [...this.contacts, fallback];
    this.inFlight++;
    return [this.sendTo(fallback, this.request(this.written.delta))];
  }

  private fail(when: string): WriteEffects {
    const { tally, required } = this;
    this.state = 'responded';
    const details = { ...quorumDetails(this.task.view, required, tally), outcome: 'unknown', retryable: true } as const;
    const detail = `${describeShortfall(tally, required, 'acknowledgements')} ${when}`;
    return [{ kind: 'fail', error: new StoreError('quorum-not-met', detail, details) }];
  }

  /** Adds a hint at this node for each owner that has neither the write nor a hint elsewhere. */
  private withHints(effects: WriteEffects): WriteEffects {
    const unserved = this.plan.owners.filter((owner) => !this.served.includes(owner));
    if (unserved.length === 0) return effects;
    this.served.push(...unserved);
    const { written } = this;
    const address = this.task.write;
    const hints: WriteEffects = unserved.map(({ number: owner }) => {
      return { kind: 'send', to: this.local.node.id, message: { kind: 'keep', owner, address, written } };
    });
    return [...effects, ...hints];
  }

  private catchUp(contact: Contact, deltas: HintedWrites | undefined): WriteEffects[number] {
    const request = this.request(deltas?.container);
    return this.sendTo(contact, deltas === undefined ? request : { ...request, dots: [...dotsIn(deltas.dots)] }, true);
  }

  private sendTo(contact: Contact, request: ReplicateRequest, isCatchUp = false): WriteEffects[number] {
    const message: WriteMessage = isOwner(contact)
      ? { kind: 'replicate', request, isCatchUp }
      : { kind: 'hint', request: { ...request, target: contact.owner.number }, isCatchUp };
    return { kind: 'send', to: contact.node.id, message };
  }

  /** Has the epoch of this node's view, which may differ from that of the forwarding node (rule staged-handover). */
  private request(delta?: Container): ReplicateRequest {
    const { partition, key } = this.task.write;
    const { sentDots: dots, filled } = this.written;
    const deltaClock = delta && filled.context;
    return { epoch: this.task.view.epoch, partition, key, dots, container: delta ?? filled, deltaClock };
  }

  private contactOf(node: NodeId): Contact {
    const contact = this.contacts.find((one) => one.node.id === node);
    invariant(contact !== undefined, 'only a contact replies');
    return contact;
  }

  /** The number that responses report. While the owners change, both the old and the new ones must reach it. */
  private get required(): number {
    const { write, zone } = this.task;
    return requiredBy(this.plan.requirementsOf({ total: write.w, owners: write.pw }, zone));
  }
}
