/** What travels between nodes, as far as tests tell it apart. */

import { unpack } from 'msgpackr';
import { ByteReader, ByteWriter } from '../../src/core/bytes.ts';
import { requestsOf } from '../../src/platform/rpc/batch-handler.ts';
import { ENVELOPE, markedFormat } from '../../src/platform/rpc/envelope.ts';
import { readBlock } from '../../src/replication/replica/messages/block.ts';
import { METHOD } from './methods.ts';

/** The method of a request; undefined for everything else. */
export const requestMethod = (message: Uint8Array): number | undefined => requestOf(message)?.method;

/** Undefined for everything that is no request. */
export function requestOf(message: Uint8Array): { readonly method: number; readonly body: ByteReader } | undefined {
  const reader = new ByteReader(withoutHeader(message));
  if (reader.u8() !== ENVELOPE.request) return undefined;
  reader.u32();
  reader.varint();
  const method = reader.u8();
  reader.varint();
  return { method, body: new ByteReader(reader.rest()) };
}

/** The number of requests in the message of a batch method. Only for senders with the latest folder format. */
export function requestCount({ method, body }: NonNullable<ReturnType<typeof requestOf>>): number {
  return (method === METHOD.replicateAll || method === METHOD.hintAll ? readBlock(body) : requestsOf(body)).length;
}

/** The id that a request shares with its reply. */
export function callIdOf(message: Uint8Array): number {
  const reader = new ByteReader(withoutHeader(message));
  reader.u8();
  reader.u32();
  return reader.varint();
}

/** The method of a notice; undefined for everything else. */
export function noticeMethod(message: Uint8Array): number | undefined {
  const envelope = withoutHeader(message);
  return envelope[0] === ENVELOPE.notice ? envelope[1] : undefined;
}

/** The message after its sender's clocks, the mark of an upgraded sender, and the deadline. */
function withoutHeader(message: Uint8Array): Uint8Array {
  const reader = new ByteReader(message);
  reader.varint();
  if (markedFormat(reader.peekVarint()) !== undefined) reader.u8();
  for (const wrapper of [ENVELOPE.led, ENVELOPE.due]) {
    if (reader.peekVarint() !== wrapper) continue;
    reader.u8();
    reader.varint();
  }
  return reader.rest();
}

/** The request as its receiver sees it if its clock has stood still: with all of its time left. */
export function withoutDeadline(message: Uint8Array): Uint8Array {
  const timestamp = new ByteReader(message).varint();
  return new ByteWriter().varint(timestamp).raw(withoutHeader(message)).copy();
}

export const isReply = (message: Uint8Array): boolean => withoutHeader(message)[0] === ENVELOPE.reply;
export const isNotice = (message: Uint8Array): boolean => withoutHeader(message)[0] === ENVELOPE.notice;

export const noticeBody = (message: Uint8Array): Uint8Array => withoutHeader(message).subarray(2);

export const isHeartbeat = (message: Uint8Array): boolean => noticeMethod(message) === METHOD.heartbeat;

/** Tells that a bucket or key has changed. */
export const isChanged = (message: Uint8Array): boolean => noticeMethod(message) === METHOD.changed;

/** A notice of the metadata group. */
export const isPropertyFetch = (message: Uint8Array): boolean => requestMethod(message) === METHOD.fetchProperties;
export const isRaft = (message: Uint8Array): boolean => noticeMethod(message) === METHOD.raft;

/** What a node asks the leader of the metadata group to put into the log. */
export const isProposal = (message: Uint8Array): boolean => {
  if (!isRaft(message)) return false;
  const body: unknown = unpack(noticeBody(message));
  return typeof body === 'object' && body !== null && 'kind' in body && body.kind === 'propose';
};
