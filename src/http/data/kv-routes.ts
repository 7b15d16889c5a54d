import { createHash } from 'node:crypto';
import { Hono } from 'hono';
import type { Clock, Random } from '../../contracts/ports.ts';
import type { GetRequest, WriteRequest } from '../../coordinator/api.ts';
import type { Permission } from '../../core/access/access-rules.ts';
import type { Condition } from '../../core/condition.ts';
import { KEY_BYTES_MAX } from '../../core/ids.ts';
import { DELETE, type KeyChange, type Put, TOUCH } from '../../core/key-change.ts';
import { TIMEOUT_MS_MAX } from '../../core/timeout.ts';
import { type Demand, keyDemand } from '../../serving/admission/demand.ts';
import { valueBytesMax, valueBytesMaxOfKey } from '../../serving/value-limit.ts';
import { type Environment, nodeHandler } from '../environment.ts';
import type { HttpContext } from '../http-context.ts';
import { BULK_WAIT_MS_MAX } from '../http-limits.ts';
import { allow, type KeyRight } from '../middleware/allow.ts';
import {
  badParameter,
  createParameters,
  readParameters,
  touchParameters,
  writeParameters,
} from '../request/query-parameters.ts';
import { collectBody, rejectBody } from '../request/request-body.ts';
import type { RequestContext } from '../request/request-context.ts';
import { ageOf, badHeader, checkWriteHeaders, type RequestHeaders, traceparentOf } from '../request/request-headers.ts';
import { decodeBucket, KV_PREFIX, kvAddress, kvPath, type ObjectAddress } from '../request/request-target.ts';
import { backlogCheck, takeTurn } from '../request/request-turn.ts';
import { rejectConditionalRead, writeCondition } from '../request/write-condition.ts';
import { DEFAULT_CONTENT_TYPE } from '../response/representations.ts';
import { respondToRead, respondToWrite } from './kv-response.ts';
import { listPermission, serveList } from './list-route.ts';

const MIB = 1024 * 1024;
const NO_META: NonNullable<RequestHeaders['meta']> = [];

const toRead: KeyRight = ({ path }) => permissionOf('read', kvAddress(path));
const toWrite: KeyRight = ({ path }) => permissionOf('write', kvAddress(path));
const toCreate: KeyRight = ({ path, query }) =>
  permissionOf('write', { bucket: bucketIn(path), key: createParameters(query).prefix });

/** Handlers decode the bucket and the key from the raw path, because `c.req.param` accepts invalid escapes. */
export const kvRoutes = new Hono<Environment>()
  .get('/v1/kv/:bucket/:key{.+}', allow(toRead), nodeHandler(read))
  .put('/v1/kv/:bucket/:key{.+}', allow(toWrite), nodeHandler(change))
  .patch('/v1/kv/:bucket/:key{.+}', allow(toWrite), nodeHandler(touch))
  .delete('/v1/kv/:bucket/:key{.+}', allow(toWrite), nodeHandler(change))
  .get('/v1/kv/:bucket', allow(listPermission), nodeHandler(serveList))
  .post('/v1/kv/:bucket', allow(toCreate), nodeHandler(create));

const bucketIn = (path: string): string => decodeBucket(path.slice(KV_PREFIX.length));

export function permissionOf(kind: 'read' | 'write', { bucket, key }: ObjectAddress): Permission {
  return { kind, bucket, prefix: key };
}

async function read(http: HttpContext, ctx: RequestContext): Promise<void> {
  const request = readRequest(http, ctx, kvAddress(ctx.path));
  if (ctx.hasBody) await rejectBody(http, ctx);
  await keyTurn(http, ctx, request.bucket, request);
  respondToRead(http, ctx, await http.api.keys.get(request));
}

/**
 * Admits a request for one key. It may wait for half of its timeout, except that a large value which sets none waits
 * like a batch. Errors: those of {@link takeTurn}.
 */
export function keyTurn(
  http: HttpContext,
  ctx: RequestContext,
  bucket: string,
  { timeoutMs }: { readonly timeoutMs?: number | undefined },
): Promise<void> | undefined {
  const demand = keyDemand(bucket, ctx.heldBytes);
  if (timeoutMs === undefined && demand.kind === 'large-values') return largeValueTurn(http, ctx, demand);
  return takeTurn(http, ctx, demand, (timeoutMs ?? defaultTimeoutMs(http, ctx.heldBytes)) / 2);
}

