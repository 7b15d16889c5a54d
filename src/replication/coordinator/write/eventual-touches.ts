/**
 * A client's touch of a key in an eventual bucket (rule latest-touch-wins): a read, and then a write for the values
 * that it found.
 */

import { dotSetOf } from '../../../core/causality/dot-set.ts';
import { NO_TIMESTAMP, type Timestamp } from '../../../core/causality/timestamp.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { type GetResult, type WriteRequest, type WriteResult, withReadFallbacks } from '../api.ts';
import { readEventual } from '../read/eventual-reads.ts';
import { checkedTask, type EventualDeps, runWrite } from './eventual-writes.ts';
import { withFields } from './read-before-write.ts';

/**
 * The value may be replaced or deleted between the read and the write. The owner that finds so may not have flushed
 * that change yet (rule reply-after-flush), so the touch reads again instead of passing the error on.
 */
const ATTEMPTS_MAX = 3;

/** Errors: not-found, wrong-type, not-supported, and those of reads and writes. */
export async function touchEventual(deps: EventualDeps, request: WriteRequest): Promise<WriteResult> {
  if (request.idempotencyKey !== undefined) {
    const detail = 'Idempotency-Key: a touch needs none, and only linearizable buckets accept one';
    throw new StoreError('not-supported', detail, { field: 'Idempotency-Key', outcome: 'not_applied' });
  }
  const endMs = deps.clock.monotonicMs() + request.timeoutMs;
  const leftMs = (): number => Math.floor(endMs - deps.clock.monotonicMs());
  for (let attempt = 1; ; attempt++) {
    const read = await readValues(deps, { ...request, timeoutMs: leftMs() });
    await deps.touchedBuckets.ensureMarked(request.bucket, Math.max(1, leftMs()));
    if (leftMs() < 1)
      throw new StoreError('deadline-exceeded', 'the read used up the timeout; nothing was stored', NOT_APPLIED);
    try {
      return await touchAll(deps, { ...request, timeoutMs: leftMs() }, read);
    } catch (error) {
      if (attempt === ATTEMPTS_MAX || leftMs() < 1 || !mayHaveLostValue(error)) throw error;
    }
  }
}

const NOT_APPLIED = { outcome: 'not_applied', retryable: true } as const;

const mayHaveLostValue = (error: unknown): boolean =>
  error instanceof StoreError &&
  error.details.outcome === 'not_applied' &&
  (error.code === 'not-found' || error.code === 'quorum-impossible');

type ReadValues = Pick<GetResult, 'siblings' | 'quorum'>;

async function readValues(deps: EventualDeps, request: WriteRequest): Promise<ReadValues> {
  const { bucket, key, timeoutMs, r, sloppy, traceparent } = request;
  const read = readEventual(deps, { bucket, key, timeoutMs, r, sloppy, traceparent });
  const { siblings, quorum } = await read.catch((error: unknown) => {
    if (!(error instanceof StoreError)) throw error;
    throw new StoreError(error.code, error.message, { ...error.details, outcome: 'not_applied' }, { cause: error });
  });
  const details = { outcome: 'not_applied', retryable: false, epoch: quorum.epoch } as const;
  if (siblings.length === 0) throw new StoreError('not-found', 'the key does not exist', details);
  const type = siblings.find(({ merged }) => merged !== undefined)?.merged?.type;
  if (type === undefined) return { siblings, quorum };
  throw new StoreError('wrong-type', `the key holds a ${type}: send the ttl with one of its operations`, details);
}

/** The result has no context: the client has seen no value that it could replace. */
async function touchAll(
  deps: EventualDeps,
  request: WriteRequest,
  { siblings: values, quorum: read }: ReadValues,
): Promise<WriteResult> {
  const task = checkedTask(deps, request, 0);
  const latest = Math.max(...values.map(({ touchedAt = NO_TIMESTAMP }) => touchedAt)) as Timestamp;
  const write = withFields(task.write, {
    context: dotSetOf(values.map(({ dot }) => dot)),
    timestamp: deps.summaries.timestampAfter(task.write.key, latest),
  });
  const { durable, quorum } = await runWrite(deps, request, { ...task, write });
  return { context: '', durable, quorum: withReadFallbacks(quorum, read.fallbacks) };
}
