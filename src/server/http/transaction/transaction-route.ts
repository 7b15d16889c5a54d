import { Hono } from 'hono';
import { sum } from '../../../core/lists.ts';
import { RECORDS_BUCKET } from '../../../core/ring/record-keys.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { ItemResult } from '../../../replication/coordinator/api.ts';
import { batchDemand, costOfBytes, transactionDemand } from '../../serving/admission/demand.ts';
import { OPERATION_BYTES } from '../../serving/operation-window.ts';
import { type BatchFormat, JSON_FORMAT, MESSAGE_PACK } from '../batch/batch-format.ts';
import { needsJson } from '../batch/batch-response.ts';
import { itemResponse, valueBytesOf, withFencing } from '../batch/item-outcome.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { batchBytesMax, batchValuesMax } from '../http-limits.ts';
import { allow } from '../middleware/allow.ts';
import { transactionParameters } from '../request/query-parameters.ts';
import { collectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import {
  ageOf,
  badHeader,
  checkWriteHeaders,
  mediaTypeOf,
  type RequestHeaders,
  traceparentOf,
} from '../request/request-headers.ts';
import { TRANSACTION_PATH } from '../request/request-target.ts';
import { backlogCheck, defaultTimeoutMs, takeTurn } from '../request/request-turn.ts';
import { etagOf, prefersExactJson } from '../response/representations.ts';
import { sendBytes } from '../response/response.ts';
import { checkRights, checkSizes, ITEMS_LIMIT, type ParsedItem, parseItems, sentBytesOf } from './transaction-items.ts';

/** The token must allow each item: `checkRights`. */
export const transactionRoutes = new Hono<Environment>().post(TRANSACTION_PATH, allow('token'), nodeHandler(serve));

/** A transaction that has been checked and admitted. */
interface Admitted {
  readonly http: HttpContext;
  readonly ctx: RequestContext;
  readonly items: readonly ParsedItem[];
  readonly format: BatchFormat;
  /** The client's, if it has sent one. */
  readonly timeoutMs: number | undefined;
}

async function serve(http: HttpContext, ctx: RequestContext): Promise<void> {
  const { timeoutMs } = transactionParameters(ctx.query);
  const format = checkHeaders(ctx.headers);
  const { limits, clock } = http.options;
  // Only the parsed body names buckets. So large bodies wait for their parsing in a flow of their own.
  const checkLoad = backlogCheck(http, RECORDS_BUCKET, batchDemand);
  const body = await collectBody(http, ctx, batchBytesMax(limits), { checkLoad });
  const arrivedMs = clock.monotonicMs();
  if (costOfBytes(body.length) > 0) await takeTurn(http, ctx, batchDemand(RECORDS_BUCKET, body.length), timeoutMs);
  const items = await parseItems(http, format.read(body, batchValuesMax(limits), ITEMS_LIMIT));
  const [first] = items;
  if (first === undefined) return respond({ http, ctx }, format, []);
  ctx.keysInBody = items.map(({ bucket, key, change }) => ({ bucket, key, isWrite: change !== undefined }));
  checkRights(http, ctx, items);
  http.budget.takeMore(ctx, items.length * OPERATION_BYTES);
  await takeTurn(http, ctx, transactionDemand(first.bucket, items.length, sum(items.map(sentBytesOf))), timeoutMs);
  await checkSizes(http, ctx, items);
  checkRights(http, ctx, items);
  const request = { http, ctx, items, format, timeoutMs };
  try {
    await (first.isGet ? read(request) : write(request));
    noteEnd(request, first, arrivedMs, undefined);
  } catch (error) {
    if (error instanceof StoreError) noteEnd(request, first, arrivedMs, error);
    throw error;
  }
}

function noteEnd(
  { http, ctx, items }: Admitted,
  { bucket, key }: ParsedItem,
  arrivedMs: number,
  error: StoreError | undefined,
): void {
  const success = items.some(({ change }) => change !== undefined) ? 'applied' : 'read';
  http.metrics.transactions[error === undefined ? success : (error.details.outcome ?? 'not_applied')]++;
  const ended = { bucket, key, items: items.length, code: error?.code, traceparent: traceparentOf(ctx.headers) };
  http.api.slowBulk.noteTransaction(ended, arrivedMs);
}

/** Returns the format of the body. Ignoring a header that belongs to an item could overwrite a value. */
function checkHeaders(headers: RequestHeaders): BatchFormat {
  const { ifMatch, ifNoneMatch, ifUnmodifiedSince, causalContext, meta } = headers;
  const ofItems = {
    'If-Match': ifMatch,
    'If-None-Match': ifNoneMatch,
    'If-Unmodified-Since': ifUnmodifiedSince,
    'Causal-Context': causalContext,
    'Quorate-Meta-*': meta,
  };
  for (const [field, value] of Object.entries(ofItems))
    if (value !== undefined)
      throw badHeader(field, `${field}: expected none, since each item has its own condition and metadata`);
  checkWriteHeaders(headers);
  ageOf(headers);
  const format = [JSON_FORMAT, MESSAGE_PACK].find(({ type }) => type === mediaTypeOf(headers));
  if (format !== undefined) return format;
  const expected = `a transaction must be ${JSON_FORMAT.type} or ${MESSAGE_PACK.type}`;
  throw new StoreError('unsupported-media-type', expected, { field: 'Content-Type' });
}

async function read(request: Admitted): Promise<void> {
  const { http, ctx, items } = request;
  const timeoutMs = ctx.deadline.leftForRead(request.timeoutMs, http.options.limits.requestTimeoutMs);
  const results = await http.api.keys.getTogether({ keys: items, timeoutMs });
  checkRights(http, ctx, items);
  const outcomes = results.map((result) => withFencing({ kind: 'read', result }, http.creation));
  http.budget.takeMore(ctx, sum(outcomes.map(valueBytesOf)));
  const format = prefersExactJson(ctx.headers.accept, outcomes, needsJson) ? JSON_FORMAT : request.format;
  const responses = outcomes.map((outcome) => itemResponse(outcome, format.valueFields));
  respond(request, format, responses);
}

async function write(request: Admitted): Promise<void> {
  const { http, ctx, items, format } = request;
  const { headers, deadline } = ctx;
  const result = await http.api.keys.transact({
    items,
    idempotencyKey: headers.idempotencyKey,
    ageMs: deadline.ageNow(ageOf(headers)),
    timeoutMs: deadline.leftForChange(request.timeoutMs, defaultTimeoutMs(http, ctx.heldBytes)),
  });
  // The writes were applied, so a client that has lost its token meanwhile still learns that, but no counter's value.
  const maySeeSums = http.guard?.rejection(ctx) === undefined;
  const responses = result.items.map((one) => responseOf(one, http.creation, maySeeSums));
  respond(request, format, responses);
}

const DONE = { status: 204 };
const LOST = { status: 204, lost: true };

function responseOf(result: ItemResult, creation: string, maySeeSums: boolean): object {
  if (result.kind !== 'written') return result.kind === 'lost' ? LOST : DONE;
  const { written, sum } = result;
  const fencing = { etag: etagOf(creation, [written], 'value'), fence: written.fencingToken };
  if (sum === undefined) return { ...DONE, ...fencing };
  return maySeeSums ? { status: 200, ...fencing, sum } : LOST;
}

function respond({ http, ctx }: Pick<Admitted, 'http' | 'ctx'>, format: BatchFormat, items: readonly object[]): void {
  sendBytes(ctx, 200, [...http.newHeaders(), 'Content-Type', format.type], format.write(items));
}