/** The wait extends the default timeout, unless the client may have given up meanwhile (rule no-late-writes). */
async function largeValueTurn(http: HttpContext, ctx: RequestContext, demand: Demand): Promise<void> {
  const arrivedMs = http.options.clock.monotonicMs();
  await takeTurn(http, ctx, demand, BULK_WAIT_MS_MAX);
  // A socket that is paused for pipelined requests does not show that its client has closed it.
  if (http.waitedMs(ctx) > 0 && !ctx.socket.isPaused()) ctx.extensionMs = Math.floor(ctx.clientWaitedMs(arrivedMs));
}

export function readRequest(http: HttpContext, ctx: RequestContext, { bucket, key }: ObjectAddress): GetRequest {
  const parameters = readParameters(ctx.query);
  const { r, pr, sloppy, dot, explain, timeoutMs = http.options.limits.requestTimeoutMs } = parameters;
  rejectConditionalRead(ctx.headers);
  const traceparent = traceparentOf(ctx.headers);
  return { bucket, key, timeoutMs, r, pr, sloppy, dot, explain, traceparent };
}

async function change(http: HttpContext, ctx: RequestContext): Promise<void> {
  const method = ctx.method === 'PUT' ? 'PUT' : 'DELETE';
  const address = kvAddress(ctx.path);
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

/** Changes only the expiry of the key's values. */
async function touch(http: HttpContext, ctx: RequestContext): Promise<void> {
  const address = kvAddress(ctx.path);
  const parameters = touchParameters(ctx.query);
  checkWriteHeaders(ctx.headers);
  await rejectBody(http, ctx);
  const { causalContext, ifNoneMatch, meta } = ctx.headers;
  const unwanted = { 'Causal-Context': causalContext, 'If-None-Match': ifNoneMatch, 'Quorate-Meta-*': meta };
  for (const [field, value] of Object.entries(unwanted))
    if (value !== undefined) throw badHeader(field, `${field}: expected none, since PATCH changes only the expiry`);
  const condition = writeCondition(http, address.bucket, ctx.headers);
  await keyTurn(http, ctx, address.bucket, parameters);
  const request = writeRequest(http, ctx, address, parameters, TOUCH, condition);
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

/** Errors: `bad-parameter`. */
function checkPrefix(prefix: string): void {
  const bytesMax = KEY_BYTES_MAX - KEY_LENGTH;
  if (Buffer.byteLength(prefix) > bytesMax) throw badParameter('prefix', `has at most ${bytesMax} bytes`);
  if (/(?:^|\/)\.\.?\//.test(prefix)) throw badParameter('prefix', 'must have no segment . or ..');
}

const KEY_LENGTH = 26;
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
  for (let rest = bits; key.length < KEY_LENGTH; rest >>= 5n) key = KEY_DIGITS.charAt(Number(rest & 31n)) + key;
  return key;
}

/** `key` is undefined for a new one. */
function collectValue(http: HttpContext, ctx: RequestContext, bucket: string, key?: string): Promise<Buffer> {
  return collectBody(http, ctx, valueBytesMax(http, bucket), {
    higherLimit: key === undefined ? undefined : () => valueBytesMaxOfKey(http, bucket, key),
    checkLoad: backlogCheck(http, bucket, keyDemand),
  });
}

/** Call it once the request has been admitted. */
export function writeRequest(
  http: HttpContext,
  ctx: RequestContext,
  { bucket, key }: ObjectAddress,
  parameters: ReturnType<typeof writeParameters>,
  change: KeyChange,
  condition: Condition | undefined,
): WriteRequest {
  const { r, w, pw, sloppy, returnValue, explain, ttlMs } = parameters;
  const { headers } = ctx;
  const timeoutMs = http.timeLeft(ctx, parameters.timeoutMs ?? defaultTimeoutMs(http, ctx.heldBytes) + ctx.extensionMs);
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
    r,
    w,
    pw,
    sloppy,
    returnValue,
    explain,
    ttlMs,
    idempotencyKey,
    ageMs: http.ageNow(ageOf(headers), ctx.headSentMs),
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
