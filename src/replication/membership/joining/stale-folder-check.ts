import { z } from 'zod';
import { DecodeError } from '../../../core/bytes.ts';
import { isGone } from '../../../core/cluster/member-status.ts';
import { logIndex, memberNumber, type NodeId } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { raftId } from '../../../core/raft/types.ts';
import { FatalError } from '../../../platform/contracts/errors.ts';
import { sleep } from '../../../platform/contracts/ports.ts';
import { pack, unpackAs } from '../../../platform/encoding/message-pack.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { nodeAddress } from '../former-addresses.ts';
import type { MetadataGroup } from '../raft-group/metadata-group.ts';
import {
  adoptRecorded,
  adoptReported,
  KNOWN_ADDRESSES,
  knownAddresses,
  NO_ADDRESSES,
  OWN_ADDRESSES,
} from './address-gossip.ts';
import type { JoinDeps } from './join-cluster.ts';

/** Asks for the latest start of the sender that a peer knows. It also carries addresses: see `address-gossip.ts`. */
export const LATEST_START = defineMethod('latestStart', 18);

/** How long a starting node waits for peers that do not respond. */
const WAIT_MS = 1000;
/** How much longer its incarnation waits for peers that are known to run. */
const RUNNING_WAIT_MS = 5000;
const RETRY_MS = 50;
/** Poll interval once the node takes part in the metadata group. */
const POLL_MS = 500;
/** A node with an incarnation polls only after this time without a leader. */
const SILENCE_MS = 3000;

const requestSchema = OWN_ADDRESSES.extend({
  number: z.int().min(1).transform(memberNumber),
  /** The sender's Raft id, where its write-ahead log ended at its start, and whether it makes up for a loss. */
  log: z.object({ raft: z.int().transform(raftId), openedAt: z.int(), hasResynced: z.boolean() }).optional(),
});

const replySchema = KNOWN_ADDRESSES.extend({
  /** Empty if no start of the node is known. */
  start: z.string(),
  /** The incarnation of that start. */
  grant: z.number().transform(logIndex),
  raft: z.number().transform(raftId),
  /** Whether the node is not a member any more, and never will be with this folder. */
  isGone: z.boolean(),
  /** Whether the peer has seen the node flush more than its folder has. */
  isBehind: z.boolean().default(false),
  /** The other nodes that the peer sees serving. */
  serving: z.array(nodeAddress.shape.id).readonly().default([]),
});
type LatestStartReply = z.infer<typeof replySchema>;

const NOTHING_KNOWN: LatestStartReply = {
  start: '',
  grant: logIndex(0),
  raft: raftId(0),
  isGone: false,
  ...NO_ADDRESSES,
  isBehind: false,
  serving: [],
};

/**
 * Asks the other nodes whether they know a later data folder of this node than the one it runs on. A folder that was
 * restored from a copy has forgotten its votes (rule new-id-after-loss) and its last writes (rule loss-is-noticed), so
 * it must not continue as if nothing had happened. The folder of a member that has left must not be used at all.
 */
export class StaleFolderCheck {
  private readonly replied = new Set<NodeId>();
  private readonly seenByOthers = new Set<NodeId>();
  private hasResynced = false;

  constructor(
    private readonly deps: JoinDeps,
    private readonly group: MetadataGroup,
  ) {}

  /**
   * False if a peer reports a later folder within a second. Call it before the node takes part in the metadata group:
   * it could vote twice before its incarnation is rejected. Errors: FatalError (2) if the node has left the cluster.
   */
  isLatest(): Promise<boolean> {
    return this.ask(() => this.silent, WAIT_MS);
  }

  /**
   * As {@link isLatest}, for the peers that run, but were too slow then. Call it before the incarnation takes effect:
   * the metadata group cannot tell a snapshot of the latest start from the folder itself.
   */
  isLatestByRunningPeers(): Promise<boolean> {
    const isRunning = (id: NodeId): boolean => this.seenByOthers.has(id) || this.deps.peers.isConnectedTo(id);
    return this.ask(() => this.silent.filter(isRunning), RUNNING_WAIT_MS);
  }

  private async ask(awaited: () => readonly NodeId[], withinMs: number): Promise<boolean> {
    const { clock } = this.deps;
    const endMs = clock.monotonicMs() + withinMs;
    while (awaited().length > 0 && !this.group.isStopped && clock.monotonicMs() < endMs) {
      const replies = await this.query(awaited(), endMs - clock.monotonicMs());
      if (replies.some((known) => this.isLater(known))) return false;
      if (awaited().length > 0) await sleep(clock, RETRY_MS);
    }
    return true;
  }

  /**
   * Stops the metadata group if a peer reports a later folder before `isDone`. The node cannot rely on its incarnation
   * being rejected: if another folder was readmitted in place of this one, the group no longer speaks to this node.
   * Errors: FatalError (2) if it has left the cluster.
   */
  async stopIfOlder(isDone: () => boolean): Promise<void> {
    while (await this.nextPoll(isDone)) {
      const replies = await this.query(this.witnesses, WAIT_MS);
      if (replies.some((known) => this.isLater(known)) && !isDone()) this.group.stop();
    }
  }

