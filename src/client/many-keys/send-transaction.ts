import type { Call } from '../calls/call.ts';
import type { TransactionOptions } from '../calls/call-options.ts';
import { type ClientCalls, type WriteId, writeHeaders, writeOnce } from '../calls/client-calls.ts';
import { withoutOutcome } from '../client-error.ts';
import { type NodeResponse, problemOf, writeProblemOf } from '../requests/response.ts';
import type { BucketAndKey } from './transaction.ts';

export interface EncodedTransaction extends Required<Pick<Call, 'headers' | 'body'>> {
  /** They choose the node, and whether the request needs a name. */
  readonly items: readonly (BucketAndKey & { readonly op: unknown })[];
}

export const isReadOnly = (items: EncodedTransaction['items']): boolean =>
  items.every(({ op }) => op === 'get' || op === 'check');

/** Resolves with a 200. One that writes is retried while its outcome is unknown, always under the same name. */
export async function sendTransaction(
  calls: ClientCalls,
  { items, headers, body }: EncodedTransaction,
  { timeoutMs, signal, idempotencyKey }: TransactionOptions,
): Promise<NodeResponse> {
  const [first] = items;
  const use = first && { bucket: first.bucket, key: first.key, prefersFirstOwner: true };
  const call = { method: 'POST', path: '/v1/transaction', headers, body, use, timeoutMs, signal } as const;
  if (isReadOnly(items)) {
    const response = await calls.send({ ...call, isRead: true, hedgeAs: 'transaction-read' });
    if (response.status === 200) return response;
    throw first?.op === 'get' ? withoutOutcome(problemOf(response)) : writeProblemOf(response);
  }
  const send = async ({ idempotencyKey, ...attempt }: WriteId): Promise<NodeResponse> => {
    const named = { ...headers, ...writeHeaders({ idempotencyKey }) };
    const response = await calls.send({ ...call, ...attempt, headers: named, hasIdempotencyKey: true });
    if (response.status === 200) return response;
    throw writeProblemOf(response);
  };
  return writeOnce(send, idempotencyKey);
}
