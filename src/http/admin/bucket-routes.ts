import { Hono } from 'hono';
import { validator } from 'hono/validator';
import { z } from 'zod';
import type { BucketsView, StoreApi } from '../../admin/api.ts';
import { parseTtl, TTL_FORMS } from '../../core/cluster/bucket-properties.ts';
import { StoreError } from '../../errors.ts';
import { fieldsOnly } from '../request/request-body.ts';
import { checkBucket } from '../request/request-target.ts';
import { allow } from './admission.ts';
import { type Environment, timeLeft } from './environment.ts';
import { quorumLevel } from './field-schemas.ts';
import { accept, CHANGE_QUERY } from './validation.ts';

function propertiesSchema(n: number, valueBytesMax: number) {
  return fieldsOnly({
    r: quorumLevel(n).exactOptional(),
    w: quorumLevel(n).exactOptional(),
    conflict: z.enum(['siblings', 'lww', 'refuse'], { error: 'expected siblings, lww or refuse' }).exactOptional(),
    ttl: z
      .string()
      .refine((text) => parseTtl(text) !== undefined, { error: `expected a time ${TTL_FORMS}` })
      .exactOptional(),
    valueBytes: z.int().min(1).max(valueBytesMax).exactOptional(),
  });
}

const bucketName = validator('param', ({ bucket }) => ({ bucket: checkBucket(bucket) }));

export const bucketRoutes = new Hono<Environment>()
  .basePath('/v1/buckets')
  .get('/', allow('admin'), accept(), async (c) => {
    const { api, options } = c.env.http;
    return c.json(await allBuckets(api, options.limits.requestTimeoutMs));
  })
  .get('/:bucket', allow('admin'), accept(), bucketName, (c) =>
    c.json(c.env.http.api.bucket(c.req.valid('param').bucket)),
  )
  .put('/:bucket', allow('admin'), bucketName, accept({ query: CHANGE_QUERY, body: propertiesSchema }), async (c) => {
    const { bucket } = c.req.valid('param');
    await c.env.http.api.putBucket(bucket, c.req.valid('json'), timeLeft(c, c.req.valid('query').timeout));
    return c.body(null, 204);
  });

async function allBuckets(api: StoreApi, timeoutMs: number): Promise<BucketsView> {
  const buckets = api.buckets();
  try {
    const { names, isAll } = await api.keys.unconfiguredBuckets(timeoutMs);
    return { buckets, others: names, complete: isAll };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { buckets, others: [], complete: false };
  }
}
