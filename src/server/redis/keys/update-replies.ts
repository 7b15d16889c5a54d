/**
 * The replies to an update, on their way from the key's coordinator to the client's node. They travel as RESP, so that
 * large ones are passed on without decoding. This file decodes those that the node acts on, and no other file does.
 */

import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { WriteResult } from '../../../replication/coordinator/api.ts';
import type { Step } from '../commands/command.ts';
import { Encoded, Failure, inOnePiece, LongReply, Members, OK, type Reply } from '../protocol/reply.ts';
import { isRejectedTogether } from '../protocol/size-errors.ts';
import { withPublications } from '../pubsub/publications.ts';

/** The replies to an update of `count` steps. After a hedge, there may be only the short reply in its receipt. */
export function repliesOf({ updated }: WriteResult, count: number): readonly Reply[] {
  if (updated?.reply !== undefined) return decodeReplies(updated.reply);
  return repliesFromShortReply(updated?.shortReply ?? UNKNOWN, count);
}

/**
 * No reply is empty. So an empty one marks the end, and the messages of scripts follow. Last come the steps that scripts
 * have taken.
 */
export function encodeReplies(texts: readonly string[], publications: Uint8Array | undefined, steps = 0): Uint8Array {
  const out = new ByteWriter();
  for (const text of texts) out.latin1(text);
  if (publications !== undefined || steps > 0) out.varint(0).bytes(publications ?? new Uint8Array());
  if (steps > 0) out.varint(Math.ceil(steps));
  return out.copy();
}

/** The steps that the update's scripts have taken at the key's coordinator. The client's flow pays for them. */
export function scriptStepsOf({ updated }: WriteResult): number {
  if (updated?.reply === undefined) return 0;
  const source = new ByteReader(updated.reply);
  while (source.remaining > 0 && source.bytes().length > 0);
  if (source.remaining > 0) source.bytes();
  return source.remaining > 0 ? source.varint() : 0;
}

export function decodeReplies(encoded: Uint8Array): readonly Reply[] {
  const source = new ByteReader(encoded);
  const replies: Reply[] = [];
  while (source.remaining > 0) {
    const text = source.latin1();
    if (text === '') return withPublications(replies, source.bytes());
    replies.push(decodeReply(text));
  }
  return replies;
}

/** The short reply of replies that do not fit in it. */
export const UNKNOWN = 0;
const ALL_OK = 1;
const NULL = 2;
const FIRST_NUMBER = 16;

/** Encodes `OK`, null or a small number in 32 bits. They are stored with the write, and give a retry its reply. */
export function shortReplyOf(texts: readonly string[]): number {
  if (texts.every((text) => text === '+OK\r\n')) return ALL_OK;
  const reply = texts.length > 1 ? undefined : decodeReply(texts[0] ?? '');
  if (reply === null) return NULL;
  return typeof reply === 'number' && reply >= 0 && reply + FIRST_NUMBER < 2 ** 32 ? reply + FIRST_NUMBER : UNKNOWN;
}

const REPLY_LOST = new Failure('ERR the command was applied, but its reply was lost with a node: do not retry it');

export function repliesFromShortReply(shortReply: number, count: number): readonly Reply[] {
  if (shortReply === ALL_OK) return Array.from({ length: count }, () => OK);
  if (shortReply === NULL) return [null];
  return shortReply < FIRST_NUMBER ? Array.from({ length: count }, () => REPLY_LOST) : [shortReply - FIRST_NUMBER];
}

/** Decodes errors, `OK`, null, and integers of up to 15 digits, which a `number` holds exactly. */
function decodeReply(text: string): Reply {
  if (text === '+OK\r\n') return OK;
  if (text === '$-1\r\n' || text === '_\r\n') return null;
  if (text[0] === ':' && text.length <= 18) return Number(text.slice(1, -2));
  return text[0] === '-' ? new Failure(text.slice(1, -2)) : new Encoded(text);
}

/** The members in a reply to `SMEMBERS`. It is encoded if it was long, or was part of an update. */
export function membersIn(reply: Reply): readonly Reply[] {
  if (reply instanceof LongReply) return membersIn(inOnePiece(reply));
  if (reply instanceof Members) return reply.all;
  if (!(reply instanceof Encoded)) return [];
  const { text } = reply;
  const members: string[] = [];
  // The first line has the number of members. Each member follows a line with its length.
  for (let at = text.indexOf('\n') + 1; at < text.length; ) {
    const start = text.indexOf('\n', at) + 1;
    const end = start + Number(text.slice(at + 1, start - 2));
    members.push(text.slice(start, end));
    at = end + 2;
  }
  return members;
}

/** Whether all writes were rejected for the size of the value or of their replies, although some may fit alone. */
export function areRejectedTogether(steps: readonly Step[], replies: readonly Reply[]): boolean {
  return (
    replies.some(isRejectedTogether) &&
    steps.every(({ command }, at) => !command.isWrite || isRejectedTogether(replies[at]))
  );
}
