/** The items of a transaction, as its coordinator checks and prepares them, and their results. */

import { ByteWriter } from '../../core/bytes.ts';
import { timestampMs } from '../../core/causality/timestamp.ts';
import { compareKeys, type ObjectKey, objectKey } from '../../core/ids.ts';
import { isPaged } from '../../core/pages/head.ts';
import { TRANSACTION_KEYS_MAX } from '../../core/transaction-limits.ts';
import { NO_CONTENT } from '../../core/versions/version.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { ItemResult, NamedKey, TransactionItem } from '../../replication/coordinator/api.ts';
import { requireView, ttlMsOf } from '../../replication/coordinator/coordinator-deps.ts';
import { IncrementUpdate } from '../linearizable/paxos/increment-update.ts';
import { type LinearizableWrite, receiptOf } from '../linearizable/paxos/linearizable-write.ts';
import type { LinearizableOutcome } from '../linearizable/proposer/key-queues.ts';
import { refusalOf } from '../linearizable/requests/counters.ts';
import { patchRefusal } from '../linearizable/requests/patches.ts';
import { changeOf, type LinearizableDeps, unmetCondition, valueIn } from '../linearizable/requests/requests.ts';
import { NO_WRITE } from './steps.ts';

export interface Item extends NamedKey {
  /** In the request. */
  readonly index: number;
  readonly stored: ObjectKey;
  /** Of a check or a read, only the condition counts. */
  readonly write: LinearizableWrite;
  readonly isWrite: boolean;
}

/**
 * Returns the items in the order of their keys. Each write gets the transaction's name, and a digest of all items as
 * its tag. Errors: bad-parameter, wrong-type.
 */
export function itemsOf(deps: LinearizableDeps, sent: readonly TransactionItem[], name: string): readonly Item[] {
  if (sent.length < 1 || sent.length > TRANSACTION_KEYS_MAX)
    throw badItems(`expected 1 to ${TRANSACTION_KEYS_MAX} items, not ${sent.length}`);
  const items = sent.map((one, index) => itemOf(deps, one, index)).sort((a, b) => compareKeys(a.stored, b.stored));
  const twice = items.find((item, at) => item.stored === items[at - 1]?.stored);
  if (twice !== undefined) throw errorOf(twice, badItems('an earlier item has the same key: expected each key once'));
  const tag = digestOf(deps, items);
  return items.map((item) => (item.isWrite ? { ...item, write: { ...item.write, idempotencyKey: name, tag } } : item));
}

function itemOf(deps: LinearizableDeps, sent: TransactionItem, index: number): Item {
  const { bucket, key, condition, change } = sent;
  const item = { index, bucket, key, stored: objectKey(bucket, key) };
  if (change === undefined) return { ...item, write: { ...NO_WRITE, condition }, isWrite: false };
  const request = { ...sent, change, timeoutMs: 0, context: undefined, returnValue: false };
  try {
    if (change.kind === 'put' && isPaged(change)) throw badItems('a large collection cannot be put by a transaction');
    const ttlMs = ttlMsOf(requireView(deps), request);
    return { ...item, write: { ...NO_WRITE, change: changeOf(deps, request), condition, ttlMs }, isWrite: true };
  } catch (error) {
    throw errorOf(item, error);
  }
}

/** Like the digest of a single write, it omits conditions and expiries. */
function digestOf({ checksum32, versions }: LinearizableDeps, items: readonly Item[]): number {
  const out = new ByteWriter();
  for (const { stored, isWrite, write } of items) {
    const { change } = write;
    out.string(stored).string(isWrite ? change.kind : '');
    if (isWrite) out.u32((change.kind === 'update' ? (change.digest ?? 0) : versions.digest({ change })) >>> 0);
  }
  return checksum32(out.view()) >>> 0;
}

export const badItems = (detail: string): StoreError =>
  new StoreError('bad-parameter', detail, { field: 'items', outcome: 'not_applied', retryable: false });

/** The error of one item, as that of its transaction. A bug stays as it is. */
export function errorOf({ index }: Pick<Item, 'index'>, error: unknown): unknown {
  if (!(error instanceof StoreError)) return error;
  return new StoreError(
    error.code,
    `item ${index}: ${error.message}`,
    { ...error.details, item: index },
    { cause: error },
  );
}

/** Why the item's condition does not hold, or its update has changed nothing. */
export function refusalIn({ write: { change, condition } }: Item, outcome: LinearizableOutcome): StoreError {
  const found = valueIn(outcome.current);
  if (outcome.verdict === 'unmet') return unmetCondition(condition, found);
  return change instanceof IncrementUpdate ? refusalOf(change, found) : patchRefusal(outcome);
}

/** Undefined if the outcome lacks the receipt of the item's write. */
export function resultIn({ write }: Item, outcome: LinearizableOutcome | undefined): ItemResult | undefined {
  const receipt = receiptOf(outcome?.current, write);
  if (receipt === undefined) return undefined;
  if (write.change.kind === 'delete') return { kind: 'deleted' };
  const { dot, timestamp: fencingToken, sum } = receipt;
  return {
    kind: 'written',
    written: { ...NO_CONTENT, dot, timestampMs: timestampMs(fencingToken), fencingToken },
    sum,
  };
}

export const inOrderOfRequest = (items: readonly Item[]): readonly Item[] =>
  items.toSorted((a, b) => a.index - b.index);
