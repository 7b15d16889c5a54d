import { BUCKET_NAME, isBucket } from '../../core/bucket-name.ts';
import { isWellFormed } from '../../core/bytes.ts';
import type { CrdtType } from '../../core/versions/version.ts';
import { badArgument, type ClientError } from '../client-error.ts';

/**
 * The request target of a key: `/v1/kv/BUCKET/KEY`, every byte that is not safe percent-encoded, slashes of the key as
 * they are.
 *
 * Segments that a URL parser would rewrite (`.` and `..`) are rejected here, as by the server, since the request would
 * reach another key. Errors: {@link ClientError} `bad-bucket`, `bad-key`.
 */
export const objectPath = (bucket: string, key: string): string => keyPath('/v1/kv', bucket, key);
export const typePath = (type: CrdtType, bucket: string, key: string) => keyPath(`/v1/types/${type}`, bucket, key);
export const collectionPath = (bucket: string, key: string): string => keyPath('/v1/collections', bucket, key);

function keyPath(route: string, bucket: string, key: string): string {
  checkBucketAndKey(bucket, key);
  return `${route}/${bucket}/${encodeURIComponent(key).replaceAll('%2F', '/')}`;
}

export function checkBucketAndKey(bucket: string, key: string): void {
  checkBucket(bucket);
  if (typeof key !== 'string') throw rejection('bad-key', `a key is a string, not ${typeof key}`);
  if (key === '') throw rejection('bad-key', 'a key has at least one byte');
  if (!isWellFormed(key)) throw rejection('bad-key', 'the key holds a lone surrogate, which is not valid UTF-8');
  if (/(?:^|\/)\.\.?(?:\/|$)/.test(key)) throw rejection('bad-key', 'a key has no segment "." or ".."');
}

export function bucketPath(bucket: string, route: 'kv' | 'batch' | 'changes' = 'kv'): string {
  checkBucket(bucket);
  return `/v1/${route}/${bucket}`;
}

function checkBucket(bucket: string): void {
  if (typeof bucket !== 'string' || !isBucket(bucket))
    throw rejection('bad-bucket', `a bucket is ${BUCKET_NAME.expected}`);
}

/** The inverse of {@link objectPath}. Undefined if it is not a path in `bucket`. */
export function keyOfPath(bucket: string, path: string): string | undefined {
  const prefix = `/v1/kv/${bucket}/`;
  if (!path.startsWith(prefix)) return undefined;
  try {
    return decodeURIComponent(path.slice(prefix.length));
  } catch {
    return undefined;
  }
}

function rejection(code: 'bad-key' | 'bad-bucket', detail: string): ClientError {
  return badArgument(code, code === 'bad-key' ? 'Bad key' : 'Bad bucket', detail);
}
