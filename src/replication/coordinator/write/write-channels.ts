/** How the messages of writes reach this node and others. */

import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { addDots, dotsIn, subtract } from '../../../core/causality/dot-set.ts';
import { canMergeDelta } from '../../../core/causality/partial-container.ts';
import { dotsOfSiblings } from '../../../core/causality/sibling-list.ts';
import { readSummary } from '../../../core/contexts/key-summary.ts';
import { HedgeDelay, WRITES } from '../../../core/hedging/hedge-delay.ts';
import type { MemberNumber, NodeId } from '../../../core/ids.ts';
import { InvariantViolation, invariant } from '../../../core/invariant.ts';
import { messageOf, StoreError } from '../../../platform/contracts/errors.ts';
import { type CallBatcher, nextOutcome } from '../../../platform/rpc/call-batcher.ts';
import { mayBeDeleted } from '../../replica/deleted-buckets.ts';
import { readBehindReply } from '../../replica/hints/hint-messages.ts';
import type { MissedWrite } from '../../replica/hints/hint-store.ts';
import { writeBlock } from '../../replica/messages/block.ts';
import { type SummaryRequest, writeSummaryRequest } from '../../replica/messages/key-summaries.ts';
import { readLackingWrites } from '../../replica/messages/replicate.ts';
import type { Channel, LocalChannel } from '../driver/channel.ts';
import { failureOfCall, failureOfError } from '../driver/exchange.ts';
import { ByPlace, firstOf, type Placed } from './by-place.ts';
import { DeltaRelay } from './delta-relay.ts';
import { type RefreshDeps, storeLane } from './key-refresh.ts';
import { purposeOf } from './read-before-write.ts';
import type { StoreDeps } from './store-here.ts';
import { readStoreReply, writeStoreRequest } from './store-message.ts';
import type {
  CopyMessage,
  StoredWrite,
  StoreMessage,
  SummaryMessage,
  SummaryReader,
  WriteChannels,
  WriteMessage,
  WriteReplies,
  WriteReply,
} from './write-messages.ts';

type MessageOf<Kind> = Extract<WriteMessage, { kind: Kind }>;
type ChannelOf<Kind> = Channel<MessageOf<Kind>, WriteReplies>;
type LocalChannelOf<Kind> = LocalChannel<MessageOf<Kind>, WriteReplies>;

const ACK: WriteReply = { kind: 'ack' };
/** Batches and values above this size take longer, so they have a hedge delay of their own. */
const BULK_BYTES = 64 * 1024;

export function writeChannels(deps: RefreshDeps): WriteChannels {
  const channelOf: WriteChannels = (message) => (isBulk(message) ? bulk : channels[message.kind]);
  const relay = new DeltaRelay(deps.replicas);
  const channels = {
    summary: summaryChannel(deps),
    store: storeChannel(deps, channelOf),
    replicate: replicateChannel(deps, relay),
    hint: hintChannel(deps, relay),
    flush: flushChannel(deps),
    confirm: confirmChannel(deps),
    keep: keepChannel(deps),
  };
  const bulk = storeChannel(deps, channelOf);
  return channelOf;
}

function isBulk(message: WriteMessage): boolean {
  if (message.kind !== 'store') return false;
  const { change } = firstOf(message.entries).write;
  return message.isBatched || (change.kind === 'put' && change.value.length > BULK_BYTES);
}

type EntryOf<Message extends WriteMessage> = Message['entries'][number];

interface Codec<Message extends WriteMessage> {
  encode(out: ByteWriter, message: Message): void;
  /** Reads the reply for one write of the message. */
  decode(body: ByteReader, entry: EntryOf<Message>, message: Message, from: NodeId): WriteReply;
}

/** Encodes a message as one request for each write. */
function oneByOne<Message extends WriteMessage>(
  write: (out: ByteWriter, entry: EntryOf<Message>, message: Message) => void,
): Codec<Message>['encode'] {
  return (out, message) => {
    const { entries } = message;
    if (entries.length === 1) return write(out, firstOf<EntryOf<Message>>(entries), message);
    for (const entry of entries) {
      const start = out.beginBytes();
      write(out, entry, message);
      out.endBytes(start);
    }
  };
}

