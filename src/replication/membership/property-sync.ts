/**
 * Once a change of bucket properties or default quorums is acknowledged, it applies to all later requests (rule
 * current-view-first). Raft alone does not ensure that: followers learn of a commit late, or not at all.
 *
 * 1. Before a change is acknowledged, the leader waits until each member has applied it, for up to {@link CONFIRM_MS}.
 * 2. So a heartbeat of the leader is a lease: a node's properties are current for less than that time after it was
 *    *sent*, unless a peer has named a later epoch. Healthy requests cost only this check.
 * 3. Otherwise a request first asks the peers, and the node takes later properties from any of them: they are
 *    committed. Only a node that is cut off serves without their replies.
 * 4. So the acknowledgement names the members that are not known to have the change.
 */

import { z } from 'zod';
import { type ByteReader, ByteWriter } from '../../core/bytes.ts';
import type { BucketRecord } from '../../core/cluster/bucket-properties.ts';
import { type ClusterState, type QuorumDefaults, quorumDefaults } from '../../core/cluster/cluster-state.ts';
import { type Epoch, epoch as epochOf, type NodeId } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { type Clock, endsWithin, sleep } from '../../platform/contracts/ports.ts';
import { pack, unpackAs } from '../../platform/encoding/message-pack.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import { type FailureDetector, HEARTBEAT_MS, SUSPECT_AFTER_MS } from './failure-detection/failure-detector.ts';
import type { PauseDetector } from './failure-detection/heartbeats.ts';

/**
 * `[epoch][u8 ofAll]`. The reply comes once the receiver, or with `ofAll` each member, has the epoch or was awaited long
 * enough. It is MessagePack: {@link confirmedReply}.
 */
const CONFIRM_EPOCH = defineMethod('confirmEpoch', 52);
/** `[epoch]`. The reply is MessagePack: {@link propertiesReply}. */
const FETCH_PROPERTIES = defineMethod('fetchProperties', 53);

const CONFIRM_MS = 1000;
/** Outlasts a round trip of 500 ms and the wait for the next heartbeat. The rest of {@link CONFIRM_MS} is for drift. */
const LEASE_MS = 900;
/** A member that Raft has not reached by then replies anyway: it now knows that its properties are outdated. */
const APPLY_MS = CONFIRM_MS / 2;
const FETCH_MS = 5000;
/** How often a round checks whether the peers that it waits for are still up. */
const POLL_MS = 50;

/** The part of the cluster state that requests depend on, as of an epoch. */
interface Properties extends Pick<ClusterState, 'epoch' | 'buckets'>, QuorumDefaults {}

/** The members that have the epoch. A mere reply does not show that: see {@link APPLY_MS}. */
const confirmedReply = z.array(z.string());

/** `later` is trusted like a Raft snapshot. It is absent unless the peer has a later epoch. */
const propertiesReply = z.object({
  isStarting: z.boolean(),
  voters: z.array(z.string()),
  later: z
    .object({
      epoch: z.int().min(1).transform(epochOf),
      buckets: z.array(z.tuple([z.string(), z.custom<BucketRecord>()])).transform((all) => new Map(all)),
      r: z.custom<Properties['r']>(),
      w: z.custom<Properties['w']>(),
      sloppy: z.boolean().exactOptional(),
    })
    .optional(),
});

export interface PropertySyncDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly detector: FailureDetector;
  readonly pauseDetector: PauseDetector;
  /** The state of the node's view, which includes {@link PropertySync.overlay}. */
  readonly state: () => ClusterState | undefined;
  readonly leader: () => NodeId | undefined;
  readonly voters: () => readonly NodeId[];
  /** Whether this node may have forgotten changes that it had applied before its start. */
  readonly isStarting: () => boolean;
  readonly waitForEpoch: (epoch: Epoch, withinMs: number) => Promise<void>;
  /** Called when the result of {@link PropertySync.overlay} has changed. */
  readonly onFetched: () => void;
}

