import { ByteReader, decoded } from '../core/bytes.ts';
import type { NodeId } from '../core/ids.ts';
import type { Calls } from '../rpc/calls.ts';

/** A question about one partition. */
export interface PartitionQuestion {
  /** In the order in which they are asked. */
  readonly owners: readonly NodeId[];
  /** How many of them were asked. */
  asked: number;
  /** How many more must respond. */
  missing: number;
}

/**
 * Asks the owners of many partitions, with one message to each node. Initially, as many owners of a partition are asked as must respond. Once `ask`
 * has resolved for all of these, the next ones replace those that failed or are slow, until none are left.
 *
 * Requests for one key do not use this, since they cannot wait for the slowest. A read asks the next owner as soon as one fails
 * (`eventual/read-operation.ts`). A write goes to all at once, and to fallbacks (`eventual/write-operation.ts`). In linearizable buckets, fallbacks
 * do not count, and one question follows another (`agreed/owners-questions.ts`).
 */
export async function askOwners<Question extends PartitionQuestion>(
  questions: readonly Question[],
  ask: (owner: NodeId, those: readonly Question[], attempt: number) => Promise<unknown>,
): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    const asked = new Map<NodeId, Question[]>();
    for (const question of questions) {
      const next = question.owners.slice(question.asked, question.asked + question.missing);
      question.asked += next.length;
      for (const owner of next) asked.set(owner, [...(asked.get(owner) ?? []), question]);
    }
    if (asked.size === 0) return;
    await Promise.all(Array.from(asked, ([owner, those]) => ask(owner, those, attempt)));
  }
}

/** Undefined if the owner does not respond in time, or refuses. */
export function askOwner<Reply>(
  calls: Calls,
  owner: NodeId,
  method: number,
  request: Uint8Array,
  withinMs: number,
  read: (body: ByteReader) => Reply,
): Promise<Reply | undefined> {
  return new Promise((resolve) =>
    calls.call(owner, method, request, withinMs, (outcome) => {
      // The message's buffer is reused after this call.
      const reply = outcome.kind === 'reply' ? Uint8Array.from(outcome.body.rest()) : undefined;
      resolve(reply && decoded(() => read(new ByteReader(reply))));
    }),
  );
}
