import { Hono } from 'hono';
import { validator } from 'hono/validator';
import { z } from 'zod';
import type { BucketsView, DeletionView, NodeApi } from '../../../admin/api.ts';
import { isBucket } from '../../../core/bucket-name.ts';
import { CONFLICT_NAMES, canonicalConflict, parseTtl, TTL_FORMS } from '../../../core/cluster/bucket-properties.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Environment } from '../environment.ts';
import { allow } from '../middleware/allow.ts';
import { fieldsOnly } from '../request/request-body.ts';
import { checkBucket } from '../request/request-target.ts';
import { confirmed, timeLeft } from './cluster-change.ts';
import { quorumLevel } from './field-schemas.ts';
import { accept, CHANGE_QUERY, parameter } from './validation.ts';

function propertiesSchema(n: number, valueBytesMax: number) {
  return fieldsOnly({
    r: quorumLevel(n).exactOptional(),
    w: quorumLevel(n).exactOptional(),
    writeR: quorumLevel(n).exactOptional(),
    sloppy: z.boolean({ error: 'expected true or false' }).exactOptional(),
    conflict: z
      .enum(CONFLICT_NAMES, { error: 'expected siblings, lww or linearizable' })
      .transform(canonicalConflict)
      .exactOptional(),
    ttl: z
      .string()
      .refine((text) => parseTtl(text) !== undefined, { error: `expected a time ${TTL_FORMS}` })
      .exactOptional(),
    valueBytes: z.int().min(1).max(valueBytesMax).exactOptional(),
    quotaBytes: z.int().min(1).exactOptional(),
  });
}

const LIST_QUERY = z.object({
  after: parameter((text) => (isBucket(text) ? text : undefined), 'the name of a bucket'),
});

const bucketName = validator('param', ({ bucket }) => ({ bucket: checkBucket(bucket) }));

export const bucketRoutes = new Hono<Environment>()
  .basePath('/v1/buckets')
  .get('/', allow('admin'), accept({ query: LIST_QUERY }), async (c) => {
    const { api, options } = c.env.http;
    return c.json(await bucketsAfter(api, c.req.valid('query').after ?? '', options.limits.requestTimeoutMs));
  })
  .get('/:bucket', allow('admin'), accept(), bucketName, (c) => {
    const { api } = c.env.http;
    const { bucket } = c.req.valid('param');
    return c.json(api.bucket(bucket), 200, { 'Quorate-Properties': JSON.stringify(api.ownProperties(bucket)) });
  })
  .get('/:bucket/usage', allow('admin'), accept(), bucketName, async (c) => {
    const { api, options } = c.env.http;
    return c.json(await api.keys.usageOf(c.req.valid('param').bucket, options.limits.requestTimeoutMs));
  })
  .put('/:bucket', allow('admin'), bucketName, accept({ query: CHANGE_QUERY, body: propertiesSchema }), (c) =>
    confirmed(c, (api, leftMs) => api.putBucket(c.req.valid('param').bucket, c.req.valid('json'), leftMs)),
  )
  .delete('/:bucket', allow('admin'), bucketName, accept({ query: CHANGE_QUERY }), async (c) => {
    const { bucket } = c.req.valid('param');
    const waitsFor = await c.env.http.api.deleteBucket(bucket, timeLeft(c, c.req.valid('query').timeout));
    return waitsFor.length === 0 ? c.body(null, 204) : c.json({ deleting: true, waitsFor } satisfies DeletionView, 202);
  });

async function bucketsAfter(api: NodeApi, after: string, timeoutMs: number): Promise<BucketsView> {
  const buckets = api.buckets().filter(({ bucket }) => bucket > after);
  const deleting = api.deletingBuckets().filter((bucket) => bucket > after);
  const converting = api.convertingBuckets().filter((bucket) => bucket > after);
  const known = { buckets, ...(deleting.length > 0 && { deleting }), ...(converting.length > 0 && { converting }) };
  try {
    const { others, isComplete: complete, counted } = await api.keys.listBuckets(after, timeoutMs);
    const { usage, missingPartitions, next } = counted;
    return { ...known, others, complete, usage, missingPartitions, ...(next !== undefined && { next }) };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return { ...known, others: [], complete: false };
  }
}
