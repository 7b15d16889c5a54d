import { Hono } from 'hono';
import { invariant } from '../../../core/invariant.ts';
import { quorumProblem } from '../../../core/quorum/quorum-spec.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { batchDemand, FEW_KEYS_MAX, smallBatchDemand } from '../../serving/admission/demand.ts';
import { longestWaitMs } from '../../serving/admission/work-kinds.ts';
import { OPERATION_BYTES } from '../../serving/operation-window.ts';
import { bucketTtlHeaders } from '../data/kv-response.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { batchBytesMax, batchValuesMax } from '../http-limits.ts';
import { allow } from '../middleware/allow.ts';
import { batchParameters } from '../request/query-parameters.ts';
import { collectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import type { RequestHeaders } from '../request/request-headers.ts';
import { badHeader, mediaTypeOf, rejectContentEncoding } from '../request/request-headers.ts';
import { BATCH_PREFIX, decodeBucket } from '../request/request-target.ts';
import { backlogCheck, defaultTimeoutMs, takeTurn } from '../request/request-turn.ts';
import { rejectConditionalWrite } from '../request/write-condition.ts';
import { LINES_TYPE } from '../response/representations.ts';
import { type BatchFormat, JSON_FORMAT, MESSAGE_PACK } from './batch-format.ts';
import { type BatchItem, readItems } from './batch-items.ts';
import { sendOutcomes, ValueRoom } from './batch-response.ts';
import { BatchRunner } from './batch-runner.ts';
import { streamLines } from './batch-stream.ts';
import { type ItemOutcome, withoutValues } from './item-outcome.ts';
import { serveShared } from './shared-batch.ts';

/** Encoding the response to more items is long work. They are also worth sorting: a partition then has several. */
const SMALL_BATCH_ITEMS = 128;

/** The token must allow each item: `BatchRunner` checks that. */
export const batchRoutes = new Hono<Environment>().post('/v1/batch/:bucket', allow('token'), nodeHandler(serve));

/** Serves many operations in one request, in the format in which they were sent. */
async function serve(http: HttpContext, ctx: RequestContext): Promise<void> {
  rejectConditionalWrite(ctx.headers);
  const bucket = decodeBucket(ctx.path.slice(BATCH_PREFIX.length));
  const parameters = batchParameters(ctx.query);
  checkQuorums(http, bucket, parameters);
  rejectItemHeaders(ctx.headers);
  rejectContentEncoding(ctx.headers, 'bodies');
  const type = mediaTypeOf(ctx.headers);
  const runner = new BatchRunner(http, ctx, bucket, parameters);
  if (type === LINES_TYPE && !parameters.isShared) return streamLines(runner);
  const format = [JSON_FORMAT, MESSAGE_PACK].find((known) => known.type === type);
  if (format !== undefined) return parameters.isShared ? serveShared(runner, format) : serveBatch(runner, format);
  const expected = parameters.isShared
    ? `a shared request must be ${JSON_FORMAT.type} or ${MESSAGE_PACK.type}`
    : `a batch must be ${JSON_FORMAT.type}, ${MESSAGE_PACK.type} or ${LINES_TYPE}`;
  throw new StoreError('unsupported-media-type', expected, { field: 'Content-Type' });
}

/** Ignoring these headers would break retry detection or overwrite values. */
function rejectItemHeaders({ causalContext, idempotencyKey, meta }: RequestHeaders): void {
  const reject = (field: string, itemField: string): never => {
    throw badHeader(field, `in a batch each item has its own ${field}, as \`${itemField}\``);
  };
  if (causalContext !== undefined) reject('Causal-Context', 'context');
  if (idempotencyKey !== undefined) reject('Idempotency-Key', 'idempotencyKey');
  if (meta !== undefined) reject(`Quorate-Meta-${meta[0]?.[0]}`, 'meta');
}

/** Checks the request's quorums, so that a mistyped one is noticed even if no item uses it. */
function checkQuorums(http: HttpContext, bucket: string, { r, pr, w, pw }: ReturnType<typeof batchParameters>): void {
  if (r === undefined && pr === undefined && w === undefined && pw === undefined) return;
  const { n } = http.api.cluster();
  const defaults = http.api.bucket(bucket);
  const check = (name: 'r' | 'w', total = defaults[name], owners: typeof total = 0): void => {
    const problem = quorumProblem({ total, owners }, n);
    if (problem === undefined) return;
    const field = problem.part === 'total' ? name : `p${name}`;
    throw new StoreError('bad-parameter', `${field}: ${problem.reason}`, { field });
  };
  check('r', r, pr);
  check('w', w, pw);
}

async function serveBatch(runner: BatchRunner, format: BatchFormat): Promise<void> {
  const { http, ctx, bucket, parameters } = runner;
  const { limits, clock } = http.options;
  const body = await collectBody(http, ctx, batchBytesMax(limits), {
    checkLoad: backlogCheck(http, bucket, batchDemand),
  });
  const arrivedMs = clock.monotonicMs();
  runner.placeMs = arrivedMs;
  const sent = await parseInTurn(runner, format, body);
  http.budget.takeMore(ctx, sent.length * OPERATION_BYTES);
  const items = await readItems(runner, sent);
  const defaultMs = defaultTimeoutMs(http, body.length);
  if (items.some(({ change }) => change !== undefined)) {
    const waitMsMax = longestWaitMs('batches', parameters.timeoutMs, defaultMs);
    await waitForDisk(http, ctx, body.length, arrivedMs + waitMsMax - clock.monotonicMs());
  }
  const ofBucket = items.some(({ change }) => change === undefined) ? bucketTtlHeaders(http, bucket) : [];
  const running = runAll(runner, items, defaultMs + ctx.deadline.extensionSince(arrivedMs, ctx));
  ctx.permit?.release();
  const done = await running;
  const failed = done.find((outcome) => outcome.kind === 'failed');
  http.api.slowBulk.noteBatch(bucket, items.length, arrivedMs, failed?.error.code);
  if (items.length > SMALL_BATCH_ITEMS) await http.tickBudget.nextStep();
  sendOutcomes(runner, format, done, ofBucket);
}

/**
 * Only parsing shows whether a short body has few keys. One that has more waits again, as bulk work, and is parsed
 * again then: its items would take far more memory meanwhile than its bytes do.
 */
async function parseInTurn(runner: BatchRunner, format: BatchFormat, body: Buffer): Promise<readonly unknown[]> {
  const { http, ctx, bucket, parameters } = runner;
  const parse = () => format.read(body, batchValuesMax(http.options.limits));
  const small = smallBatchDemand(bucket, body.length);
  if (small !== undefined) await takeTurn(http, ctx, small, parameters.timeoutMs);
  let items = small && parse();
  if (items !== undefined && items.length <= FEW_KEYS_MAX) {
    runner.admittedKeys = FEW_KEYS_MAX;
    return items;
  }
  const turn = takeTurn(http, ctx, batchDemand(bucket, body.length), parameters.timeoutMs);
  if (turn !== undefined) items = undefined;
  await turn;
  return items ?? parse();
}

/** Waits for a disk that is behind, without a seat. Errors: `overloaded`. */
async function waitForDisk(http: HttpContext, ctx: RequestContext, bytes: number, waitMsMax: number): Promise<void> {
  const mayStart = http.writeThrottle.take(bytes, { waitMsMax });
  if (mayStart === undefined) return;
  ctx.permit?.release();
  if (await mayStart) return;
  const details = { outcome: 'not_applied', retryable: true, retryAfterS: 1 } as const;
  throw new StoreError('overloaded', 'batches outpace the disk', details);
}

function runAll(runner: BatchRunner, items: readonly BatchItem[], defaultMs: number): Promise<readonly ItemOutcome[]> {
  if (items.length === 0) return Promise.resolve([]);
  const outcomes: ItemOutcome[] = new Array(items.length);
  let left = items.length;
  const room = new ValueRoom(runner);
  const keys = items.map(({ key }) => key);
  const order = keys.length > SMALL_BATCH_ITEMS ? runner.http.api.keys.servingOrder(runner.bucket, keys) : keys.keys();
  return new Promise((resolve) => {
    for (const index of order) {
      const item = items[index];
      invariant(item !== undefined, 'the order has the indexes of the items');
      runner.run(item, defaultMs, (outcome) => {
        // If the values do not fit into the response, only their item fails: others may be applied writes.
        const error = room.take(outcome);
        outcomes[index] = error === undefined ? outcome : withoutValues(outcome, error);
        if (--left === 0) resolve(outcomes);
      });
    }
  });
}