export class PropertySync {
  private calls: Calls | undefined;
  private fetched: Properties | undefined;
  /** The latest epoch that a peer has named. */
  private peerEpoch = 0;
  private viewEpoch = 0;
  /** When the view last advanced, or turned out to be outdated. Further epochs that it lacks do not change this. */
  private stuckSinceMs = Number.NEGATIVE_INFINITY;
  private leaseEndMs = Number.NEGATIVE_INFINITY;
  /** Whether a heartbeat has caused a fetch that is still in flight. */
  private isFetching = false;
  private round: Promise<boolean> | undefined;
  /** The round for the requests that have come since {@link round} began, whose replies may be older than they. */
  private nextRound: Promise<boolean> | undefined;
  /** Whether this process has had the properties of a peer that was not starting itself. */
  isInformed = false;

  constructor(private readonly deps: PropertySyncDeps) {}

  /** The epoch of this node's properties. 0 if it has none. */
  get epoch(): number {
    return Math.max(this.deps.state()?.epoch ?? 0, this.fetched?.epoch ?? 0);
  }

  get latestPeerEpoch(): number {
    return this.peerEpoch;
  }

  /** For how long an outdated view has been known as such and has not advanced, without a pause of the process. */
  get viewStuckMs(): number {
    const { clock, detector } = this.deps;
    return clock.monotonicMs() - Math.max(this.stuckSinceMs, detector.resumedMs);
  }

  /** The state with the fetched properties, if those are later. It keeps its epoch, members and owners. */
  overlay(state: ClusterState): ClusterState {
    if (state.epoch !== this.viewEpoch) this.stuckSinceMs = this.deps.clock.monotonicMs();
    this.viewEpoch = state.epoch;
    if (this.fetched !== undefined && this.fetched.epoch <= state.epoch) this.fetched = undefined;
    if (this.fetched === undefined) return state;
    return {
      ...state,
      buckets: this.fetched.buckets,
      settings: { ...state.settings, ...quorumDefaults(this.fetched) },
    };
  }

  serve(calls: Calls): void {
    this.calls = calls;
    calls.serve(FETCH_PROPERTIES, (body, request) => request.reply(this.replyTo(body)));
    calls.serve(CONFIRM_EPOCH, async (body, request) => {
      const [epoch, ofAll] = [epochOf(body.varint()), body.u8() === 1];
      this.onPeerEpoch(epoch);
      const [, others] = await Promise.all([
        this.deps.waitForEpoch(epoch, APPLY_MS),
        ofAll ? this.confirmAtMembers(calls, epoch) : [],
      ]);
      const confirmed = this.epoch >= epoch ? [this.deps.self, ...others] : others;
      request.reply(pack(confirmed));
    });
  }

  onPeerEpoch(epoch: number): void {
    this.noteIfLater(epoch);
    this.peerEpoch = Math.max(this.peerEpoch, epoch);
  }

  onHeartbeat(from: NodeId, epoch: number): void {
    const { detector } = this.deps;
    if (epoch === 0 || this.epoch === 0) return;
    this.onPeerEpoch(epoch);
    if (epoch <= this.epoch) this.isInformed ||= detector.conditionOf(from).awaitsIncarnation !== true;
    else if (!this.isFetching) {
      this.isFetching = true;
      void this.fetch(from, SUSPECT_AFTER_MS).then(() => {
        this.isFetching = false;
      });
    }
  }

  /**
   * Undefined if a request may begin now. Otherwise resolves to whether it may, in the order of the calls. A node that
   * is starting, hears no leader, or knows of a later epoch first fetches the properties from its peers (rule
   * current-view-first).
   */
  whenCurrent(): Promise<boolean> | undefined {
    if (this.isCurrent) return this.nextRound ?? this.round;
    if (this.epoch === 0) return undefined;
    if (this.round === undefined) return this.beginRound();
    this.nextRound ??= this.round.then(() => {
      this.nextRound = undefined;
      return this.beginRound();
    });
    return this.nextRound;
  }

