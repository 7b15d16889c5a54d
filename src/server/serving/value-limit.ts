import type { NodeApi } from '../../admin/api.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Service } from './service.ts';

interface Limited {
  readonly api: Pick<NodeApi, 'bucket' | 'keys'>;
  readonly options: Pick<Service['options'], 'limits'>;
}

/** The size limit of values in the bucket: the node's, or the bucket's own if that is lower. */
export function valueBytesMax({ api, options }: Limited, bucket: string): number {
  return Math.min(options.limits.valueBytes, api.bucket(bucket).valueBytes);
}

/**
 * The size limit for a new value of the key. If the key has a value above the bucket's limit, because that was lowered
 * later, its size is the limit: so it can shrink step by step. This costs a read, so call it only for a value above
 * {@link valueBytesMax}.
 */
export async function valueBytesMaxOfKey(service: Limited, bucket: string, key: string): Promise<number> {
  try {
    const { siblings } = await service.api.keys.get({
      bucket,
      key,
      timeoutMs: service.options.limits.requestTimeoutMs,
    });
    // The read may have brought later properties.
    return Math.max(valueBytesMax(service, bucket), ...siblings.map(({ value }) => value.length));
  } catch (error) {
    if (error instanceof StoreError) return valueBytesMax(service, bucket);
    throw error;
  }
}
