/** Messages that are published once a script or a transaction has taken effect. */

import { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import { CommandError, WrongArity } from '../commands/command-error.ts';
import { Publishing, type Reply } from '../protocol/reply.ts';
import { type Publication, readPublication, writePublication } from './messages.ts';

const KINDS: ReadonlyMap<string, Publication['kind']> = new Map([
  ['PUBLISH', 'channel'],
  ['SPUBLISH', 'shard'],
]);

export const isPublish = (name: string): boolean => KINDS.has(name);

/** The message of a command that {@link isPublish}. Errors: {@link CommandError}. */
export function publicationOf(name: string, args: readonly string[], bytesMax: number): Publication {
  const [channel, text, more] = args;
  if (channel === undefined || text === undefined || more !== undefined) throw new WrongArity(name);
  if (text.length > bytesMax) throw new CommandError(`ERR a message can have at most ${bytesMax} bytes`);
  return { kind: KINDS.get(name) ?? 'channel', channel, text };
}

/** The messages of the scripts among these replies, for the node of their client. Undefined if there are none. */
export function encodePublications(replies: readonly Reply[]): Uint8Array | undefined {
  let out: ByteWriter | undefined;
  for (const [at, reply] of replies.entries()) {
    if (!(reply instanceof Publishing)) continue;
    out ??= new ByteWriter();
    for (const one of reply.publications) writePublication(out.varint(at), one);
  }
  return out?.copy();
}

/** Joins the replies with what {@link encodePublications} has made of them. Errors: DecodeError. */
export function withPublications(replies: readonly Reply[], encoded: Uint8Array): readonly Reply[] {
  const byReply = replies.map((): Publication[] => []);
  for (const source = new ByteReader(encoded); source.remaining > 0; )
    byReply[source.varint()]?.push(readPublication(source));
  return replies.map((reply, at) => (byReply[at]?.length ? new Publishing(byReply[at], reply) : reply));
}
