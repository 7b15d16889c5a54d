/**
 * The Paxos messages from a proposer to the owners of a linearizable key.
 *
 *     prepare  a ballot, or none to only read; and the baseline: the ballot of the version that the proposer has
 *              -> the prior promise, and the accepted version if it is later than the baseline; or a nack
 *     accept   a version -> nothing, or a nack (the higher ballot)
 *     floor    a timestamp, for a partition -> the owner's causal clock, once it rejects all ballots up to it
 */

import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { readDot, writeDot } from '../../../core/causality/dot.ts';
import type { Sibling } from '../../../core/causality/sibling-list.ts';
import type { Timestamp } from '../../../core/causality/timestamp.ts';
import { epoch, partition } from '../../../core/ids.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replica/messages/key-address.ts';
import { defineMethod } from '../../../rpc/method.ts';
import type { PromiseReply } from '../paxos/acceptor.ts';
import { compareToBaseline, expandReply } from '../paxos/acceptor.ts';
import { type Ballot, readBallot, writeBallot } from '../paxos/ballot.ts';

/** Paxos phase 1. */
export const PREPARE = defineMethod('promise', 10, { batchId: 14, hasEpoch: true, latencyOf: 'reads' });
/** Paxos phase 2. */
export const ACCEPT = defineMethod('accept', 11, { batchId: 15, hasEpoch: true, latencyOf: 'writes' });
/** Makes an acceptor reject all lower ballots of a partition. */
export const RAISE_FLOOR = defineMethod('floor', 23, { hasEpoch: true });

export interface PrepareRequest extends KeyAddress {
  /** {@link NO_BALLOT}: only return the state. */
  readonly ballot: Ballot;
  /** The ballot of the version that the proposer has. The reply omits a version that is no later. */
  readonly baseline: Ballot;
}

export interface AcceptRequest extends KeyAddress {
  readonly version: Sibling;
}

export function writePrepareRequest(out: ByteWriter, address: KeyAddress, ballot: Ballot, baseline: Ballot): void {
  writeAddress(out, address);
  writeBallot(out, ballot);
  writeBallot(out, baseline);
}

/** Avoids a spread, which would take longer than the decoding. */
export function readPrepareRequest(source: ByteReader): PrepareRequest {
  const { epoch, partition, key } = readAddress(source);
  const request = { epoch, partition, key, ballot: readBallot(source), baseline: readBallot(source) };
  source.end();
  return request;
}

const NACK = 0;
const EARLIER = 1;
const SAME = 2;
const LATER = 3;

export function writeNack(out: ByteWriter, nack: Ballot): void {
  writeBallot(out.u8(NACK), nack);
}

export function writePromiseReply(out: ByteWriter, { promised, accepted }: PromiseReply, baseline: Ballot): void {
  const comparison = compareToBaseline(baseline, accepted);
  if (accepted !== undefined && comparison === 'later') {
    writeBallot(out.u8(LATER), promised);
    writeDot(out, accepted.dot);
    out.raw(accepted.version);
  } else writeBallot(out.u8(comparison === 'same' ? SAME : EARLIER), promised);
}

/** `baseline`: the version whose ballot was in the request. Errors: DecodeError. */
export function readPromiseReply(source: ByteReader, baseline: Sibling | undefined): PromiseReply | Ballot {
  const kind = source.u8();
  const ballot = readBallot(source);
  if (kind === NACK) return ballot;
  if (kind > LATER) throw new DecodeError(`a vote of kind ${kind}`);
  if (kind !== LATER) return expandReply(baseline, kind === SAME ? 'same' : 'earlier', ballot);
  return { promised: ballot, accepted: { dot: readDot(source), version: Uint8Array.from(source.rest()) } };
}

export function writeAcceptRequest(out: ByteWriter, address: KeyAddress, { dot, version }: Sibling): void {
  writeAddress(out, address);
  writeDot(out, dot);
  out.raw(version);
}

/** The version is a view into the source. */
export function readAcceptRequest(source: ByteReader): AcceptRequest {
  const { epoch, partition, key } = readAddress(source);
  return { epoch, partition, key, version: { dot: readDot(source), version: source.rest() } };
}

/** Returns the nack. An empty reply means accepted. */
export function readAcceptReply(source: ByteReader): Ballot | undefined {
  if (source.remaining === 0) return undefined;
  source.u8();
  return readBallot(source);
}

export interface FloorRequest extends Omit<KeyAddress, 'key'> {
  readonly floor: Timestamp;
}

export function writeFloorRequest(out: ByteWriter, { epoch, partition, floor }: FloorRequest): void {
  out.varint(epoch).varint(partition).varint(floor);
}

export function readFloorRequest(source: ByteReader): FloorRequest {
  const request = {
    epoch: epoch(source.varint()),
    partition: partition(source.varint()),
    floor: source.varint() as Timestamp,
  };
  source.end();
  return request;
}