  /**
   * Detects that another process of this node, with another folder, was readmitted while this one was partitioned off
   * or paused. Otherwise the replies of both would count as this owner's. Polls only while there is no leader. Errors:
   * FatalError (2) in that case, or if the node has left the cluster meanwhile.
   */
  async failIfReplaced(): Promise<void> {
    const { group } = this;
    const { self, clock } = this.deps;
    let ledMs = clock.monotonicMs();
    while (await this.nextPoll()) {
      if (group.leader !== undefined) ledMs = clock.monotonicMs();
      if (clock.monotonicMs() - ledMs <= SILENCE_MS) continue;
      const replies = await this.query(this.witnesses, WAIT_MS);
      if (replies.some((known) => known !== undefined && known.raft > group.id) && !group.isStopped)
        throw new FatalError(`${self} takes part in the cluster with another data folder than this one`, 2);
    }
  }

  /**
   * Asks the peers that were silent at the start, once they are connected: any of them may be the only one that has
   * seen this node flush more than its folder has. `resync` must durably mark all partitions for catch-up.
   *
   * Why not rejoin, as at the start? The node has an incarnation by now, so a majority has worked with its Raft log. If
   * all of that majority run on copies, they would drop their logs together, and leave none to rejoin.
   *
   * Errors: FatalError (2) if the node has left the cluster.
   */
  async askSilentPeers(resync: () => Promise<void>): Promise<void> {
    const { peers, clock } = this.deps;
    while (this.silent.length > 0 && !this.group.isStopped) {
      const connected = this.silent.filter((id) => peers.isConnectedTo(id));
      if (connected.length === 0) {
        await peers.nextConnection();
        continue;
      }
      const replies = await this.query(connected, WAIT_MS);
      if (replies.some((known) => known?.isBehind) && !this.group.isStopped) {
        await resync();
        this.hasResynced = true;
      }
      if (replies.includes(undefined)) await sleep(clock, RETRY_MS);
    }
  }

  private get silent(): readonly NodeId[] {
    return this.witnesses.filter((id) => !this.replied.has(id));
  }

  /** The nodes to ask. An old folder may know none of the present members, which connect as guests. */
  private get witnesses(): readonly NodeId[] {
    const { ids, guests } = this.deps.peers;
    return [...ids, ...guests];
  }

  /** Resolves when the next poll is due; false if there is no need for one. */
  private async nextPoll(isDone = () => false): Promise<boolean> {
    await sleep(this.deps.clock, POLL_MS);
    return !isDone() && !this.group.isStopped;
  }

  /** Whether the peer knows a later folder of this node. A lower Raft id only shows that the peer lags behind. */
  private isLater({ start, grant: incarnation, raft, isBehind } = NOTHING_KNOWN): boolean {
    const { id } = this.group;
    return isBehind || raft > id || (raft === id && start !== '' && this.deps.folder.isBehind(incarnation, start));
  }

  /** Undefined for a peer that does not respond. Errors: FatalError (2) if this node has left the cluster. */
  private async query(
    queried: readonly NodeId[],
    withinMs: number,
  ): Promise<readonly (LatestStartReply | undefined)[]> {
    const { self, config, folder, calls, peers, flushedLogs, removedError } = this.deps;
    const own = config.nodes.find(({ id }) => id === self);
    const { number } = folder;
    invariant(own !== undefined && number !== undefined, 'only a member asks');
    const log = { raft: this.group.id, openedAt: flushedLogs.openedAt, hasResynced: this.hasResynced };
    const request = { number, host: own.host, rpc: own.rpc, former: peers.formerAddresses, log };
    const body = pack(request satisfies z.infer<typeof requestSchema>);
    const replies = await Promise.all(
      queried.map(async (peer) => {
        const outcome = await calls.request(peer, LATEST_START, body, Math.max(1, withinMs));
        if (outcome.kind !== 'reply') return undefined;
        const known = unpackAs(replySchema, outcome.body) ?? NOTHING_KNOWN;
        if (!known.isBehind) this.replied.add(peer);
        for (const id of known.serving) this.seenByOthers.add(id);
        adoptRecorded(peers, known);
        return known;
      }),
    );
    if (replies.some((known) => known?.isGone) && !this.group.isStopped) throw removedError();
    for (const known of replies) adoptReported(peers, known ?? NO_ADDRESSES);
    return replies;
  }
}

export function latestStartHandler(
  group: () => MetadataGroup | undefined,
  { peers, flushedLogs, mayLead }: Pick<JoinDeps, 'peers' | 'flushedLogs'> & { mayLead(node: NodeId): boolean },
): RequestHandler {
  return (body, request) => {
    const { from } = request;
    const sender = unpackAs(requestSchema, body);
    if (sender === undefined) throw new DecodeError('malformed query for the latest start of a node');
    const { log } = sender;
    const state = group()?.currentState;
    const known = group()?.latestStart(from);
    // A later member with the same name is another node.
    const isSameMember = known?.number === sender.number;
    peers.avoidIfMoving(sender.former);
    if (isSameMember) peers.noteAddress(from, sender);
    if (log?.hasResynced) flushedLogs.forgetLoss(from, log.raft, log.openedAt);
    const reply: LatestStartReply = {
      ...(known !== undefined && isSameMember ? known : NOTHING_KNOWN),
      isGone: state !== undefined && isGone(state, from, sender.number),
      ...knownAddresses(peers),
      serving: peers.ids.filter(mayLead),
      isBehind: log !== undefined && flushedLogs.isBehind(from, log.raft, log.openedAt),
    };
    request.reply(pack(reply));
  };
}
