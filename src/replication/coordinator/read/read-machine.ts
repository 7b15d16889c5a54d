import type { Container } from '../../../core/causality/container.ts';
import { runCount } from '../../../core/causality/dot-set.ts';
import { MergedReplies } from '../../../core/causality/merged-replies.ts';
import type { Siblings } from '../../../core/causality/sibling-list.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import { GAPS_MAX } from '../../../core/contexts/context-token.ts';
import { invariant } from '../../../core/invariant.ts';
import { requiredBy } from '../../../core/quorum/quorum-spec.ts';
import type { QuorumOutcome } from '../../../core/quorum/reply-tally.ts';
import type { StoreError } from '../../../platform/contracts/errors.ts';
import type { ReplicateRequest } from '../../replica/writes/replicated-write.ts';
import type { QuorumReport } from '../api.ts';
import {
  type Effect,
  type Failed,
  type Machine,
  NO_EFFECTS,
  type Replied,
  type RequestEvent,
} from '../driver/machine.ts';
import { NO_HINT, whyFailed } from '../node-failures.ts';
import { type Contact, isOwner } from '../routing/request-plan.ts';
import type { PlannedRead, ReadMessage, ReadReply, ReplicaQuery, WriteBackMessage } from './read-messages.ts';
import { ReadQuorum } from './read-quorum.ts';
import { WriteBack } from './write-back.ts';

export interface ReadOutcome {
  /** The merge of the replies, filled. */
  readonly container: Container;
  /** See {@link MergedReplies.replaced}. */
  readonly replaced: Siblings;
  readonly quorum: QuorumReport;
}

type Event = RequestEvent<ReadMessage, ReadReply>;
type Outcome = Replied<ReadMessage, ReadReply> | Failed<ReadMessage>;
type Effects = readonly Effect<ReadMessage, ReadOutcome>[];

type State =
  | { readonly kind: 'querying' | 'fetching' | 'repairing' | 'done' }
  | { readonly kind: 'closing-gaps'; readonly query: ReplicaQuery }
  | WritingBack;

interface WritingBack {
  readonly kind: 'writing-back';
  readonly owners: WriteBack;
  readonly message: WriteBackMessage;
}

const QUERYING: State = { kind: 'querying' };
const FETCHING: State = { kind: 'fetching' };
const REPAIRING: State = { kind: 'repairing' };
const DONE: State = { kind: 'done' };
const NONE: readonly never[] = [];
/** How many hedge timers, each twice as long as the last, a read with its quorum waits for a shorter context. */
const GAP_DELAYS_MAX = 3;

/**
 * One eventual read. Most reads go from the first state to the last.
 *
 * 1. `querying`: asks as many nodes as must reply, and merges their replies.
 * 2. `closing-gaps`: the owners that have replied have missed many writes, so the context has more gaps than
 *    {@link GAPS_MAX}. Asks further owners, and goes on without them if they are slow (rule short-contexts). Why not
 *    drop dots instead: any of them may name a replaced value of this key, which another owner still has.
 * 3. `fetching`: a sibling is known only by its dot, since its node has left out a large value. Asks for its version.
 * 4. `writing-back`: too few owners have the result for the next read to find it (rule monotonic-reads). Sends it to
 *    them.
 * 5. `repairing`: the client has its response. After the last reply, the owners that are stale get the result (read
 *    repair). Fallbacks hold only hints, and are not repaired.
 *
 * Until the response, a node that fails is replaced, and each hedge delay adds one more node while any is left.
 */
export class ReadMachine implements Machine<ReadMessage, ReadReply, ReadOutcome> {
  /** When enough nodes had replied. */
  quorumMs: number | undefined;
  private state = QUERYING;
  private readonly quorum: ReadQuorum;
  /** Includes late replies. */
  private readonly replies = new MergedReplies<Contact>();
  private timings: QuorumReport['timings'] = NONE;
  /** The nodes that were asked for versions of which they had sent only the dots. */
  private holders: readonly Contact[] = NONE;
  private queriesInFlight = 0;
  private fetchesInFlight = 0;
  /** How many nodes were queried as hedges. */
  private hedged = 0;
  /** How often the hedge delay has passed in this state. */
  private delays = 0;

  constructor(private readonly read: PlannedRead) {
    this.quorum = new ReadQuorum(read);
  }

  step(event: Event): Effects {
    if (event.kind === 'reply' || event.kind === 'failure') this.record(event);
    else if (event.kind === 'timer') this.delays++;
    const { state } = this;
    switch (state.kind) {
      case 'querying':
        return this.whileQuerying(event);
      case 'closing-gaps':
        return this.whileClosingGaps(event, state.query);
      case 'fetching':
        return this.whileFetching(event);
      case 'writing-back':
        return this.whileWritingBack(event, state);
      case 'repairing':
        return this.repair();
      case 'done':
        return NO_EFFECTS;
    }
  }

