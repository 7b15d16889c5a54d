import { ClientError } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { nearestWord } from '../../core/text/nearest-word.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { allBuckets } from '../admin/buckets-command.ts';
import { EXIT } from '../exit-codes.ts';
import { hasKeys } from './has-keys.ts';

const SIMILAR_MAX = 3;

/**
 * Checks that a bucket exists, after a dump has found neither properties nor keys with this prefix. The cluster reports
 * no mistyped bucket: every name is that of an empty one. Errors: FatalError (3); ClientError.
 */
export async function requireBucket(client: QuorateClient, bucket: string, prefix = ''): Promise<void> {
  // A token that may read only a prefix names the bucket, so that name is not mistyped.
  if (prefix !== '' && (await hasKeys(client, bucket)) !== false) return;
  const names = await bucketNames(client);
  if (names === undefined) throw new FatalError(`the bucket ${bucket} has no keys, and may not exist`, EXIT.notFound);
  if (!names.includes(bucket)) throw unknownBucket(bucket, names);
}

export function unknownBucket(bucket: string, names: readonly string[]): FatalError {
  const similar = similarNames(bucket, names, SIMILAR_MAX);
  const hint = similar.length === 0 ? '' : `. Did you mean ${similar.join(' or ')}?`;
  return new FatalError(`there is no bucket ${bucket}${hint}`, EXIT.notFound);
}

/** Undefined if the list is incomplete, or the token may not read it. */
async function bucketNames(client: QuorateClient): Promise<readonly string[] | undefined> {
  try {
    const { buckets, others, complete } = await allBuckets(client);
    return complete ? [...buckets.map(({ bucket }) => bucket), ...others] : undefined;
  } catch (error) {
    if (error instanceof ClientError) return undefined;
    throw error;
  }
}

/** The nearest first. */
function similarNames(name: string, names: readonly string[], count: number): readonly string[] {
  const nearest = count === 0 ? undefined : nearestWord(name, names);
  if (nearest === undefined) return [];
  const others = names.filter((one) => one !== nearest);
  return [nearest, ...similarNames(name, others, count - 1)];
}
