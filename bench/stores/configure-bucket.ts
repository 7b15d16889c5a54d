import { setTimeout as sleep } from 'node:timers/promises';
import type { BucketChanges } from '../../src/client/admin/property-change.ts';
import { ClientError } from '../../src/client/client-error.ts';
import type { QuorateClient } from '../../src/client/quorate-client.ts';

const TRIES = 10;
const PAUSE_MS = 500;

/** A bucket becomes linearizable only if every node replies in time, which one that has just started may not. */
export async function configureBucket(client: QuorateClient, bucket: string, changes: BucketChanges): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await client.bucket(bucket).configure(changes);
      return;
    } catch (error) {
      const mayPass = error instanceof ClientError && error.code === 'conflict' && error.problem.retryable === true;
      if (!mayPass || tries === TRIES) throw error;
      await sleep(PAUSE_MS);
    }
  }
}
