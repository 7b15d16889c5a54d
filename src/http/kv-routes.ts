import { createHash } from 'node:crypto';
import type { GetRequest, WriteRequest } from '../coordinator/api.ts';
import type { Need } from '../core/access/access-rules.ts';
import { DELETE, type KeyChange, type Put } from '../core/key-change.ts';
import type { Condition } from '../core/paxos/linearizable-write.ts';
import { StoreError } from '../errors.ts';
import type { Clock, Random } from '../ports.ts';
import { valueBytesMax, valueBytesMaxOfKey } from '../serving/value-limit.ts';
import type { Edge } from './edge.ts';
import type { Exchange } from './exchange.ts';
import { CONTENT_TYPE_BYTES_MAX, CONTEXT_CHARS_MAX, IDEMPOTENCY_KEY_BYTES_MAX } from './http-limits.ts';
import { answerRead, answerWrite } from './kv-answer.ts';
import { answerList, needOfList } from './list-route.ts';
import { readParameters, TIMEOUT_MS_MAX, writeParameters } from './query-parameters.ts';
import { DEFAULT_CONTENT_TYPE } from './representations.ts';
import { ClientGone, collectBody } from './request-body.ts';
import { type RequestHeaders, traceparentOf } from './request-headers.ts';
import { methodNotAllowed, type Route, type Router, refuseBody } from './request-runner.ts';
import { decodeBucket, KV_PREFIX, kvAddress, kvPath, namesKey, type ObjectAddress } from './request-target.ts';
import { writeCondition } from './write-condition.ts';

const MIB = 1024 * 1024;
const NO_META: NonNullable<RequestHeaders['meta']> = [];

/** Every path below `/v1/kv/`. This is the hot path: the code avoids closures and copies. */
export function kvRoutes(edge: Edge): Router {
  const get: Route = {
    needs: ({ path }) => needOf('read', kvAddress(path)),
    serve: (exchange) => read(edge, exchange),
  };
  const put: Route = {
    needs: ({ path }) => needOf('write', kvAddress(path)),
    serve: (exchange) => change(edge, exchange, 'PUT'),
  };
  const remove: Route = { needs: put.needs, serve: (exchange) => change(edge, exchange, 'DELETE') };
  const keys: Route = { needs: needOfList, serve: (exchange) => list(edge, exchange) };
  const post: Route = {
    needs: ({ path }) => ({ kind: 'write', bucket: bucketIn(path), prefix: '' }),
    serve: (exchange) => create(edge, exchange),
  };
  return (exchange) => {
    const { method, path } = exchange;
    const isOfKey = namesKey(path);
    if (method === 'GET' || method === 'HEAD') return isOfKey ? get : keys;
    if (isOfKey && method === 'PUT') return put;
    if (isOfKey && method === 'DELETE') return remove;
    if (!isOfKey && method === 'POST') return post;
    throw methodNotAllowed(exchange, isOfKey ? 'GET, HEAD, PUT, DELETE' : 'GET, HEAD, POST');
  };
}

const bucketIn = (path: string): string => decodeBucket(path.slice(KV_PREFIX.length));

/** The right to one key. */
export function needOf(kind: 'read' | 'write', { bucket, key }: ObjectAddress): Need {
  return { kind, bucket, prefix: key };
}

async function read(edge: Edge, exchange: Exchange): Promise<void> {
  answerRead(edge, exchange, await edge.api.keys.get(readRequest(edge, exchange, kvAddress(exchange.path))));
}

export function readRequest(edge: Edge, exchange: Exchange, { bucket, key }: ObjectAddress): GetRequest {
  const parameters = readParameters(exchange.query);
  const { r, pr, sloppy, dot, explain, timeoutMs = edge.options.limits.requestTimeoutMs } = parameters;
  refuseConditionalRead(exchange.headers);
  refuseBody(exchange);
  const traceparent = traceparentOf(exchange.headers);
  return { bucket, key, timeoutMs, r, pr, sloppy, dot, explain, traceparent };
}

function list(edge: Edge, exchange: Exchange): Promise<void> {
  refuseConditionalRead(exchange.headers);
  return answerList(edge, exchange);
}

async function change(edge: Edge, exchange: Exchange, method: 'PUT' | 'DELETE'): Promise<void> {
  const address = kvAddress(exchange.path);
  const parameters = writeParameters(exchange.query, method);
  checkWriteHeaders(exchange.headers);
  const condition = writeCondition(edge, address.bucket, exchange.headers);
  if (method === 'DELETE') refuseBody(exchange);
  const change =
    method === 'PUT'
      ? putOf(exchange.headers, await collectValue(edge, exchange, address.bucket, address.key))
      : DELETE;
  const request = writeRequest(edge, exchange, address, parameters, change, condition);
  answerWrite(edge, exchange, await edge.api.keys.write(request), undefined);
}

