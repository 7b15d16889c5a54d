import { Hono } from 'hono';
import { DELETE } from '../../../core/key-change.ts';
import { keyDemand } from '../../serving/admission/demand.ts';
import { valueBytesMax, valueBytesMaxOfKey } from '../../serving/value-limit.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { allow, type KeyRight } from '../middleware/allow.ts';
import { createParameters, writeParameters } from '../request/query-parameters.ts';
import { collectBody, rejectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { checkWriteHeaders } from '../request/request-headers.ts';
import { decodeBucket, KV_PREFIX, kvAddress, kvPath } from '../request/request-target.ts';
import { backlogCheck } from '../request/request-turn.ts';
import { writeCondition } from '../request/write-condition.ts';
import { checkPrefix, idempotentKey, serverKey } from './generated-keys.ts';
import { admittedRead, keyTurn, permissionOf, putOf, writeRequest } from './key-requests.ts';
import { respondToRead, respondToWrite } from './kv-response.ts';
import { listPermission, serveList } from './list-route.ts';
import { servePatch } from './patch-route.ts';

const toRead: KeyRight = (ctx) => permissionOf('read', kvAddress(ctx));
const toWrite: KeyRight = (ctx) => permissionOf('write', kvAddress(ctx));
const toCreate: KeyRight = ({ path, query }) =>
  permissionOf('write', { bucket: bucketIn(path), key: createParameters(query).prefix });

/** Handlers decode the bucket and the key from the raw path, because `c.req.param` accepts invalid escapes. */
export const kvRoutes = new Hono<Environment>()
  .get('/v1/kv/:bucket/:key{.+}', allow(toRead), nodeHandler(read))
  .put('/v1/kv/:bucket/:key{.+}', allow(toWrite), nodeHandler(change))
  .patch('/v1/kv/:bucket/:key{.+}', allow(toWrite), nodeHandler(servePatch))
  .delete('/v1/kv/:bucket/:key{.+}', allow(toWrite), nodeHandler(change))
  .get('/v1/kv/:bucket', allow(listPermission), nodeHandler(serveList))
  .post('/v1/kv/:bucket', allow(toCreate), nodeHandler(create));

const bucketIn = (path: string): string => decodeBucket(path.slice(KV_PREFIX.length));

async function read(http: HttpContext, ctx: RequestContext): Promise<void> {
  const request = await admittedRead(http, ctx, kvAddress(ctx));
  respondToRead(http, ctx, request.bucket, await http.api.keys.get(request));
}

async function change(http: HttpContext, ctx: RequestContext): Promise<void> {
  const method = ctx.method === 'PUT' ? 'PUT' : 'DELETE';
  const address = kvAddress(ctx);
  const parameters = writeParameters(ctx.query, method);
  checkWriteHeaders(ctx.headers);
  const condition = writeCondition(http, address.bucket, ctx.headers);
  if (method === 'DELETE') await rejectBody(http, ctx);
  const change =
    method === 'PUT' ? putOf(ctx.headers, await collectValue(http, ctx, address.bucket, address.key)) : DELETE;
  await keyTurn(http, ctx, address.bucket, parameters);
  const request = writeRequest(http, ctx, address, parameters, change, condition);
  respondToWrite(http, ctx, await http.api.keys.write(request));
}

async function create(http: HttpContext, ctx: RequestContext): Promise<void> {
  const bucket = bucketIn(ctx.path);
  const parameters = createParameters(ctx.query);
  checkPrefix(parameters.prefix);
  checkWriteHeaders(ctx.headers);
  const condition = writeCondition(http, bucket, ctx.headers);
  const change = putOf(ctx.headers, await collectValue(http, ctx, bucket));
  const { idempotencyKey } = ctx.headers;
  const { clock, random } = http.options;
  const key = idempotencyKey === undefined ? serverKey(clock, random) : idempotentKey(idempotencyKey);
  const address = { bucket, key: parameters.prefix + key };
  await keyTurn(http, ctx, address.bucket, parameters);
  const request = writeRequest(http, ctx, address, parameters, change, condition);
  // A retry gets the key of its first attempt, which may have been written since.
  const isNewKey = idempotencyKey === undefined;
  respondToWrite(http, ctx, await http.api.keys.write({ ...request, isNewKey }), kvPath(address));
}

/** `key` is undefined for a new one. */
function collectValue(http: HttpContext, ctx: RequestContext, bucket: string, key?: string): Promise<Buffer> {
  return collectBody(http, ctx, valueBytesMax(http, bucket), {
    higherLimit: key === undefined ? undefined : () => valueBytesMaxOfKey(http, ctx, bucket, key),
    checkLoad: backlogCheck(http, bucket, keyDemand),
  });
}
