import type { ByteReader } from '../../core/bytes.ts';
import type { Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import type { CallOutcome, Calls } from '../../platform/rpc/calls.ts';
import type { Method } from '../../platform/rpc/method.ts';

export interface MemberQuery<T> {
  readonly method: Method;
  readonly body?: Uint8Array;
  readonly withinMs: number;
  /** Members that count as timed out without being asked. Default: none. */
  readonly isSkipped?: (node: NodeId) => boolean;
  /** This node's own reply. */
  readonly own: () => T | Promise<T>;
  readonly read: (body: ByteReader) => T | undefined;
}

export type MemberReply<T> =
  | { readonly node: NodeId; readonly reply: T }
  | { readonly node: NodeId; readonly failure: CallFailure };

export type CallFailure = Exclude<CallOutcome, { readonly kind: 'reply' }> | { readonly kind: 'unreadable' };

/** Scatter-gather: queries all members in parallel, and returns their replies in the same order. */
export function queryMembers<T>(
  { self, calls }: { readonly self: NodeId; readonly calls: Calls },
  members: readonly Member[],
  { method, body = new Uint8Array(0), withinMs, isSkipped, own, read }: MemberQuery<T>,
): Promise<readonly MemberReply<T>[]> {
  const query = async (node: NodeId): Promise<MemberReply<T>> => {
    if (node === self) return { node, reply: await own() };
    if (isSkipped?.(node)) return { node, failure: { kind: 'failed', reason: 'timeout' } };
    const outcome = await calls.request(node, method, body, withinMs);
    if (outcome.kind !== 'reply') return { node, failure: outcome };
    const reply = read(outcome.body);
    return reply === undefined ? { node, failure: { kind: 'unreadable' } } : { node, reply };
  };
  return Promise.all(members.map(({ id }) => query(id)));
}