  private enter(state: State): void {
    this.state = state;
    this.delays = 0;
  }

  /** Merges the reply to a query, in whichever state it comes. */
  private record(event: Outcome): void {
    const { message } = event;
    if (message.kind !== 'query') return;
    const isFetch = message.askedAs === 'holder';
    if (isFetch) this.fetchesInFlight--;
    else this.queriesInFlight--;
    if (event.kind === 'failure' || event.reply.kind !== 'found') return;
    const { container, hidden } = event.reply;
    // The node's second reply may be newer than its first, and then covers the siblings that were overwritten since.
    if (isFetch) return this.replies.replace(message.contact, container);
    this.replies.add(message.contact, container, hidden);
    this.timings = [...this.timings, { node: event.from, ms: event.ms }];
  }

  private whileQuerying(event: Event): Effects {
    switch (event.kind) {
      case 'start':
        return this.start();
      case 'timer':
        return this.sendAndHedge(this.quorum.next('hedge'));
      case 'deadline':
        return this.fail(this.quorum.timedOut());
      default: {
        const outcome = this.count(event);
        if (outcome === 'met') return this.onQuorumMet(event.ms);
        if (outcome === 'failed') return this.fail(this.quorum.impossible('too few owners could respond'));
        if (event.kind === 'reply' && event.reply.kind === 'found') return NO_EFFECTS;
        const query = this.quorum.next('replacement');
        return query === undefined ? NO_EFFECTS : [this.send(query)];
      }
    }
  }

  private start(): Effects {
    const { quorum } = this;
    if (quorum.tally.outcome === 'failed') return this.fail(quorum.impossible('too few owners are reachable'));
    const first = quorum.next('owner');
    invariant(first !== undefined, 'a read needs a reply');
    let effects: Effects = [this.send(first), this.hedge(first)];
    for (let query = quorum.next('owner'); query !== undefined; query = quorum.next('owner'))
      effects = [...effects, this.send(query)];
    return effects;
  }

  private count(event: Outcome): QuorumOutcome {
    invariant(event.message.kind === 'query', 'a read begins with queries');
    const { contact } = event.message;
    const { tally } = this.quorum;
    if (event.kind === 'failure') return this.quorum.failed(contact, whyFailed(event));
    return event.reply.kind === 'found' ? tally.acked(contact.node) : tally.failed(contact.node, NO_HINT);
  }

  private onQuorumMet(ms: number): Effects {
    this.quorumMs = ms;
    // A shorter context must not take the time of a fetch or a write-back, without which the read would fail.
    const mayWait = this.hasManyGaps && this.replies.isComplete && this.staleOwners().length === 0;
    const query = mayWait ? this.quorum.spareOwner() : undefined;
    if (query === undefined) return this.fetchOrDecide();
    this.enter({ kind: 'closing-gaps', query });
    return this.sendAndHedge(query);
  }

  private get hasManyGaps(): boolean {
    const { context } = this.replies.container;
    return runCount(context) > context.length + GAPS_MAX;
  }

  private whileClosingGaps(event: Event, first: ReplicaQuery): Effects {
    if (event.kind === 'deadline') return [...this.fetchOrDecide(), ...this.step(event)];
    if (!this.hasManyGaps || this.delays === GAP_DELAYS_MAX) return this.fetchOrDecide();
    const query = this.quorum.spareOwner();
    if (query !== undefined) return this.sendAndHedge(query);
    return this.queriesInFlight > 0 ? [this.hedge(first)] : this.fetchOrDecide();
  }

  private fetchOrDecide(): Effects {
    if (this.replies.isComplete) return this.decide();
    this.enter(FETCHING);
    return this.findVersions();
  }

  private whileFetching(event: Event): Effects {
    if (event.kind === 'deadline') return this.fail(this.quorum.timedOut('could not fetch the value from an owner'));
    if (event.kind === 'timer') return this.sendAndHedge(this.nextFetch() ?? this.quorum.next('hedge'));
    if (this.replies.isComplete) return this.decide();
    // A late reply may show another node that has the version, and is faster than the one that was asked.
    return this.fetchesInFlight > 0 ? this.sendAndHedge(this.nextFetch()) : this.findVersions();
  }

  /** Asks a node that has reported an omitted version. If none is left, one that was not queried may have it too. */
  private findVersions(): Effects {
    const fromHolder = this.nextFetch();
    if (fromHolder === undefined && this.queriesInFlight > 0) return NO_EFFECTS;
    const query = fromHolder ?? this.quorum.next('replacement');
    if (query !== undefined) return this.sendAndHedge(query);
    return this.fail(this.quorum.impossible('the owners that returned the value are no longer reachable'));
  }

