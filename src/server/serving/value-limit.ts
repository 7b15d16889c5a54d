import type { NodeApi } from '../../admin/api.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Bearer } from './guard.ts';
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
 * {@link valueBytesMax}. The result reveals the key's size, so only a client that may write the key gets it.
 * Errors: `unauthorized`, `forbidden`.
 */
export async function valueBytesMaxOfKey(
  service: Service,
  writer: Bearer,
  bucket: string,
  key: string,
): Promise<number> {
  service.guard?.check(writer, () => ({ kind: 'write', bucket, prefix: key }));
  const storedBytes = await largestValueBytes(service, bucket, key);
  service.recheckPermission(writer);
  // The read may have brought later properties.
  return Math.max(valueBytesMax(service, bucket), storedBytes);
}

/** 0 if the key is missing, or cannot be read. */
async function largestValueBytes(service: Limited, bucket: string, key: string): Promise<number> {
  try {
    const { siblings } = await service.api.keys.get({
      bucket,
      key,
      timeoutMs: service.options.limits.requestTimeoutMs,
    });
    return Math.max(0, ...siblings.map(({ value }) => value.length));
  } catch (error) {
    if (error instanceof StoreError) return 0;
    throw error;
  }
}
