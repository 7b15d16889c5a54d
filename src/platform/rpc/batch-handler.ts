/**
 * Batched requests, several of one kind in a message: see `Method.batch`. Requests are length-prefixed, unless they
 * form a block. So are replies: 0 means that the request was rejected, otherwise it is the length plus 1.
 */

import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import type { PeerError } from '../contracts/errors.ts';
import type { Logger } from '../contracts/ports.ts';
import { readError, writeError } from './envelope.ts';
import { IncomingRequest, type ReplySender, type RequestHandler, runHandler } from './incoming.ts';

const REPLY_BYTES_MAX = 16 * 1024 * 1024;
const TOO_LARGE: PeerError = { code: 'internal', message: 'the answers of one message are too large' };
const REJECTED = 0;
const REPLIED = 1;

/**
 * Serves each request of a batch separately. One message has all replies, once the last is ready and all that they
 * stored is durable: the writes of one event-loop tick share a flush.
 */
export function serveEach<Body>(
  requests: readonly Body[],
  batch: IncomingRequest,
  handler: RequestHandler<Body>,
  logger: Logger,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const replies = new Array<Uint8Array | PeerError>(requests.length);
    const flushes = new Set<Promise<void>>();
    const shared = { size: requests.length, flushes, cold: undefined };
    let open = requests.length;
    const onReply = (index: number, reply: Uint8Array | PeerError): void => {
      replies[index] = reply;
      if (--open > 0) return;
      const send = (): void => resolve(batch.reply(writeReplies(out.reset(), replies).view()));
      if (flushes.size === 0) send();
      else Promise.all(flushes).then(send).catch(reject);
    };
    const sender: ReplySender = {
      // Most replies are empty, and an empty copy takes 180 bytes. The others go into Node's shared pool.
      sendReply: ({ id }, body) => onReply(id, body.length === 0 ? body : Buffer.from(body)),
      sendFailure: ({ id }, error) => onReply(id, error),
    };
    const { from, nonce, method, deadlineMs } = batch;
    requests.forEach((body, index) => {
      const request = new IncomingRequest(sender, from, nonce, index, method, deadlineMs, shared);
      runHandler(handler, request, body, logger, onDone);
    });
  });
}

export function batchHandler(handler: RequestHandler, logger: Logger): RequestHandler {
  return (message, batch) => serveEach(requestsOf(message), batch, handler, logger);
}

const out = new ByteWriter();
const onDone = (): void => {};

/** Parses the requests of a message, in order. They are views of it. */
export function requestsOf(message: ByteReader): readonly ByteReader[] {
  const requests: ByteReader[] = [];
  do requests.push(new ByteReader(message.bytes()));
  while (message.remaining > 0);
  return requests;
}

/** Writes a batch's replies in order. Those that do not fit become errors that leave the outcome unknown. */
export function writeReplies(out: ByteWriter, replies: readonly (Uint8Array | PeerError)[]): ByteWriter {
  for (const one of replies) {
    const isTooMuch = one instanceof Uint8Array && out.length > 0 && out.length + one.length > REPLY_BYTES_MAX;
    const reply = isTooMuch ? TOO_LARGE : one;
    if (reply instanceof Uint8Array) out.varint(REPLIED + reply.length).raw(reply);
    else out.varint(REJECTED).bytes(writeError(reason.reset(), reply).view());
  }
  return out;
}

const reason = new ByteWriter();
const NOTHING = new ByteReader(new Uint8Array(0));

/** Reads the next reply of a batch: its body, or why the request was rejected. Errors: DecodeError. */
export function readReply(replies: ByteReader): ByteReader | PeerError {
  const length = replies.varint();
  if (length === REJECTED) return readError(new ByteReader(replies.bytes()));
  return length === REPLIED ? NOTHING : new ByteReader(replies.raw(length - REPLIED));
}

/** The next `count` replies of a batch, for {@link readReply}. Errors: DecodeError. */
export function nextReplies(replies: ByteReader, count: number): ByteReader {
  const start = replies.position;
  for (let left = count; left > 0; left--) {
    const length = replies.varint();
    replies.skip(length === REJECTED ? replies.varint() : length - REPLIED);
  }
  return new ByteReader(replies.source.subarray(start, replies.position));
}
