import { appended } from '../../core/appended.ts';
import { type ByteReader, ByteWriter, DecodeError } from '../../core/bytes.ts';
import type { NodeId, Partition } from '../../core/ids.ts';
import { Electorate } from '../../core/paxos/electorate.ts';
import type { QuorumLevel } from '../../core/quorum/quorum-spec.ts';
import { type ErrorDetails, messageOf, StoreError } from '../../errors.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Timer } from '../../ports.ts';
import type { KeyAddress } from '../../protocol.ts';
import type { Acceptors, ReplyAfterFlush } from '../../replica/acceptors.ts';
import type { CallBatcher } from '../../rpc/call-batcher.ts';
import type { CallOutcome } from '../../rpc/calls.ts';
import type { QuorumReport } from '../api.ts';
import { type CoordinatorDeps, requireView } from '../coordinator-deps.ts';
import { MALFORMED, NO_SPACE } from '../request-plan.ts';
import type { LinearizableKey } from './key-queues.ts';

export interface PaxosOperationDeps extends CoordinatorDeps {
  readonly acceptors: Acceptors;
  readonly electorates: Electorates;
}

export const NOBODY: readonly NodeId[] = [];

/** Base of operations that query the acceptors of a key in phases. Late replies to an earlier phase are dropped. */
export abstract class PaxosOperation {
  protected view: MembershipView;
  protected electorate: Electorate<NodeId>;
  protected isDone = false;
  private readonly startedMs: number;
  private call: QuorumCall | undefined;
  /** Identifies the phase, so that flushes of earlier ones are ignored. */
  private phase = 0;
  private timings: QuorumReport['timings'] = [];
  private failures: NonNullable<ErrorDetails['failed']> = [];

  constructor(
    protected readonly deps: PaxosOperationDeps,
    protected readonly key: LinearizableKey,
    protected readonly deadlineMs: number,
  ) {
    this.startedMs = deps.clock.monotonicMs();
    this.view = requireView(deps);
    this.electorate = this.currentElectorate();
  }

  protected abstract failed(error: StoreError): void;

  protected guarded(step: () => void): void {
    try {
      step();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (!this.isDone) this.failed(error);
    }
  }

  /** The owners may have changed since the last ballot. */
  protected refreshView(): void {
    this.view = requireView(this.deps);
    this.electorate = this.currentElectorate();
  }

  /**
   * Begins a phase. Steady owners come first, and among them those that get a message in this event-loop tick anyway,
   * so that pipelined reads share it. Owners that are `full` are skipped.
   */
  protected newCall(
    calls: CallBatcher,
    write: (out: ByteWriter) => void,
    listener: QuorumCallListener,
    full = NOBODY,
  ): QuorumCall {
    this.newPhase();
    this.timings = [];
    const { self, detector, clock } = this.deps;
    const nowMs = clock.monotonicMs();
    const rankOf = (owner: NodeId): number =>
      detector.isSteady(owner, nowMs) ? Number(!calls.isBatchingFor(owner)) : 2;
    const inOrder = this.electorate.owners
      .filter((owner) => owner !== self && !full.includes(owner))
      .sort((one, other) => rankOf(one) - rankOf(other));
    const onFailure = (by: NodeId, reason: string): void => {
      this.failures = [...this.failures.filter(({ node }) => node !== by), { node: by, reason }];
      this.guarded(() => listener.onFailure(by));
    };
    for (const owner of full) onFailure(owner, NO_SPACE);
    this.call = new QuorumCall(this.deps, inOrder, calls, write, this.deadlineMs, (by, outcome) => {
      if (outcome.kind !== 'reply') return onFailure(by, outcome.kind === 'failed' ? outcome.reason : outcome.message);
      this.recordTiming(by);
      try {
        this.guarded(() => listener.onReply(by, outcome.body));
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error;
        onFailure(by, MALFORMED);
      }
    });
    return this.call;
  }

  /** Ends the current phase. The returned function tells whether the new one has ended too. */
  protected newPhase(): () => boolean {
    this.call?.stop();
    const phase = ++this.phase;
    return () => phase !== this.phase || this.isDone;
  }

  protected awaitLocalReply<T>({ reply, sequence }: ReplyAfterFlush<T>, done: (reply: T) => void): void {
    const { phase, deps } = this;
    const onDurable = (): void => {
      if (phase !== this.phase || this.isDone) return;
      this.recordTiming(deps.self);
      this.guarded(() => done(reply));
    };
    if (sequence === 0) return onDurable();
    deps.store.durable(sequence, 'flush').then(onDurable, (error: unknown) => {
      if (!this.isDone) this.onNoQuorum(`because ${messageOf(error)}`);
    });
  }

  protected abstract onNoQuorum(reason: string): void;

  protected end(): void {
    this.isDone = true;
    this.call?.stop();
  }

  /** How many other owners to query first: all of them while the partition changes its owners. */
  protected get othersNeeded(): number {
    const isChanging = this.view.transitionOwnersOf(this.key.partition).length > 0;
    return isChanging ? this.electorate.owners.length : this.electorate.required - 1;
  }

