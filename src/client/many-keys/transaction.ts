/** The items of a transaction, as a program gives them and as they are sent, and their results. */
import {
  checkConditions,
  type KeepTtlOption,
  namesOf,
  type PutOptions,
  RESULT_FIELDS,
  rejectUnknown,
} from '../calls/call-options.ts';
import { contextOf, isConditional, sentConditions } from '../calls/conditions.ts';
import { definedFields } from '../calls/defined-fields.ts';
import { checkBucketAndKey } from '../calls/object-path.ts';
import { badOption, ClientError } from '../client-error.ts';
import { badResponse, fieldsOf, type NodeResponse } from '../requests/response.ts';
import type { SentPatch } from '../values/patches.ts';
import {
  factsOf,
  type MissingResult,
  type ValueResult,
  type WriteResult,
  type WrittenResult,
} from '../values/results.ts';
import type { StoredValue } from '../values/stored-value.ts';
import { checkItems, resultFields, resultOf, type SentItem, sentItem } from './batch.ts';

export interface BucketAndKey {
  readonly bucket: string;
  readonly key: string;
}

/** As an item of a batch, with its linearizable bucket. A `check` has only a condition. */
export type TransactionItem = BucketAndKey &
  (
    | ({ readonly op: 'put'; readonly value: StoredValue } & Pick<PutOptions, 'contentType' | 'meta'> &
        ItemCondition &
        ItemExpiry)
    | ({ readonly op: 'delete' | 'check' } & ItemCondition)
    | (CounterUpdate & ItemCondition & ItemExpiry & KeepTtlOption)
    | (SentPatch & Omit<ItemCondition, 'ifAbsent'> & ItemExpiry)
  );

/** `ifMatch: '*'` requires any value. A `context` requires that the key is as it was read, with a value or without. */
type ItemCondition = Pick<PutOptions, 'context' | 'ifMatch' | 'ifAbsent'>;
type ItemExpiry = Pick<PutOptions, 'ttl' | 'expires'>;

interface CounterUpdate {
  readonly op: 'update';
  readonly type: 'counter';
  readonly operation: {
    readonly increment: number;
    readonly min?: number | undefined;
    readonly max?: number | undefined;
  };
}

/** The result of an item with this `op`. */
export type TransactionResult<Op extends TransactionItem['op'] = TransactionItem['op']> = Op extends 'check'
  ? CheckedResult
  : (Op extends 'update' ? CounterResult : WrittenResult) | LostResult;

/** One result for each item, in the same order. */
export type TransactionResults<Items extends readonly TransactionItem[]> = {
  -readonly [Index in keyof Items]: TransactionResult<Items[Index]['op']>;
};

/** One result for each key, in the same order. */
export type ReadResults<Keys extends readonly BucketAndKey[]> = {
  -readonly [Index in keyof Keys]: ValueResult | MissingResult;
};

export interface CheckedResult {
  readonly kind: 'checked';
}

export interface CounterResult extends WrittenResult {
  /** The counter's value after this increment. */
  readonly sum: number;
}

/**
 * Only after a retry: the write was applied, but its key has forgotten the result, as after the deletion of its bucket.
 * Its `context` matches no value.
 */
export interface LostResult extends WriteResult {
  readonly kind: 'lost';
  readonly sum?: undefined;
}

export type SentTransactionItem = Omit<SentItem, 'op'> & BucketAndKey & { readonly op: SentItem['op'] | 'check' };

const OPS: readonly TransactionItem['op'][] = ['put', 'delete', 'update', 'patch', 'merge', 'check'];
const CHECK_FIELDS = [
  'op',
  ...namesOf<BucketAndKey & ItemCondition>()('bucket', 'key', 'context', 'ifMatch', 'ifAbsent'),
];
const OF_WHOLE = {
  idempotencyKey: 'it names the whole transaction: pass it as an option',
  writeR: 'a transaction always needs majorities',
};

/** Reads all items before it returns, except for values such as a `Blob`. Errors: `bad-...`, with `item`. */
export function sentTransactionItems(items: readonly TransactionItem[]): Promise<readonly SentTransactionItem[]> {
  return Promise.all(eachItem(items, sentTransactionItem));
}

/** Errors: `bad-...`, with `item`. */
export function sentGets(keys: readonly BucketAndKey[]): readonly SentTransactionItem[] {
  return eachItem(keys, (one) => {
    rejectUnknown(one, ['bucket', 'key'], []);
    checkBucketAndKey(one.bucket, one.key);
    return { op: 'get', bucket: one.bucket, key: one.key };
  });
}

function eachItem<Item, Sent>(items: readonly Item[], convert: (item: Item) => Sent): readonly Sent[] {
  if (!Array.isArray(items)) throw badOption(`expected a list of items, not ${typeof items}`);
  return Array.from(items, (one, item) => {
    try {
      return convert(one);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      throw new ClientError({ ...error.problem, detail: `items.${item}: ${error.problem.detail}`, item });
    }
  });
}

function sentTransactionItem(item: TransactionItem): SentTransactionItem | Promise<SentTransactionItem> {
  if (typeof item !== 'object' || item === null) throw badOption(`expected an object, not ${String(item)}`);
  const { bucket, key, op } = item;
  if (!OPS.includes(op)) {
    const advice = String(op) === 'get' ? ': read with getTogether' : '';
    throw badOption(`op: expected ${OPS.join(', ')}, not ${String(op)}${advice}`);
  }
  for (const [name, reason] of Object.entries(OF_WHOLE))
    if (Reflect.get(item, name) ?? false) throw badOption(`${name}: expected none, since ${reason}`);
  if (item.op === 'check') return sentCheck(item);
  const write = item as Exclude<TransactionItem, { op: 'delete' | 'check' }>;
  checkItems([write], ['bucket']);
  const sent = sentItem(bucket, write);
  return sent instanceof Promise ? sent.then((one) => ({ ...one, bucket })) : { ...sent, bucket, key };
}

function sentCheck(item: BucketAndKey & ItemCondition): SentTransactionItem {
  const { bucket, key } = item;
  rejectUnknown(item, CHECK_FIELDS, RESULT_FIELDS);
  checkBucketAndKey(bucket, key);
  checkConditions(item, 'write');
  if (!isConditional(item))
    throw badOption('a check needs ifMatch, ifAbsent, or the context of a read in a linearizable bucket');
  return { op: 'check', bucket, key, ...definedFields(sentConditions(item)) };
}

/** No ETag of a node looks like this. */
const LOST_CONTEXT = contextOf(undefined, '"lost"');

export function transactionResults(
  response: NodeResponse,
  items: readonly SentTransactionItem[],
): readonly (TransactionResult | ValueResult | MissingResult)[] {
  const results = resultFields(response, items.length);
  const facts = factsOf(response);
  return items.map(({ op, bucket, key }, index) => {
    const fields = fieldsOf(results[index]);
    if (op === 'check') return { kind: 'checked' };
    if (fields.lost === true) return { kind: 'lost', context: LOST_CONTEXT, facts };
    const result = resultOf(
      op,
      op === 'update' ? { ...fields, status: 204 } : fields,
      facts,
      response,
      `${bucket}/${key}`,
    );
    if (result.kind === 'failed' || result.kind === 'siblings')
      throw badResponse(response, `an item is ${result.kind}`);
    if (op !== 'update') return result;
    if (fields.sum === undefined) throw badResponse(response, 'a counter without its sum');
    return { ...result, sum: Number(fields.sum) };
  });
}