  /**
   * Resolves when a change that this node has applied may be acknowledged. Returns the members that are not known to
   * have it. Errors: deadline-exceeded.
   */
  async confirmChange(withinMs: number): Promise<readonly NodeId[]> {
    const { clock, detector } = this.deps;
    const [epoch, endMs] = [this.deps.state()?.epoch ?? 0, clock.monotonicMs() + withinMs];
    const confirming = this.confirmAtLeader();
    if (!(await endsWithin(clock, withinMs, confirming, { countsPauses: true }))) {
      const detail =
        'the change is committed, but a member has not confirmed it in time: repeat it, with a longer timeout';
      throw new StoreError('deadline-exceeded', detail, { retryable: true });
    }
    const confirmed = await confirming;
    const unconfirmed = this.otherMembers.filter((id) => !confirmed.includes(id));
    if (confirmed.length > 0) return unconfirmed;
    // The leader has not replied, or has named nobody. Unless this node asks, it has to name healthy members too.
    const nowMs = clock.monotonicMs();
    const askMs = Math.floor(Math.min(APPLY_MS, (endMs - nowMs) / 2));
    const hasChange = await Promise.all(
      unconfirmed.map((id) => askMs > 0 && detector.isUp(id, nowMs) && this.hasEpoch(id, epoch, askMs)),
    );
    return unconfirmed.filter((_, i) => !hasChange[i]);
  }

  private noteIfLater(epoch: number): void {
    const wasCurrent = Math.max(this.peerEpoch, this.epoch) <= this.viewEpoch;
    if (wasCurrent && epoch > this.viewEpoch) this.stuckSinceMs = this.deps.clock.monotonicMs();
  }

  private get otherMembers(): readonly NodeId[] {
    return (this.deps.state()?.members ?? []).map(({ id }) => id).filter((id) => id !== this.deps.self);
  }

  private get isCurrent(): boolean {
    const nowMs = this.deps.pauseDetector.check();
    if (nowMs >= this.leaseEndMs) this.leaseEndMs = this.leaseStartMs(nowMs) + LEASE_MS;
    return nowMs < this.leaseEndMs && this.peerEpoch <= this.epoch;
  }

  /** It takes a majority of the voters too, since a leader with slow links learns late that it has been deposed. */
  private leaseStartMs(nowMs: number): number {
    const { self, detector, voters } = this.deps;
    const inContactMs = (id: NodeId): number => (id === self ? nowMs : detector.inContactMs(id));
    const latestFirst = voters()
      .map(inContactMs)
      .sort((a, b) => b - a);
    const [leader, majorityMs] = [this.deps.leader(), latestFirst[latestFirst.length >> 1]];
    if (leader === undefined || majorityMs === undefined) return Number.NEGATIVE_INFINITY;
    return Math.min(inContactMs(leader), majorityMs);
  }

  /**
   * Nodes trust the leader, so it must be the one that finds them unreachable. Without it, their trust has to end.
   * Returns the members that have confirmed the change, as do the next two methods.
   */
  private async confirmAtLeader(): Promise<readonly string[]> {
    const { self, clock, state } = this.deps;
    const [calls, leader, epoch] = [this.calls, this.deps.leader(), state()?.epoch];
    if (calls === undefined || epoch === undefined) return [];
    if (leader === self) return this.confirmAtMembers(calls, epoch);
    const endMs = clock.monotonicMs() + CONFIRM_MS;
    const outcome = leader && (await calls.request(leader, CONFIRM_EPOCH, confirmation(epoch, true), 1.2 * CONFIRM_MS));
    if (outcome?.kind === 'reply') return unpackAs(confirmedReply, outcome.body) ?? [];
    await sleep(clock, Math.max(0, endMs - clock.monotonicMs()));
    return [];
  }

  private async confirmAtMembers(calls: Calls, epoch: Epoch): Promise<readonly string[]> {
    return (await Promise.all(this.otherMembers.map((id) => this.confirmAt(calls, id, epoch)))).flat();
  }

  /**
   * Waits for the member's reply, or for the end of its lease. Heartbeats grant that much less for as long as it has been
   * unheard. One without a lease still gets the time of one message, in case it hears the leader but cannot ask.
   */
  private async confirmAt(calls: Calls, member: NodeId, epoch: Epoch): Promise<readonly string[]> {
    const { clock, detector } = this.deps;
    const askedMs = clock.monotonicMs();
    const waitMs = Math.max(HEARTBEAT_MS, CONFIRM_MS - detector.unheardMs(member, askedMs));
    const outcome = await calls.request(member, CONFIRM_EPOCH, confirmation(epoch, false), waitMs);
    if (outcome.kind === 'reply') return unpackAs(confirmedReply, outcome.body) ?? [];
    if (outcome.kind === 'refused') return [];
    const leftMs = Math.min(askedMs + waitMs, detector.connectedUntilMs(member) + CONFIRM_MS) - clock.monotonicMs();
    if (leftMs > 0) await sleep(clock, leftMs);
    return [];
  }