  private nextFetch(): ReplicaQuery | undefined {
    const contact = this.replies.holderOfOmitted(this.holders);
    if (contact === undefined) return undefined;
    this.holders = [...this.holders, contact];
    return { kind: 'query', read: this.read, contact, askedAs: 'holder', areDotsEnough: false };
  }

  /** Fixes the result. Later replies only serve read repair. */
  private decide(): Effects {
    const { read, replies } = this;
    const stale = this.staleOwners();
    if (stale.length === 0 && read.view.transitionOwnersOf(read.partition).length === 0)
      return this.respond(replies.container);
    const owners = new WriteBack(read, this.quorum, replies, stale.map(nodeOf));
    if (owners.tally.outcome === 'met') return this.respond(replies.container);
    const message: WriteBackMessage = { kind: 'write-back', update: { ...this.updateFor(stale), writeBack: true } };
    this.enter({ kind: 'writing-back', owners, message });
    if (owners.tally.outcome === 'failed') return this.fail(owners.failure());
    return [...sendAll(owners.begin(), message), this.hedge(message)];
  }

  private whileWritingBack(event: Event, { owners, message }: WritingBack): Effects {
    if (event.kind === 'deadline')
      return this.fail(this.quorum.timedOut(`could not store the value on ${owners.required} owners`));
    if (event.kind === 'timer') {
      const spare = owners.spare();
      return spare === undefined ? NO_EFFECTS : [...sendAll([spare], message), this.hedge(message)];
    }
    if (event.kind === 'start' || event.message !== message) return NO_EFFECTS;
    const outcome = owners.count(event.from, event.kind === 'failure' ? whyFailed(event) : undefined);
    if (outcome === 'met') return this.respond(message.update.container);
    return outcome === 'failed' ? this.fail(owners.failure()) : sendAll(owners.needed(), message);
  }

  private respond(container: Container): Effects {
    const { owners, fallbacks } = this.quorum.tally;
    const { read, hedged, timings } = this;
    const quorum = { required: requiredBy(read.requirements), owners, fallbacks, hedged, epoch: read.epoch, timings };
    return this.end({ kind: 'respond', result: { container, replaced: this.replies.replaced, quorum } });
  }

  private fail(error: StoreError): Effects {
    return this.end({ kind: 'fail', error });
  }

  /** A repair that is due goes first, so that the explanation of the read has it. */
  private end(response: Effect<ReadMessage, ReadOutcome>): Effects {
    this.enter(REPAIRING);
    const repair = this.repair();
    return repair.length === 0 ? [response] : [...repair, response];
  }

  private repair(): Effects {
    if (this.queriesInFlight > 0) return NO_EFFECTS;
    const stale = this.staleOwners();
    if (stale.length > 0 && !this.replies.isComplete) {
      const fromHolder = this.fetchesInFlight > 0 ? undefined : this.nextFetch();
      return fromHolder === undefined ? NO_EFFECTS : [this.send(fromHolder)];
    }
    this.enter(DONE);
    if (stale.length === 0) return NO_EFFECTS;
    const owners = stale.map(({ node }) => node.id);
    return [{ kind: 'send', to: this.read.self, message: { kind: 'repair', owners, update: this.updateFor(stale) } }];
  }

  private staleOwners(): readonly Contact[] {
    const stale = this.replies.stale();
    return stale.length === 0 ? stale : stale.filter(isOwner);
  }

  /** Creates the update for these owners, which count as up to date from now on. */
  private updateFor(stale: readonly Contact[]): ReplicateRequest {
    const { container, keyDots, isComplete } = this.replies;
    invariant(isComplete, 'only what is known is sent on');
    for (const contact of stale) this.replies.markRepaired(contact);
    const { epoch, partition, key } = this.read;
    return { epoch, partition, key, dots: keyDots, container };
  }

  private sendAndHedge(query: ReplicaQuery | undefined): Effects {
    return query === undefined ? NO_EFFECTS : [this.send(query), this.hedge(query)];
  }

  private send(query: ReplicaQuery): Effect<ReadMessage, never> {
    if (query.askedAs === 'holder') this.fetchesInFlight++;
    else this.queriesInFlight++;
    if (query.askedAs === 'hedge') this.hedged++;
    return { kind: 'send', to: query.contact.node.id, message: query };
  }

  private hedge(message: ReadMessage): Effect<ReadMessage, never> {
    return { kind: 'hedge', message, earlier: this.delays };
  }
}

const nodeOf = ({ node }: Contact): Member => node;

function sendAll(owners: readonly Member[], message: WriteBackMessage): Effects {
  return owners.map(({ id }) => ({ kind: 'send', to: id, message }));
}
