import { ByteReader, tryDecode } from '../core/bytes.ts';
import type { NodeId } from '../core/ids.ts';
import type { Calls } from '../rpc/calls.ts';

export interface PartitionQuery {
  /** In the order in which they are queried. */
  readonly owners: readonly NodeId[];
  queried: number;
  /** How many more must respond. */
  missing: number;
}

/**
 * Scatter-gather over many partitions, with one message to each node. It queries as many owners as must reply. Once
 * `send` has resolved for all of them, the next owners replace those that failed or are slow, until none are left.
 *
 * Requests for a single key cannot wait for the slowest node, and do not use this.
 */
export async function queryOwners<Query extends PartitionQuery>(
  queries: readonly Query[],
  send: (owner: NodeId, batch: readonly Query[], attempt: number) => Promise<unknown>,
): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    const byOwner = new Map<NodeId, Query[]>();
    for (const query of queries) {
      const next = query.owners.slice(query.queried, query.queried + query.missing);
      query.queried += next.length;
      for (const owner of next) byOwner.set(owner, [...(byOwner.get(owner) ?? []), query]);
    }
    if (byOwner.size === 0) return;
    await Promise.all(Array.from(byOwner, ([owner, batch]) => send(owner, batch, attempt)));
  }
}

/** Undefined if the owner does not respond in time, or rejects the request. */
export function callOwner<Reply>(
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
      resolve(reply && tryDecode(() => read(new ByteReader(reply))));
    }),
  );
}
