import { ByteWriter } from '../../../core/bytes.ts';
import { HedgeDelay, PROMISES } from '../../../core/hedging/hedge-delay.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import type { QuorumLevel } from '../../../core/quorum/quorum-spec.ts';
import { messageOf, StoreError } from '../../../platform/contracts/errors.ts';
import { CallBatcher } from '../../../platform/rpc/call-batcher.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { requireView } from '../../../replication/coordinator/coordinator-deps.ts';
import type { Channel } from '../../../replication/coordinator/driver/channel.ts';
import type { MembershipView } from '../../../replication/membership/membership-view.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import type { KeptReplies } from '../acceptor/kept-replies.ts';
import {
  ACCEPT,
  ACCEPT_REMOVAL,
  PREPARE,
  readAcceptReply,
  readPromiseReply,
  writeAcceptRequest,
  writePrepareRequest,
} from '../acceptor/paxos-messages.ts';
import { ballotOf, isNack } from '../paxos/ballot.ts';
import { Electorate } from '../paxos/electorate.ts';
import type { LinearizableKey } from './key-queues.ts';
import type { AcceptorMessage, AcceptorReply, Voters } from './phase.ts';

type AcceptorChannel = Channel<AcceptorMessage, AcceptorReply>;

const resent = new ByteWriter();

/** How this node reaches the acceptors of a key: which ones it asks first, and with which messages. */
export class AcceptorCalls {
  private readonly channels: Record<AcceptorMessage['kind'], AcceptorChannel>;
  private readonly batchers: Record<AcceptorMessage['kind'] | 'removal', CallBatcher>;
  private view: MembershipView | undefined;
  /** By partition, until the view changes. */
  private readonly electorates = new Map<QuorumLevel, Electorate<NodeId>[]>();

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly keptReplies: KeptReplies,
  ) {
    this.batchers = {
      query: new CallBatcher(deps.calls, PREPARE),
      prepare: new CallBatcher(deps.calls, PREPARE),
      accept: new CallBatcher(deps.calls, ACCEPT),
      removal: new CallBatcher(deps.calls, ACCEPT_REMOVAL),
    };
    // A promise may wait for a disk, so it is hedged later than a query. An accept goes to all owners at once.
    this.channels = {
      query: { ...this.newChannel('query'), hedge: deps.hedge },
      prepare: { ...this.newChannel('prepare'), hedge: new HedgeDelay(PROMISES) },
      accept: this.newChannel('accept'),
    };
  }

  readonly channelOf = ({ kind }: AcceptorMessage): AcceptorChannel => this.channels[kind];

  /** The key in the current epoch. Errors: not-ready. */
  addressOf({ partition, key }: LinearizableKey): KeyAddress {
    return { epoch: requireView(this.deps).epoch, partition, key };
  }

  /**
   * Steady owners come first, and among them those that get a message in this event-loop tick anyway, so that pipelined
   * reads share it. While the partition changes its owners, all are asked at once.
   *
   * `isForRound`: requests reach any other proposer only once they have passed over the first owner. This node may not
   * have found that one slow yet, so it asks it after the other steady ones.
   */
  votersOf(target: LinearizableKey, kind: AcceptorMessage['kind'], isForRound = false): Voters {
    const { self, detector, clock } = this.deps;
    const view = requireView(this.deps);
    const electorate = this.electorateOf(view, target);
    const nowMs = clock.monotonicMs();
    // A slow owner is probed now and then, but only by queries: while a proposer waited for its late promise, other
    // nodes would take that proposer for slow.
    const isPreferred = (owner: NodeId): boolean =>
      detector.isPreferred(owner, nowMs) && (kind === 'query' || !detector.peerLateness.isSlow(owner, nowMs));
    const passedOver = isForRound ? electorate.owners[0] : undefined;
    const preferenceOf = (owner: NodeId): number => {
      if (isPreferred(owner)) return owner === passedOver ? 2 : Number(!this.batchers[kind].isBatchingFor(owner));
      return detector.isSteady(owner, nowMs) ? 3 + detector.peerLateness.slownessOf(owner, nowMs) : 5;
    };
    const others = electorate.owners.filter((owner) => owner !== self);
    if (kind !== 'accept') others.sort((one, other) => preferenceOf(one) - preferenceOf(other));
    const isChanging = view.transitionOwnersOf(target.partition).length > 0;
    return { self, electorate, others, othersNeeded: isChanging ? others.length : electorate.required - 1 };
  }

  private electorateOf(view: MembershipView, { partition, level }: LinearizableKey): Electorate<NodeId> {
    if (view !== this.view) this.electorates.clear();
    this.view = view;
    let electorates = this.electorates.get(level);
    if (electorates === undefined) {
      electorates = [];
      this.electorates.set(level, electorates);
    }
    electorates[partition] ??= this.newElectorate(view, partition, level);
    return electorates[partition];
  }

  private newElectorate(view: MembershipView, partition: Partition, level: QuorumLevel): Electorate<NodeId> {
    const sides = [view.servingOwnersOf(partition), view.transitionOwnersOf(partition)].filter(
      (side) => side.length > 0,
    );
    const names = sides.map((side) => side.map(({ id }) => id));
    const zoneOf = (owner: NodeId): string => view.member(owner)?.zone ?? '';
    return new Electorate(names, { total: level, owners: 0 }, zoneOf, zoneOf(this.deps.self));
  }

  private newChannel(kind: AcceptorMessage['kind']): AcceptorChannel {
    const { store, hlc, clock } = this.deps;
    const { keptReplies, batchers } = this;
    return {
      local({ own }, _timeoutMs, listener) {
        if (own.sequence === 0) return listener.done(own.reply);
        store.durable(own.sequence, 'flush').then(
          () => listener.done(own.reply),
          (error: unknown) => listener.failed(new StoreError('storage-failed', messageOf(error))),
        );
      },
      encode,
      call(to, body, timeoutMs, done, message) {
        const deadlineMs = clock.monotonicMs() + timeoutMs;
        const calls = batchers[message.kind === 'accept' && message.removal !== undefined ? 'removal' : kind];
        calls.call(to, body, timeoutMs, (outcome) => {
          if (outcome.kind !== 'refused' || outcome.code !== 'internal') return done(outcome);
          // The replies to a whole batch may have been too large for one message.
          encode(resent.reset(), message);
          calls.callAlone(to, resent.view(), deadlineMs - clock.monotonicMs(), done);
        });
      },
      decode(body, message) {
        const reply =
          message.kind === 'accept'
            ? readAcceptReply(body)
            : readPromiseReply(body, message.baseline, (dot, replies) =>
                keptReplies.keep(message.address.key, dot, replies),
              );
        // This node's clock follows every ballot that it hears of, unless that is far ahead. No ballot of this node
        // could exceed such a one, so its owner counts as failed, instead of causing endless retries.
        if (reply !== undefined && isNack(reply) && reply.timestamp > hlc.last + 1)
          throw new StoreError('clock-skew', 'it has promised a ballot that is ahead of the clocks of most nodes');
        return reply;
      },
    };
  }
}

function encode(out: ByteWriter, message: AcceptorMessage): void {
  if (message.kind === 'accept')
    writeAcceptRequest(out, message.address, message.version, message.replies, message.removal);
  else writePrepareRequest(out, message.address, message.ballot, ballotOf(message.baseline));
}
