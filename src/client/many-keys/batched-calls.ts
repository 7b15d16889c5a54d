import type { ReadOptions } from '../calls/call-options.ts';
import type { SentOptions } from '../calls/client-calls.ts';
import { checkBucketAndKey } from '../calls/object-path.ts';
import type { ReadResult, WriteResult } from '../values/results.ts';
import type { SentItem } from './batch.ts';
import type { BatchedCall, BatchedResult } from './call-batcher.ts';

/** `KeyOrder` for a call that has yet to line up, and `CallBatcher` for one that has its turn already. */
interface Batching {
  add(call: BatchedCall): Promise<BatchedResult>;
}

/** Makes a get as an item of a batch. `alone`: makes it as a request of its own. */
export async function readInBatch(
  batching: Batching,
  bucket: string,
  key: string,
  { r, pr, sloppy, timeoutMs, signal }: ReadOptions,
  alone: (options: ReadOptions) => Promise<ReadResult>,
): Promise<ReadResult> {
  checkBucketAndKey(bucket, key);
  const options = { r, pr, sloppy, timeoutMs, signal };
  const result = await batching.add({ bucket, item: { op: 'get', key }, options, alone: () => alone(options) });
  if (result.kind === 'written') throw new TypeError('a read was answered as a write');
  return result;
}

/** Makes a write as an item of a batch. `alone`: makes it as a request of its own. */
export async function writeInBatch(
  batching: Batching,
  bucket: string,
  item: SentItem,
  given: SentOptions,
  alone: (options: SentOptions) => Promise<WriteResult>,
): Promise<WriteResult> {
  checkBucketAndKey(bucket, item.key);
  const { w, pw, sloppy, timeoutMs, signal, isFirstAttempt } = given;
  const options = { w, pw, sloppy, timeoutMs, signal, ...(isFirstAttempt !== undefined && { isFirstAttempt }) };
  const written = async () => ({ kind: 'written', ...(await alone(given)) }) as const;
  const { kind: _, ...result } = await batching.add({ bucket, item, options, alone: written });
  return result;
}
