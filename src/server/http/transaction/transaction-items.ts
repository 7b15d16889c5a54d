/** The items of a transaction are those of a batch, each with its bucket, and checks. */

import { PATCH_STEP_BYTES } from '../../../core/patches/patch.ts';
import { isJsonObject } from '../../../core/text/exact-json.ts';
import { TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX } from '../../../core/transaction-limits.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { TransactionItem } from '../../../replication/coordinator/api.ts';
import {
  type BatchItem,
  badField,
  checkedFields,
  checkOversized,
  FIELDS,
  inItems,
  itemLimits,
  itemOf,
  itemPermission,
  textOf,
} from '../batch/batch-items.ts';
import type { HttpContext } from '../http-context.ts';
import type { RequestContext } from '../request/request-context.ts';
import { checkBucket } from '../request/request-target.ts';
import { conditionIn } from '../request/write-condition.ts';

export interface ParsedItem extends BatchItem, Pick<TransactionItem, 'bucket' | 'condition'> {
  readonly isGet: boolean;
}

export const ITEMS_LIMIT = { name: 'transaction', itemsMax: TRANSACTION_KEYS_MAX };

/** The fields of a batch's item that a transaction's lacks, and why. */
const UNWANTED: Readonly<Record<string, string>> = {
  idempotencyKey: 'the header Idempotency-Key names the whole transaction',
  r: 'a transaction always needs majorities',
  context: 'linearizable buckets have no causal contexts: send ifMatch',
};

const TRANSACTION_FIELDS = Object.fromEntries(
  Object.entries({ ...FIELDS, check: FIELDS.delete }).map(([op, names]) => [
    op,
    ['bucket', ...names.filter((name) => !(name in UNWANTED))],
  ]),
);

/** Checks all that needs neither a token nor a read. Errors: 400 or `value-too-large`, with `item` if one is to blame. */
export async function parseItems(http: HttpContext, sent: readonly unknown[]): Promise<readonly ParsedItem[]> {
  const items: ParsedItem[] = [];
  let [bytes, patchBytes] = [0, 0];
  for (const [index, one] of sent.entries()) {
    const item = forItem(index, () => besides(items, parseItem(http, one)));
    items.push(item);
    bytes += sentBytesOf(item);
    if (bytes > TRANSACTION_BYTES_MAX) {
      const detail = `items: expected at most ${TRANSACTION_BYTES_MAX} bytes of values and patches together`;
      throw new StoreError('value-too-large', detail, { field: 'items' });
    }
    patchBytes += item.change?.kind === 'patch' ? sentBytesOf(item) : 0;
    if (patchBytes < PATCH_STEP_BYTES) continue;
    patchBytes = 0;
    await http.tickBudget.nextStep();
  }
  return items;
}

export const sentBytesOf = ({ change }: ParsedItem): number =>
  change?.kind === 'put' ? change.value.length : change?.kind === 'patch' ? Buffer.byteLength(change.text) : 0;

/** Errors: as `readItem`. */
function parseItem(http: HttpContext, sent: unknown): ParsedItem {
  const unwanted = isJsonObject(sent) ? Object.keys(UNWANTED).find((name) => name in sent) : undefined;
  if (unwanted !== undefined) throw badField(unwanted, `expected none, since ${UNWANTED[unwanted]}`);
  const fields = checkedFields(sent, TRANSACTION_FIELDS);
  const { op, type } = fields;
  const bucket = checkBucket(textOf(fields, 'bucket'));
  if (op === 'update' && type !== 'counter') throw badField('type', 'expected counter');
  const item = itemOf(op === 'check' ? { ...fields, op: 'delete' } : fields, itemLimits(http, bucket));
  const condition = conditionOf(http, item);
  if (op === 'check' && condition === undefined) throw badField('', 'a check needs ifMatch or ifNoneMatch');
  return { ...item, bucket, change: op === 'check' ? undefined : item.change, condition, isGet: op === 'get' };
}

function conditionOf(http: HttpContext, { headers }: BatchItem): ParsedItem['condition'] {
  try {
    return conditionIn(headers, http.creation);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw badField(error.details.field === 'If-Match' ? 'ifMatch' : 'ifNoneMatch', error.message);
  }
}

function besides(earlier: readonly ParsedItem[], item: ParsedItem): ParsedItem {
  const same = earlier.findIndex(({ bucket, key }) => key === item.key && bucket === item.bucket);
  if (same >= 0) throw badField('key', `item ${same} has the same key: expected each key once`);
  if (item.isGet !== (earlier[0] ?? item).isGet)
    throw badField('op', 'expected only gets, or none: read first, and then send the ETags as conditions');
  return item;
}

/** Errors: `forbidden`, for the first item that the token does not allow; `unauthorized`. */
export function checkRights(http: HttpContext, ctx: RequestContext, items: readonly ParsedItem[]): void {
  const { guard } = http;
  if (guard === undefined) return;
  for (const [index, item] of items.entries()) {
    try {
      guard.check(ctx, () => itemPermission(item.bucket, item));
    } catch (error) {
      throw error instanceof StoreError && error.code === 'forbidden' ? ofItem(index, error) : error;
    }
  }
}

/** Reads the keys whose new values exceed their bucket's limit. Errors: those of `checkOversized`. */
export async function checkSizes(http: HttpContext, ctx: RequestContext, items: readonly ParsedItem[]): Promise<void> {
  for (const [index, item] of items.entries()) {
    if (item.oversized === undefined) continue;
    await checkOversized({ http, ctx, bucket: item.bucket }, item).catch((error: unknown) => {
      throw error instanceof StoreError && error.code === 'value-too-large' ? ofItem(index, error) : error;
    });
  }
}

function forItem<T>(index: number, parse: () => T): T {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    // 414 would blame the URL.
    throw ofItem(index, error, error.code === 'key-too-long' ? 'bad-key' : error.code);
  }
}

function ofItem(index: number, error: StoreError, code = error.code): StoreError {
  const { message, details } = inItems(index, error);
  return new StoreError(code, message, { ...details, item: index });
}