async function create(edge: Edge, exchange: Exchange): Promise<void> {
  const bucket = bucketIn(exchange.path);
  const parameters = writeParameters(exchange.query, 'POST');
  checkWriteHeaders(exchange.headers);
  const condition = writeCondition(edge, bucket, exchange.headers);
  const change = putOf(exchange.headers, await collectValue(edge, exchange, bucket));
  const { idempotencyKey } = exchange.headers;
  const { clock, random } = edge.options;
  const address = { bucket, key: idempotencyKey === undefined ? serverKey(clock, random) : keyNamed(idempotencyKey) };
  const request = writeRequest(edge, exchange, address, parameters, change, condition);
  answerWrite(edge, exchange, await edge.api.keys.write(request), kvPath(address));
}

/** Crockford's base 32, in ascending order of bytes: keys sort like their numbers. */
const KEY_DIGITS = '0123456789abcdefghjkmnpqrstvwxyz';

/** Generates a key for `POST`, like a ULID: 48 bits of milliseconds, then 80 random bits, as 26 characters. Keys sort by time, to the millisecond. */
export function serverKey(clock: Clock, random: Random): string {
  return keyOfBits((BigInt(Math.max(0, Math.floor(clock.wallMs()))) << 80n) | bitsOf(random.bytes(10)));
}

/** Derives the key from the `Idempotency-Key`. A retried `POST` must find the key of the first attempt, whose receipt identifies it (H31). */
function keyNamed(idempotencyKey: string): string {
  return keyOfBits(bitsOf(createHash('sha256').update(idempotencyKey, 'latin1').digest().subarray(0, 16)));
}

const bitsOf = (bytes: Uint8Array): bigint => BigInt(`0x${Buffer.from(bytes).toString('hex')}`);

/** 128 bits as 26 characters. */
function keyOfBits(bits: bigint): string {
  let key = '';
  for (let rest = bits; key.length < 26; rest >>= 5n) key = KEY_DIGITS.charAt(Number(rest & 31n)) + key;
  return key;
}

/** `key` is undefined for a new one. Without a `Content-Length`, the bucket's limit holds for any key. */
function collectValue(edge: Edge, exchange: Exchange, bucket: string, key?: string): Promise<Buffer> {
  const limit = valueBytesMax(edge, bucket);
  if (key === undefined || Number(exchange.headers.contentLength ?? 0) <= limit)
    return collectBody(edge, exchange, limit);
  return valueBytesMaxOfKey(edge, bucket, key).then((bytesMax) => {
    if (exchange.incoming.socket.destroyed) throw new ClientGone();
    return collectBody(edge, exchange, bytesMax);
  });
}

/** Call it once the whole body has arrived. */
export function writeRequest(
  edge: Edge,
  exchange: Exchange,
  { bucket, key }: ObjectAddress,
  parameters: ReturnType<typeof writeParameters>,
  change: KeyChange,
  condition: Condition | undefined,
): WriteRequest {
  const { w, pw, sloppy, returnValue, explain, ttlMs } = parameters;
  const { headers } = exchange;
  const timeoutMs = edge.timeLeft(exchange, parameters.timeoutMs ?? defaultTimeoutMs(edge, exchange.heldBytes));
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
export function defaultTimeoutMs(edge: Edge, valueBytes: number): number {
  const valueMs = (valueBytes / MIB) * 1000;
  return Math.min(TIMEOUT_MS_MAX, edge.options.limits.requestTimeoutMs + Math.floor(valueMs));
}

/**
 * `If-Modified-Since` is ignored: it means nothing with a write, and a server may ignore it with a read (RFC 9110 13.1.3). Seconds are too coarse to
 * distinguish two writes.
 */
export function refuseConditionalRead({ ifMatch, ifUnmodifiedSince }: RequestHeaders): void {
  if (ifMatch === undefined && ifUnmodifiedSince === undefined) return;
  const field = ifMatch === undefined ? 'If-Unmodified-Since' : 'If-Match';
  throw new StoreError('not-supported', `${field} on a read is not supported`, { field });
}

/** How long ago the write was first sent, in ms. Errors: `bad-header`. */
export function ageOf({ idempotencyAge }: RequestHeaders): number | undefined {
  if (idempotencyAge === undefined) return undefined;
  if (/^\d{1,10}$/.test(idempotencyAge)) return Number(idempotencyAge);
  throw new StoreError('bad-header', 'Idempotency-Age is a number of milliseconds', { field: 'Idempotency-Age' });
}

export function checkWriteHeaders(headers: RequestHeaders): void {
  if (headers.contentEncoding !== undefined) {
    throw new StoreError('unsupported-encoding', 'encoded values are not supported', { field: 'Content-Encoding' });
  }
  const { causalContext = '-', contentType = '', idempotencyKey = '-' } = headers;
  if (idempotencyKey === '' || idempotencyKey.length > IDEMPOTENCY_KEY_BYTES_MAX) {
    const detail = `Idempotency-Key has 1 to ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`;
    throw new StoreError('bad-header', detail, { field: 'Idempotency-Key' });
  }
  if (causalContext.length > CONTEXT_CHARS_MAX || !/^[A-Za-z0-9_-]+$/.test(causalContext)) {
    throw new StoreError('bad-context', 'the context is too long or not valid base64url', { field: 'Causal-Context' });
  }
  if (contentType.length > CONTENT_TYPE_BYTES_MAX) {
    throw new StoreError('bad-header', `Content-Type is over ${CONTENT_TYPE_BYTES_MAX} bytes`, {
      field: 'Content-Type',
    });
  }
}
