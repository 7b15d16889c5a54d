/** How the messages of an eventual read reach this node and the others. */

import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type Container, decodeContainer, EMPTY_CONTAINER, fill } from '../../../core/causality/container.ts';
import { type DotSet, EMPTY_DOTS } from '../../../core/causality/dot-set.ts';
import { NO_HIDDEN_WRITES } from '../../../core/causality/merged-replies.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { HedgeDelay, WRITES } from '../../../core/hedging/hedge-delay.ts';
import type { NodeId } from '../../../core/ids.ts';
import { messageOf, StoreError } from '../../../platform/contracts/errors.ts';
import type { Sequence } from '../../../platform/contracts/ports.ts';
import type { CallDone } from '../../../platform/rpc/calls.ts';
import type { ReadRepairs } from '../../repair/read-repair/read-repairs.ts';
import { READ_HINT, readHintReply } from '../../replica/hints/hint-messages.ts';
import { writeBlock } from '../../replica/messages/block.ts';
import { READ_KEY, readReadReply, writeReadRequest } from '../../replica/messages/read.ts';
import type { CoordinatorDeps } from '../coordinator-deps.ts';
import type { Channel, Channels, LocalChannel, LocalListener } from '../driver/channel.ts';
import { isOwner } from '../routing/request-plan.ts';
import type {
  Found,
  PlannedRead,
  ReadMessage,
  ReadReply,
  RepairMessage,
  ReplicaQuery,
  WriteBackMessage,
} from './read-messages.ts';

export function readChannels(deps: CoordinatorDeps, repairs: ReadRepairs): Channels<ReadMessage, ReadReply> {
  const queries = new QueryChannel(deps);
  const writeBacks = writeBackChannel(repairs);
  const background: LocalChannel<RepairMessage, ReadReply> = {
    local({ owners, update }, _, listener) {
      repairs.repairLater(owners, update);
      listener.done(ACK);
    },
  };
  return ({ kind }) => {
    if (kind === 'query') return queries;
    return kind === 'write-back' ? writeBacks : background;
  };
}

const ACK: ReadReply = { kind: 'ack' };
const NO_HINT: ReadReply = { kind: 'no-hint' };

class QueryChannel implements Channel<ReplicaQuery, ReadReply> {
  readonly hedge: HedgeDelay;

  constructor(private readonly deps: CoordinatorDeps) {
    this.hedge = deps.hedge;
  }

  /** Replies synchronously, unless it must wait for a flush or for this node's incarnation. */
  local(query: ReplicaQuery, _: number, listener: LocalListener<ReadReply>): void {
    if (isOwner(query.contact) && !this.deps.servingState.isReadable(query.read.partition))
      this.readWhenReadable(query, listener);
    else this.readNow(query, listener);
  }

  encode(out: ByteWriter, { read, areDotsEnough }: ReplicaQuery): void {
    writeReadRequest(out, read, areDotsEnough ? 'dots only' : 'values');
  }

  call(to: NodeId, body: Uint8Array, timeoutMs: number, done: CallDone, { contact }: ReplicaQuery): void {
    this.deps.calls.call(to, isOwner(contact) ? READ_KEY : READ_HINT, body, timeoutMs, done);
  }

  decode(body: ByteReader, { contact }: ReplicaQuery): ReadReply {
    if (isOwner(contact)) {
      const { stored, causalClock, deletions, winner } = readReadReply(body);
      return foundInReplica(fill(stored ?? EMPTY_CONTAINER, causalClock), deletions, winner);
    }
    const hint = readHintReply(body);
    return hint === undefined ? NO_HINT : foundInHints(hint.container, hint.dots);
  }

  measured({ contact }: ReplicaQuery, tookMs: number, nowMs: number): void {
    if (isOwner(contact)) this.deps.latencies.record('reads', contact.node.id, tookMs, nowMs);
  }

  private readWhenReadable(query: ReplicaQuery, listener: LocalListener<ReadReply>): void {
    listener.cancelAtEnd(
      this.deps.servingState.whenReadable(query.read.partition, () => this.readNow(query, listener)),
    );
  }

  private readNow({ read, contact }: ReplicaQuery, listener: LocalListener<ReadReply>): void {
    let reply = NO_HINT;
    /** Must be durable before the reply (rule reply-after-flush); 0 if it already is. */
    let sequence: Sequence = 0;
    try {
      if (isOwner(contact)) {
        const snapshot = this.deps.replicas.read(read);
        const stored = snapshot.stored === undefined ? EMPTY_CONTAINER : decodeContainer(snapshot.stored);
        reply = foundInReplica(fill(stored, snapshot.causalClock), snapshot.deletions);
        sequence = snapshot.sequence;
      } else {
        const hint = this.deps.hints.mergedHint(read.key);
        if (hint !== undefined) reply = foundInHints(hint.container, hint.dots);
        sequence = hint?.sequence ?? 0;
      }
    } catch (error) {
      return listener.failed(error instanceof DecodeError ? localFailure(error.message) : error);
    }
    if (sequence === 0) listener.done(reply);
    else this.replyWhenDurable(read, sequence, reply, listener);
  }

  private replyWhenDurable(
    read: PlannedRead,
    sequence: Sequence,
    reply: ReadReply,
    listener: LocalListener<ReadReply>,
  ): void {
    this.deps.store.durable(sequence, read.view.state.settings.durability).then(
      () => listener.done(reply),
      (error: unknown) => listener.failed(localFailure(messageOf(error))),
    );
  }
}

function foundInReplica(container: Container, deletions: DotSet, winner?: Sibling): Found {
  const isUsual = deletions.length === 0 && winner === undefined;
  const hidden = isUsual ? NO_HIDDEN_WRITES : { deletions, hinted: EMPTY_DOTS, winner };
  return { kind: 'found', container, hidden };
}

function foundInHints(container: Container, hinted: DotSet): Found {
  return { kind: 'found', container, hidden: { deletions: EMPTY_DOTS, hinted } };
}

/** A write-back waits for a flush, so it has a hedge delay of its own. */
function writeBackChannel(repairs: ReadRepairs): Channel<WriteBackMessage, ReadReply> {
  return {
    hedge: new HedgeDelay(WRITES),
    local: ({ update }, _, listener) =>
      repairs.writeBackLocally(update, (error) => (error === undefined ? listener.done(ACK) : listener.failed(error))),
    encode: (out, { update }) => writeBlock(out, [update]),
    call: (to, body, timeoutMs, done) => repairs.writeBackTo(to, body, timeoutMs, done),
    decode: () => ACK,
  };
}

const localFailure = (reason: string): StoreError => new StoreError('storage-failed', reason);
