import { ClientError } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { nearestWord } from '../../core/text/nearest-word.ts';
import { allBuckets } from '../admin/buckets-command.ts';

const SIMILAR_MAX = 3;

/** Why a dump has found no keys. A mistyped bucket is no error of the cluster: every name is that of an empty one. */
export async function whyEmpty(client: QuorateClient, bucket: string, prefix = ''): Promise<string> {
  const names = await bucketNames(client);
  if (names === undefined || names.includes(bucket))
    return `${bucket} has no keys${prefix && ` that begin with ${JSON.stringify(prefix)}`}`;
  const similar = similarNames(bucket, names, SIMILAR_MAX);
  return `there is no bucket ${bucket}${similar.length === 0 ? '' : `. Did you mean ${similar.join(' or ')}?`}`;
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