  /** Asks for properties later than those of the epoch before, which every release understands. */
  private async hasEpoch(member: NodeId, epoch: number, withinMs: number): Promise<boolean> {
    const body = new ByteWriter().varint(epoch - 1).view();
    const outcome = await this.calls?.request(member, FETCH_PROPERTIES, body, withinMs);
    return outcome?.kind === 'reply' && unpackAs(propertiesReply, outcome.body)?.later !== undefined;
  }

  private beginRound(): Promise<boolean> {
    const round = this.askVoters().finally(() => {
      if (this.round === round) this.round = undefined;
    });
    this.round = round;
    return round;
  }

  /**
   * A majority of the voters includes one that has applied every acknowledged change, so a slow one delays no request.
   * Without a majority, this waits for all that are in reach. False if one of those has not replied in time.
   */
  private askVoters(): Promise<boolean> {
    const { self, clock, isStarting } = this.deps;
    const voters = this.deps.voters();
    const pending = new Set(voters.filter((id) => id !== self));
    const timedOut: NodeId[] = [];
    let informed = Number(voters.includes(self) && !isStarting());
    return new Promise((resolve) => {
      const isInReach = (id: NodeId): boolean => this.isInReach(id);
      const tryEnding = (): boolean => {
        const isConfirmed = this.isCurrent || (informed > voters.length / 2 && this.peerEpoch <= this.epoch);
        if (!isConfirmed && [...pending].some(isInReach)) return false;
        resolve(isConfirmed || !timedOut.some(isInReach));
        return true;
      };
      const poll = (): void => void (tryEnding() || clock.after(POLL_MS, poll));
      for (const id of pending)
        void this.fetch(id, FETCH_MS).then((outcome) => {
          pending.delete(id);
          if (outcome === 'informed') informed++;
          if (outcome === 'timeout') timedOut.push(id);
          tryEnding();
        });
      poll();
    });
  }

  /**
   * A peer that has long not heard this node, although it ran, will hardly reply. It is awaited only if later properties
   * may exist.
   */
  private isInReach(peer: NodeId): boolean {
    const { clock, detector } = this.deps;
    const nowMs = clock.monotonicMs();
    const unheardMs = Math.min(detector.conditionOf(peer).unheardMs ?? 0, nowMs - detector.resumedMs);
    return detector.isUp(peer, nowMs) && (unheardMs < FETCH_MS || this.peerEpoch > this.epoch);
  }

  /** Takes later properties. `informed`: the peer has replied, is not starting, and knows the same voters. */
  private async fetch(peer: NodeId, withinMs: number): Promise<'informed' | 'uninformed' | 'timeout'> {
    const voters = this.deps.voters();
    const body = new ByteWriter().varint(this.epoch).view();
    const outcome = await this.calls?.request(peer, FETCH_PROPERTIES, body, withinMs);
    if (outcome?.kind === 'failed' && (outcome.reason === 'timeout' || outcome.reason === 'full')) return 'timeout';
    const reply = outcome?.kind === 'reply' ? unpackAs(propertiesReply, outcome.body) : undefined;
    if (reply === undefined) return 'uninformed';
    if (reply.later !== undefined && reply.later.epoch > this.epoch) {
      this.noteIfLater(reply.later.epoch);
      this.fetched = reply.later;
      this.deps.onFetched();
    }
    this.isInformed ||= !reply.isStarting;
    // Voters that have since been replaced may all have missed a change.
    return reply.isStarting || String(reply.voters) !== String(voters) ? 'uninformed' : 'informed';
  }

  private replyTo(body: ByteReader): Uint8Array {
    const { epoch } = this;
    const state = this.deps.state();
    const own = { isStarting: this.deps.isStarting(), voters: this.deps.voters() };
    if (state === undefined || body.varint() >= epoch) return pack(own);
    return pack({ ...own, later: { epoch, buckets: [...state.buckets], ...quorumDefaults(state.settings) } });
  }
}

const confirmation = (epoch: Epoch, ofAll: boolean): Uint8Array =>
  new ByteWriter().varint(epoch).u8(Number(ofAll)).view();