  protected get address(): KeyAddress {
    const { partition, key } = this.key;
    return { epoch: this.view.epoch, partition, key };
  }

  protected get nowMs(): number {
    return this.deps.peerClocks.nowMs();
  }

  protected report(required = this.electorate.required): QuorumReport {
    const { timings } = this;
    return { required, owners: timings.length, fallbacks: 0, hedged: 0, epoch: this.view.epoch, timings };
  }

  protected get details(): ErrorDetails {
    const { electorate, failures: failed, timings, view } = this;
    const acked = timings.map(({ node }) => node);
    return { required: electorate.required, acked, failed, epoch: view.epoch, retryable: true };
  }

  private currentElectorate(): Electorate<NodeId> {
    const { partition, level } = this.key;
    return this.deps.electorates.of(this.view, partition, level);
  }

  private recordTiming(node: NodeId): void {
    this.timings = appended(this.timings, { node, ms: this.deps.clock.monotonicMs() - this.startedMs });
  }
}

export interface QuorumCallListener {
  /** Errors: DecodeError if the reply is malformed. The owner then counts as lost. */
  onReply(by: NodeId, body: ByteReader): void;
  onFailure(by: NodeId): void;
}

const request = new ByteWriter();

/** One request to several owners: first to as many as must reply, then to the rest if one fails or is slow. */
class QuorumCall {
  inFlight = 0;
  private next = 0;
  private hedge: Timer | undefined;
  private isDone = false;

  /** `others`: the other owners, best first. `write` encodes the request. */
  constructor(
    private readonly deps: Pick<PaxosOperationDeps, 'clock' | 'hedge'>,
    private readonly others: readonly NodeId[],
    private readonly calls: CallBatcher,
    private readonly write: (out: ByteWriter) => void,
    private readonly deadlineMs: number,
    private readonly done: (owner: NodeId, outcome: CallOutcome) => void,
  ) {}

  get isExhausted(): boolean {
    return this.next === this.others.length;
  }

  /** Queries `count` more owners, and the rest after the hedging delay. */
  send(count: number): void {
    const { clock, hedge } = this.deps;
    const targets = this.others.slice(this.next, this.next + count);
    this.next += targets.length;
    this.inFlight += targets.length;
    // Without a hedge, a slow reply may be waiting for a disk: it must not influence the hedging delay.
    const mayHedge = !this.isExhausted;
    const sentMs = clock.monotonicMs();
    if (targets.length > 0) this.write(request.reset());
    for (const owner of targets)
      this.calls.call(owner, request.view(), this.deadlineMs - sentMs, (outcome) => {
        if (mayHedge && outcome.kind === 'reply') hedge.record(clock.monotonicMs() - sentMs);
        if (outcome.kind === 'refused' && outcome.code === 'internal') this.resendAlone(owner);
        else this.onOutcome(owner, outcome);
      });
    this.hedge?.cancel();
    this.hedge = mayHedge && !this.isDone ? clock.after(hedge.delayMs, () => this.sendToRestNextTick()) : undefined;
  }

  sendToRest(): void {
    this.send(this.others.length);
  }

  /** A busy process runs its timers before it reads its sockets, so the reply may have arrived already. */
  private sendToRestNextTick(): void {
    this.hedge = this.deps.clock.after(0, () => this.sendToRest());
  }

  stop(): void {
    this.isDone = true;
    this.hedge?.cancel();
  }

  /** The replies to a whole batch may have been too large for one message. */
  private resendAlone(owner: NodeId): void {
    if (this.isDone) return;
    this.write(request.reset());
    const leftMs = this.deadlineMs - this.deps.clock.monotonicMs();
    this.calls.callAlone(owner, request.view(), leftMs, (outcome) => this.onOutcome(owner, outcome));
  }

  private onOutcome(owner: NodeId, outcome: CallOutcome): void {
    if (this.isDone) return;
    this.inFlight--;
    this.done(owner, outcome);
  }
}

/** Caches the electorate of each partition until the view changes. */
export class Electorates {
  private view: MembershipView | undefined;
  private readonly byLevel = new Map<QuorumLevel, Electorate<NodeId>[]>();

  constructor(private readonly self: NodeId) {}

  of(view: MembershipView, partition: Partition, level: QuorumLevel): Electorate<NodeId> {
    if (view !== this.view) this.byLevel.clear();
    this.view = view;
    let electorates = this.byLevel.get(level);
    if (electorates === undefined) {
      electorates = [];
      this.byLevel.set(level, electorates);
    }
    electorates[partition] ??= this.create(view, partition, level);
    return electorates[partition];
  }

  private create(view: MembershipView, partition: Partition, level: QuorumLevel): Electorate<NodeId> {
    const sides = [view.readersOf(partition), view.transitionOwnersOf(partition)].filter((side) => side.length > 0);
    const names = sides.map((side) => side.map(({ id }) => id));
    const zoneOf = (owner: NodeId): string => view.member(owner)?.zone ?? '';
    return new Electorate(names, { total: level, owners: 0 }, zoneOf, zoneOf(this.self));
  }
}
