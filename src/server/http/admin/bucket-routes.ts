import { Hono } from 'hono';
import { validator } from 'hono/validator';
import { z } from 'zod';
import type { BucketsView, DeletionView, NodeApi } from '../../../admin/api.ts';
import { isBucket } from '../../../core/bucket-name.ts';
import {
  type BucketProperties,
  CONFLICT_NAMES,
  canonicalConflict,
  type PropertyChanges,
  parseTtl,
  TTL_FORMS,
} from '../../../core/cluster/bucket-properties.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Environment } from '../environment.ts';
import { allow } from '../middleware/allow.ts';
import { fieldsOnly } from '../request/request-body.ts';
import { checkBucket } from '../request/request-target.ts';
import { confirmed, timeLeft } from './cluster-change.ts';
import { quorumLevel } from './field-schemas.ts';
import { accept, CHANGE_QUERY, parameter } from './validation.ts';

function propertySchemas(n: number, valueBytesMax: number) {
  return {
    r: quorumLevel(n),
    w: quorumLevel(n),
    writeR: quorumLevel(n),
    sloppy: z.boolean({ error: 'expected true or false' }),
    conflict: z.enum(CONFLICT_NAMES, { error: 'expected siblings, lww or linearizable' }).transform(canonicalConflict),
    ttl: z.string().refine((text) => parseTtl(text) !== undefined, { error: `expected a time ${TTL_FORMS}` }),
    valueBytes: z.int().min(1).max(valueBytesMax),
    quotaBytes: z.int().min(1),
  } satisfies Record<keyof BucketProperties, z.ZodType>;
}

/** A body with any of the properties. `field` makes the schema of its field from that of a property. */
function bodyOf<Body>(field: (property: z.ZodType) => z.ZodType) {
  return (n: number, valueBytesMax: number) => {
    const properties = Object.entries(propertySchemas(n, valueBytesMax));
    const fields = properties.map(([name, property]) => [name, field(property).exactOptional()]);
    return fieldsOnly(Object.fromEntries(fields)) as z.ZodType<Body>;
  };
}

const propertiesSchema = bodyOf<BucketProperties>((property) => property);
const changesSchema = bodyOf<PropertyChanges>((property) => property.nullable());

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
  .patch('/:bucket', allow('admin'), bucketName, accept({ query: CHANGE_QUERY, body: changesSchema }), (c) =>
    confirmed(c, (api, leftMs) => api.changeBucket(c.req.valid('param').bucket, c.req.valid('json'), leftMs)),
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
