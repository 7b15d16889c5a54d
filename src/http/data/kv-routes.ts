import { createHash } from 'node:crypto';
import type { Clock, Random } from '../../contracts/ports.ts';
import type { GetRequest, WriteRequest } from '../../coordinator/api.ts';
import type { Permission } from '../../core/access/access-rules.ts';
import type { Condition } from '../../core/condition.ts';
import { DELETE, type KeyChange, type Put, TOUCH } from '../../core/key-change.ts';
import { TIMEOUT_MS_MAX } from '../../core/timeout.ts';
import { valueBytesMax, valueBytesMaxOfKey } from '../../serving/value-limit.ts';
import type { HttpContext } from '../http-context.ts';
import { readParameters, touchParameters, writeParameters } from '../request/query-parameters.ts';
import { collectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { ageOf, badHeader, checkWriteHeaders, type RequestHeaders, traceparentOf } from '../request/request-headers.ts';
import { decodeBucket, KV_PREFIX, kvAddress, kvPath, namesKey, type ObjectAddress } from '../request/request-target.ts';
import { rejectConditionalRead, writeCondition } from '../request/write-condition.ts';
import { methodNotAllowed, type Route, type Router, rejectBody } from '../request-runner.ts';
import { DEFAULT_CONTENT_TYPE } from '../response/representations.ts';
import { respondToRead, respondToWrite } from './kv-response.ts';
import { listPermission, serveList } from './list-route.ts';

const MIB = 1024 * 1024;
const NO_META: NonNullable<RequestHeaders['meta']> = [];

/** Every path below `/v1/kv/`. This is the hot path: the code avoids closures and copies. */
export function kvRoutes(http: HttpContext): Router {
  const get: Route = {
    permission: ({ path }) => permissionOf('read', kvAddress(path)),
    serve: (ctx) => read(http, ctx),
  };
  const put: Route = {
    permission: ({ path }) => permissionOf('write', kvAddress(path)),
    serve: (ctx) => change(http, ctx, 'PUT'),
  };
  const remove: Route = { permission: put.permission, serve: (ctx) => change(http, ctx, 'DELETE') };
  const patch: Route = { permission: put.permission, serve: (ctx) => touch(http, ctx) };
  const keys: Route = { permission: listPermission, serve: (ctx) => serveList(http, ctx) };
  const post: Route = {
    permission: ({ path }) => ({ kind: 'write', bucket: bucketIn(path), prefix: '' }),
    serve: (ctx) => create(http, ctx),
  };
  return (ctx) => {
    const { method, path } = ctx;
    const isOfKey = namesKey(path);
    if (method === 'GET' || method === 'HEAD') return isOfKey ? get : keys;
    if (isOfKey && method === 'PUT') return put;
    if (isOfKey && method === 'DELETE') return remove;
    if (isOfKey && method === 'PATCH') return patch;
    if (!isOfKey && method === 'POST') return post;
    throw methodNotAllowed(ctx, isOfKey ? 'GET, HEAD, PUT, PATCH, DELETE' : 'GET, HEAD, POST');
  };
}

const bucketIn = (path: string): string => decodeBucket(path.slice(KV_PREFIX.length));

export function permissionOf(kind: 'read' | 'write', { bucket, key }: ObjectAddress): Permission {
  return { kind, bucket, prefix: key };
}

async function read(http: HttpContext, ctx: RequestContext): Promise<void> {
  respondToRead(http, ctx, await http.api.keys.get(readRequest(http, ctx, kvAddress(ctx.path))));
}

export function readRequest(http: HttpContext, ctx: RequestContext, { bucket, key }: ObjectAddress): GetRequest {
  const parameters = readParameters(ctx.query);
  const { r, pr, sloppy, dot, explain, timeoutMs = http.options.limits.requestTimeoutMs } = parameters;
  rejectConditionalRead(ctx.headers);
  rejectBody(ctx);
  const traceparent = traceparentOf(ctx.headers);
  return { bucket, key, timeoutMs, r, pr, sloppy, dot, explain, traceparent };
}

async function change(http: HttpContext, ctx: RequestContext, method: 'PUT' | 'DELETE'): Promise<void> {
  const address = kvAddress(ctx.path);
  const parameters = writeParameters(ctx.query, method);
  checkWriteHeaders(ctx.headers);
  const condition = writeCondition(http, address.bucket, ctx.headers);
  if (method === 'DELETE') rejectBody(ctx);
  const change =
    method === 'PUT' ? putOf(ctx.headers, await collectValue(http, ctx, address.bucket, address.key)) : DELETE;
  const request = writeRequest(http, ctx, address, parameters, change, condition);
  respondToWrite(http, ctx, await http.api.keys.write(request));
}

/** Changes only the expiry of the key's values. */
async function touch(http: HttpContext, ctx: RequestContext): Promise<void> {
  const address = kvAddress(ctx.path);
  const parameters = touchParameters(ctx.query);
  checkWriteHeaders(ctx.headers);
  rejectBody(ctx);
  const { causalContext, ifNoneMatch, meta } = ctx.headers;
  const unwanted = { 'Causal-Context': causalContext, 'If-None-Match': ifNoneMatch, 'Quorate-Meta-*': meta };
  for (const [field, value] of Object.entries(unwanted))
    if (value !== undefined) throw badHeader(field, `${field}: expected none, since PATCH changes only the expiry`);
  const condition = writeCondition(http, address.bucket, ctx.headers);
  const request = writeRequest(http, ctx, address, parameters, TOUCH, condition);
  respondToWrite(http, ctx, await http.api.keys.write({ ...request, r: parameters.r }));
}

async function create(http: HttpContext, ctx: RequestContext): Promise<void> {
  const bucket = bucketIn(ctx.path);
  const parameters = writeParameters(ctx.query, 'POST');
  checkWriteHeaders(ctx.headers);
  const condition = writeCondition(http, bucket, ctx.headers);
  const change = putOf(ctx.headers, await collectValue(http, ctx, bucket));
  const { idempotencyKey } = ctx.headers;
  const { clock, random } = http.options;
  const key = idempotencyKey === undefined ? serverKey(clock, random) : idempotentKey(idempotencyKey);
  const address = { bucket, key };
  const request = writeRequest(http, ctx, address, parameters, change, condition);
  respondToWrite(http, ctx, await http.api.keys.write(request), kvPath(address));
}

/** Crockford's base 32, in ascending order of bytes: keys sort like their numbers. */
const KEY_DIGITS = '0123456789abcdefghjkmnpqrstvwxyz';

/** Generates a key for `POST`, like a ULID: 48 bits of milliseconds, then 80 random bits. */
export function serverKey(clock: Clock, random: Random): string {
  return keyOfBits((BigInt(Math.max(0, Math.floor(clock.wallMs()))) << 80n) | bitsOf(random.bytes(10)));
}

/** A retried `POST` must get the key of its first attempt, which has its receipt (rule idempotent-retries). */
function idempotentKey(idempotencyKey: string): string {
  return keyOfBits(bitsOf(createHash('sha256').update(idempotencyKey, 'latin1').digest().subarray(0, 16)));
}

const bitsOf = (bytes: Uint8Array): bigint => BigInt(`0x${Buffer.from(bytes).toString('hex')}`);

function keyOfBits(bits: bigint): string {
  let key = '';
  for (let rest = bits; key.length < 26; rest >>= 5n) key = KEY_DIGITS.charAt(Number(rest & 31n)) + key;
  return key;
}

/** `key` is undefined for a new one. Without a `Content-Length`, the bucket's limit holds for any key. */
function collectValue(http: HttpContext, ctx: RequestContext, bucket: string, key?: string): Promise<Buffer> {
  const limit = valueBytesMax(http, bucket);
  if (key === undefined || Number(ctx.headers.contentLength ?? 0) <= limit) return collectBody(http, ctx, limit);
  return valueBytesMaxOfKey(http, bucket, key).then((bytesMax) => collectBody(http, ctx, bytesMax));
}

/** Call it once the whole body has arrived. */
export function writeRequest(
  http: HttpContext,
  ctx: RequestContext,
  { bucket, key }: ObjectAddress,
  parameters: ReturnType<typeof writeParameters>,
  change: KeyChange,
  condition: Condition | undefined,
): WriteRequest {
  const { w, pw, sloppy, returnValue, explain, ttlMs } = parameters;
  const { headers } = ctx;
  const timeoutMs = http.timeLeft(ctx, parameters.timeoutMs ?? defaultTimeoutMs(http, ctx.heldBytes));
  const { causalContext: context, idempotencyKey } = headers;
  const traceparent = traceparentOf(headers);
  // One literal: two that are spread into one object take 2.7 us more.
  return {
    bucket,
    key,
    timeoutMs,
    change,
    condition,
    context,
    w,
    pw,
    sloppy,
    returnValue,
    explain,
    ttlMs,
    idempotencyKey,
    ageMs: ageOf(headers),
    traceparent,
  };
}

export function putOf({ contentType = '', meta = NO_META }: RequestHeaders, value: Buffer): Put {
  return { kind: 'put', value, contentType: contentType === DEFAULT_CONTENT_TYPE ? '' : contentType, meta };
}

/** Large values take longer to replicate and to write: 1 s more for each MiB. */
export function defaultTimeoutMs(http: HttpContext, valueBytes: number): number {
  const valueMs = (valueBytes / MIB) * 1000;
  return Math.min(TIMEOUT_MS_MAX, http.options.limits.requestTimeoutMs + Math.floor(valueMs));
}