function asBlock(out: ByteWriter, { entries }: CopyMessage): void {
  const writes = entries.map(({ request }) => request);
  writeBlock(out, writes);
}

/** A lane's message is a batch of requests, and that of a single write is an ordinary one. */
function remote<Message extends SummaryMessage | StoreMessage | CopyMessage>(
  batcher: CallBatcher,
  codec: Codec<Message>,
): Pick<Channel<Message, WriteReplies>, 'encode' | 'call' | 'decode'> {
  return {
    encode: codec.encode,
    call(to, body, timeoutMs, done, { entries: { length }, hasColdKey }) {
      if (hasColdKey) batcher.callAlone(to, body, timeoutMs, done);
      else if (length === 1) batcher.call(to, body, timeoutMs, done);
      else batcher.callAll(to, body, length, timeoutMs, done);
    },
    decode: (body, message, from) =>
      ByPlace.of<EntryOf<Message>, WriteReply>(message.entries, (entry) => {
        if (message.entries.length === 1) return codec.decode(body, entry, message, from);
        const outcome = nextOutcome(body);
        if (outcome.kind !== 'reply') return { kind: 'failed', failure: failureOfCall(outcome) };
        try {
          return codec.decode(outcome.body, entry, message, from);
        } catch (error) {
          return failedWith(error);
        }
      }),
  };
}

/** Errors: the given one, if it must stop the process. */
function failedWith(error: unknown): WriteReply {
  if (error instanceof InvariantViolation) throw error;
  const failure = failureOfError(error);
  return failure === undefined ? { kind: 'thrown', error } : { kind: 'failed', failure };
}

const acknowledged = (entries: readonly Placed[]): WriteReplies => ByPlace.of(entries, () => ACK);

const summaryChannel = ({ summaries, batched, store }: StoreDeps): ChannelOf<'summary'> => ({
  hedge: new HedgeDelay(WRITES),
  local({ entries, ofHints }, _, listener) {
    const replyFor = (entry: SummaryReader): WriteReply => {
      try {
        return { kind: 'summary', summary: summaries.of(summaryRequestOf(entry, ofHints)) };
      } catch (error) {
        return failedWith(error);
      }
    };
    if (entries.length > 1) store.preload(entries.map(({ task }) => task.write));
    listener.done(ByPlace.of(entries, replyFor));
  },
  ...remote<SummaryMessage>(batched.summary, {
    encode: oneByOne((out, entry, { ofHints }) => writeSummaryRequest(out, summaryRequestOf(entry, ofHints))),
    decode: (body) => ({ kind: 'summary', summary: readSummary(body) }),
  }),
});

function summaryRequestOf({ task: { write, firstSentMs } }: SummaryReader, ofHints: boolean): SummaryRequest {
  const { epoch, partition, key, change, idempotencyKey: name } = write;
  return { epoch, partition, key, purpose: purposeOf(change), name, firstSentMs, ofHints };
}

function storeChannel(deps: RefreshDeps, channels: WriteChannels): ChannelOf<'store'> {
  const { store: batcher } = deps.batched;
  const { encode, call, decode } = remote<StoreMessage>(batcher, {
    encode: oneByOne((out, { write }, { mode }) => writeStoreRequest(out, { write, mode })),
    decode: (body, _, { view }) => readStoreReply(body, view),
  });
  return {
    hedge: new HedgeDelay(WRITES),
    local(message, timeoutMs, listener) {
      const replies: WriteReplies = new ByPlace();
      storeLane(deps, channels, message, message.entries, timeoutMs, {
        replied: (entry, reply) => replies.set(entry, reply),
        failed: (entry, error) => replies.set(entry, failedWith(error)),
        ended: () => listener.done(replies),
      });
    },
    encode,
    call(to, body, timeoutMs, done, message) {
      if (message.isBatched) call(to, body, timeoutMs, done, message);
      else batcher.callAlone(to, body, timeoutMs, done, message.entries.length);
    },
    decode,
  };
}

