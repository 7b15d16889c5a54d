/** The two formats of a transaction, and of a batch that is sent whole. */

import { stringifyExact, withExactNumbers } from '../../../core/text/exact-json.ts';
import type { ValueFields } from '../../../keys/sibling-json.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { jsonValue } from '../../../platform/encoding/json-value.ts';
import { binaryValue, packDocument } from '../../../platform/encoding/message-pack.ts';
import { BATCH_ITEMS_MAX } from '../http-limits.ts';
import { readMessagePack } from '../request/message-pack.ts';
import { parseJson, withoutBom } from '../request/request-body.ts';
import { JSON_TYPE, MESSAGE_PACK_TYPE } from '../response/representations.ts';
import { isMapUpdate, withExactOperation } from './batch-items.ts';

export interface BatchFormat {
  readonly type: string;
  readonly valueFields: ValueFields;
  /** The items of a request, unchecked. */
  read(body: Buffer, valuesMax: number, limit?: ItemsLimit): readonly unknown[];
  /** The body of a response. */
  write(items: readonly object[]): Buffer;
}

interface ItemsLimit {
  /** What errors call the request. */
  readonly name: string;
  readonly itemsMax: number;
}

const OF_BATCH: ItemsLimit = { name: 'batch', itemsMax: BATCH_ITEMS_MAX };

export const JSON_FORMAT: BatchFormat = {
  type: JSON_TYPE,
  valueFields: jsonValue,
  read: jsonItems,
  write: (items) => Buffer.from(stringifyExact({ items })),
};

export const MESSAGE_PACK: BatchFormat = {
  type: MESSAGE_PACK_TYPE,
  valueFields: binaryValue,
  read: (body, valuesMax, limit) => itemsOf(readMessagePack(body, valuesMax), limit),
  write: (items) => packDocument({ items: items.map(withIntegerFence) }),
};

/** Fencing tokens exceed 32 bits, so msgpackr writes them as floats unless they are BigInts. */
const withIntegerFence = (item: object): object =>
  'fence' in item ? { ...item, fence: BigInt(Number(item.fence)) } : item;

function jsonItems(body: Buffer, valuesMax: number, limit?: ItemsLimit): readonly unknown[] {
  const batch = parseJson(body, 'body', valuesMax);
  const items = itemsOf(batch, limit);
  if (!items.some(isMapUpdate)) return items;
  const exact = itemsOf(withExactNumbers(batch, withoutBom(body).toString()));
  return items.map((item, i) => withExactOperation(item, exact[i]));
}

function itemsOf(batch: unknown, { name, itemsMax } = OF_BATCH): readonly unknown[] {
  if (typeof batch !== 'object' || batch === null || Array.isArray(batch))
    throw new StoreError('bad-body', 'the body: expected {"items":[...]}');
  const other = Object.keys(batch).find((field) => field !== 'items');
  if (other !== undefined) throw new StoreError('bad-body', `${other}: a ${name} has only items`, { field: other });
  const items = 'items' in batch ? batch.items : undefined;
  if (Array.isArray(items) && items.length <= itemsMax) return items;
  throw new StoreError('bad-body', `items: expected a list of at most ${itemsMax}`, { field: 'items' });
}
