/**
 * The Paxos messages from a proposer to the owners of a linearizable key.
 *
 *     prepare  a ballot, or none to only read; and the baseline: the ballot of the version that the proposer has
 *              -> the prior promise, and the accepted version if it is later than the baseline; or a nack
 *     accept   a version -> nothing, or a nack (the higher ballot)
 *     removal  as accept, with a removal that the version does not show (./removal-recorder.ts)
 *     floor    a timestamp, for a partition -> the owner's causal clock, once it rejects all ballots up to it
 *
 * In a promise and in an accept, the replies of a version precede it (./kept-replies.ts).
 */

import { type ByteReader, ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type Dot, readDot, writeDot } from '../../../core/causality/dot.ts';
import { writeDotSet } from '../../../core/causality/dot-set.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { type Epoch, epoch, type Partition, partition } from '../../../core/ids.ts';
import type { Removal } from '../../../core/key-change.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import type { RequestHandler } from '../../../platform/rpc/incoming.ts';
import { defineMethod } from '../../../platform/rpc/method.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replication/replica/messages/key-address.ts';
import type { PromiseReply } from '../paxos/acceptor.ts';
import { compareToBaseline, expandReply } from '../paxos/acceptor.ts';
import { type Ballot, isNack, NO_BALLOT, readBallot, writeBallot } from '../paxos/ballot.ts';
import type { Acceptors } from './acceptors.ts';
import { type KeptReplies, readReplies, type VersionReplies, writeReplies } from './kept-replies.ts';
import type { RemovalRecorder } from './removal-recorder.ts';

/** Paxos phase 1. */
export const PREPARE = defineMethod('promise', 10, {
  batchId: 14,
  hasEpoch: true,
  latencyOf: 'reads',
  keyOf: readAddress,
});
/** Paxos phase 2. */
export const ACCEPT = defineMethod('accept', 11, {
  batchId: 15,
  hasEpoch: true,
  latencyOf: 'writes',
  keyOf: readAddress,
});
/** Since folder format 11. */
export const ACCEPT_REMOVAL = defineMethod('acceptRemoval', 70, {
  batchId: 71,
  hasEpoch: true,
  latencyOf: 'writes',
  keyOf: readAddress,
});
/** Makes an acceptor reject all lower ballots of a partition. */
export const RAISE_FLOOR = defineMethod('floor', 23, { hasEpoch: true });

const out = new ByteWriter();
const ACCEPTED = new Uint8Array(0);
/** The index of a removal is its number in messages. */
const REMOVALS: readonly Removal[] = ['key', 'part'];

interface PaxosServer {
  readonly calls: Calls;
  readonly acceptors: Acceptors;
  readonly keptReplies: KeptReplies;
  readonly removals: RemovalRecorder;
  readonly store: Store;
}

/** Lets this node's acceptor answer the messages of other nodes. */
export function servePaxos({ calls, acceptors, keptReplies, removals, store }: PaxosServer): void {
  // Replies await a flush regardless of the cluster's durability: an owner that forgets its vote could vote twice.
  const flushed = (sequence: Sequence) => (sequence === 0 ? undefined : store.durable(sequence, 'flush'));

  calls.serve(PREPARE, (body, request) => {
    const address = readAddress(body);
    const ballot = readBallot(body);
    const baseline = readBallot(body);
    body.end();
    const { reply, sequence } = ballot === NO_BALLOT ? acceptors.read(address) : acceptors.prepare(address, ballot);
    // The version that a query finds is never proposed again, so it needs no replies.
    const repliesOf = ballot === NO_BALLOT ? undefined : (dot: Dot) => keptReplies.ofVersion(address.key, dot);
    writePromiseReply(out.reset(), reply, baseline, repliesOf);
    return sequence === 0 ? request.reply(out.view()) : request.replyAfter(flushed(sequence), out.copy());
  });

  const acceptHandler =
    (hasRemoval: boolean): RequestHandler =>
    (body, request) => {
      const address = readAddress(body);
      const removal = hasRemoval ? readRemoval(body) : undefined;
      const [replies, dot] = [readReplies(body), readDot(body)];
      // Even if this acceptor rejects the version, repair may bring it.
      if (replies !== undefined) keptReplies.keep(address.key, dot, replies);
      const { reply: nack, sequence } = acceptors.accept(address, { dot, version: body.rest() });
      if (nack !== undefined) writeBallot(out.reset().u8(NACK), nack);
      else if (removal !== undefined) removals.onAccepted(address, dot, removal);
      return request.replyAfter(flushed(sequence), nack === undefined ? ACCEPTED : out.copy());
    };
  calls.serve(ACCEPT, acceptHandler(false));
  calls.serve(ACCEPT_REMOVAL, acceptHandler(true));

  calls.serve(RAISE_FLOOR, (body, request) => {
    const fields = [epoch(body.varint()), partition(body.varint()), body.varint() as Timestamp] as const;
    body.end();
    writeDotSet(out.reset(), acceptors.raiseFloor(...fields));
    // The writes in the returned clock must be on disk too.
    return request.replyAfter(flushed(store.lastSequence), out.copy());
  });
}

