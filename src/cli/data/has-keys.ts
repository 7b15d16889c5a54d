import { hasCode } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';

/** Undefined if the token may not list the whole bucket. Errors: ClientError. */
export async function hasKeys(client: QuorateClient, bucket: string): Promise<boolean | undefined> {
  try {
    for await (const _ of client.keys(bucket, { r: 'quorum' })) return true;
    return false;
  } catch (error) {
    if (hasCode(error, 'forbidden')) return undefined;
    throw error;
  }
}