const replicateChannel = (deps: StoreDeps, relay: DeltaRelay): ChannelOf<'replicate'> => ({
  abandonsSuspects: true,
  local: notToSelf,
  measured({ entries }, tookMs, nowMs, from) {
    for (const _ of entries) deps.latencies.record('writes', from, tookMs, nowMs);
  },
  ...remote<MessageOf<'replicate'>>(deps.batched.replicate, {
    encode: asBlock,
    decode(body, { request }, { isCatchUp }, from) {
      if (body.remaining === 0) return ACK;
      // An owner that got a delta names all writes of the partition that it lacks.
      const lacking = readLackingWrites(body);
      const ofKey = deps.replicas.of(request.partition).dotLog.writesTo(request.key, lacking);
      return ofKey?.length === 0 ? ACK : { kind: 'behind', deltas: relay.deltasFor(from, request, isCatchUp, lacking) };
    },
  }),
});

const hintChannel = (deps: StoreDeps, relay: DeltaRelay): ChannelOf<'hint'> => ({
  local: notToSelf,
  ...remote<MessageOf<'hint'>>(deps.batched.hint, {
    encode: asBlock,
    decode(body, { request }, { isCatchUp }, from) {
      if (body.remaining === 0) return ACK;
      return { kind: 'behind', deltas: relay.deltasFor(from, request, isCatchUp, readBehindReply(body)) };
    },
  }),
});

const flushChannel = (deps: StoreDeps): LocalChannelOf<'flush'> => ({
  local({ entries, sequence, durability }, _, listener) {
    deps.store.durable(sequence, durability).then(
      () => listener.done(acknowledged(entries)),
      (error: unknown) => listener.failed(new StoreError('storage-failed', messageOf(error))),
    );
  },
  measured({ entries, asOwner }, tookMs, nowMs) {
    if (asOwner) for (const _ of entries) deps.latencies.record('writes', deps.self, tookMs, nowMs);
  },
});

const confirmChannel = ({ replicas }: StoreDeps): LocalChannelOf<'confirm'> => ({
  local({ entries }, _, listener) {
    for (const { write, written } of entries)
      if (written.unconfirmed.length > 0) replicas.confirmed.add(write.key, written.unconfirmed);
    listener.done(acknowledged(entries));
  },
});

const keepChannel = (deps: StoreDeps): LocalChannelOf<'keep'> => ({
  local({ entries, owner }, _, listener) {
    const keep = (entry: StoredWrite): WriteReply => {
      try {
        if (!mayBeDeleted(deps.currentView(), entry.write))
          deps.hints.addOptional(owner, entry.write, missedWrite(deps, owner, entry));
        return ACK;
      } catch (error) {
        // No request is left to fail.
        if (!(error instanceof StoreError)) throw error;
        return failedWith(error);
      }
    };
    listener.done(ByPlace.of(entries, keep));
  },
});

/** This node's hint lacks the operations of other coordinators. Without their deltas, it would need the whole value. */
function missedWrite(
  { hints, replicas }: StoreDeps,
  owner: MemberNumber,
  { write: address, written }: StoredWrite,
): MissedWrite {
  const { filled, delta, sentDots } = written;
  if (delta === undefined || !replicas.deltas.areKeptFor(filled)) return written;
  const seen = hints.extensibleContext(owner, address.key);
  if (seen === undefined || canMergeDelta(delta, sentDots, seen)) return written;
  const deltas = replicas.deltasOf(
    address,
    addDots(subtract(filled.context, seen), [...sentDots, ...dotsOfSiblings(delta.siblings)]),
  );
  return deltas === undefined ? written : { filled, delta: deltas.container, sentDots: [...dotsIn(deltas.dots)] };
}

function notToSelf(): never {
  invariant(false, 'a coordinator has the write already');
}