export function writePrepareRequest(out: ByteWriter, address: KeyAddress, ballot: Ballot, baseline: Ballot): void {
  writeAddress(out, address);
  writeBallot(out, ballot);
  writeBallot(out, baseline);
}

const NACK = 0;
const EARLIER = 1;
const SAME = 2;
const LATER = 3;

export function writePromiseReply(
  out: ByteWriter,
  reply: PromiseReply | Ballot,
  baseline: Ballot,
  repliesOf?: (version: Dot) => VersionReplies | undefined,
): void {
  if (isNack(reply)) return writeBallot(out.u8(NACK), reply);
  const { promised, accepted } = reply;
  const comparison = compareToBaseline(baseline, accepted);
  if (accepted !== undefined && comparison === 'later') {
    writeBallot(out.u8(LATER), promised);
    writeReplies(out, repliesOf?.(accepted.dot));
    writeDot(out, accepted.dot);
    out.raw(accepted.version);
  } else writeBallot(out.u8(comparison === 'same' ? SAME : EARLIER), promised);
}

/** `baseline`: the version whose ballot was in the request. Errors: DecodeError. */
export function readPromiseReply(
  source: ByteReader,
  baseline: Sibling | undefined,
  onReplies?: (version: Dot, replies: VersionReplies) => void,
): PromiseReply | Ballot {
  const kind = source.u8();
  const ballot = readBallot(source);
  if (kind === NACK) return ballot;
  if (kind > LATER) throw new DecodeError(`a vote of kind ${kind}`);
  if (kind !== LATER) return expandReply(baseline, kind === SAME ? 'same' : 'earlier', ballot);
  const [replies, dot] = [readReplies(source), readDot(source)];
  if (replies !== undefined) onReplies?.(dot, replies);
  return { promised: ballot, accepted: { dot, version: Uint8Array.from(source.rest()) } };
}

export function writeAcceptRequest(
  out: ByteWriter,
  address: KeyAddress,
  { dot, version }: Sibling,
  replies: VersionReplies | undefined,
  removal: Removal | undefined,
): void {
  writeAddress(out, address);
  if (removal !== undefined) out.u8(REMOVALS.indexOf(removal));
  writeReplies(out, replies);
  writeDot(out, dot);
  out.raw(version);
}

function readRemoval(source: ByteReader): Removal {
  const removal = REMOVALS[source.u8()];
  if (removal === undefined) throw new DecodeError('an unknown removal');
  return removal;
}

/** Returns the nack. An empty reply means accepted. */
export function readAcceptReply(source: ByteReader): Ballot | undefined {
  if (source.remaining === 0) return undefined;
  source.u8();
  return readBallot(source);
}

export function writeFloorRequest(out: ByteWriter, epoch: Epoch, partition: Partition, floor: Timestamp): void {
  out.varint(epoch).varint(partition).varint(floor);
}
