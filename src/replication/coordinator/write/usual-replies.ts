/** Which replies keep a write in its lane, and what a message's outcome means for one write. */

import { versionBytes } from '../../../core/causality/container.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Effect, Failed, Replied } from '../driver/machine.ts';
import type { Placed } from './by-place.ts';
import type { StoredWrite, WriteMessage, WriteReplies, WriteReply } from './write-messages.ts';

/** Beside the write's value: enough for the head of its version, its metadata and its receipts. */
const EXTRA_BYTES_MAX = 2048;

/** Each kind of message has one kind of usual reply, so all usual replies to it lead to the same step. */
export function isUsual(reply: WriteReply): boolean {
  switch (reply.kind) {
    case 'summary':
      return !reply.summary.hasWrite && !reply.summary.mayHaveForgotten && !reply.summary.isPartial;
    case 'stored':
      return isSmall(reply);
    default:
      return reply.kind === 'ack' || reply.kind === 'applied';
  }
}

/** A key with large siblings would delay the others, and enlarge their message without a limit. */
function isSmall({ write: { change }, written }: StoredWrite): boolean {
  return versionBytes(written.filled.siblings) <= (change.kind === 'put' ? change.value.length : 0) + EXTRA_BYTES_MAX;
}

export type WriteOutcome =
  | Replied<WriteMessage, Exclude<WriteReply, { kind: 'failed' | 'thrown' }>>
  | Failed<WriteMessage>;

/** The outcome of a message for one of its writes. Errors: the bug that the write has met. */
export function outcomeFor(
  write: Placed,
  event: Replied<WriteMessage, WriteReplies> | Failed<WriteMessage>,
): WriteOutcome {
  if (event.kind === 'failure') return event;
  const { from, message, ms } = event;
  const reply = event.reply.get(write);
  if (reply.kind === 'thrown') throw reply.error;
  return reply.kind === 'failed'
    ? { kind: 'failure', from, message, ms, ...reply.failure }
    : { kind: 'reply', from, message, ms, reply };
}

/**
 * If the node has returned the write because its key is cold, sends it there again in a message of its own, which may
 * wait for the disk. Undefined for any other outcome.
 */
export function resentIfCold({ place }: Placed, outcome: WriteOutcome): Effect<WriteMessage, never> | undefined {
  if (outcome.kind !== 'failure' || outcome.cause !== 'cold-key') return undefined;
  return { kind: 'send', to: outcome.from, message: aloneWith(place, outcome.message) };
}

function aloneWith<Message extends WriteMessage>(place: number, message: Message): Message {
  return { ...message, entries: message.entries.filter((entry) => entry.place === place), hasColdKey: true };
}

/** The reply for a write, of the kind that the first write of its lane has got. */
export function replyOf<Kind extends WriteReply['kind']>(
  kind: Kind,
  replies: WriteReplies,
  write: Placed,
): Extract<WriteReply, { kind: Kind }> {
  const reply = replies.get(write);
  invariant(reply.kind === kind, 'the writes of a lane get replies of one kind');
  return reply as Extract<WriteReply, { kind: Kind }>;
}
