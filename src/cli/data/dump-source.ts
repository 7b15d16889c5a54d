import { BULK_TIMEOUT_MS } from '../../client/many-keys/bulk-retries.ts';
import type { ListedLines } from '../../client/many-keys/listing.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { ReadPiece } from '../../client/values/collection.ts';
import { bufferOf } from '../../core/bytes.ts';
import type { BucketRecord } from '../../core/cluster/bucket-properties.ts';
import { requireBucket } from './empty-dump.ts';

/** The keys that a dump exports: those of one bucket and prefix, in a running cluster or in its backups. */
export interface DumpSource {
  properties(): Promise<BucketRecord>;
  /**
   * The lines of a listing with values, without what concerns only later writes to that bucket: ETags and contexts. So
   * two dumps have equal lines for a key that has not changed. The empty context of a linearizable key stays.
   */
  pages(): AsyncIterable<Pick<ListedLines, 'lines' | 'count' | 'complete'>>;
  /** The members of a collection that its line only describes. */
  pieces(key: string): AsyncIterable<ReadPiece>;
  /** Call it if there were neither keys nor properties. Errors: FatalError (3), if the bucket does not exist. */
  requireBucket(): Promise<void>;
}

/** Errors of all methods: ClientError. */
export function clusterSource(client: QuorateClient, bucket: string, prefix: string | undefined): DumpSource {
  return {
    properties: async () => (await client.bucket(bucket).ownProperties({ prefix })) ?? {},
    async *pages() {
      for await (const page of client.lines(bucket, { prefix, r: 'quorum', values: true, timeoutMs: BULK_TIMEOUT_MS }))
        yield { ...page, lines: withoutTokens(page.lines) };
    },
    pieces: (key) => client.collection(bucket, key).pieces({ r: 'quorum' }),
    requireBucket: () => requireBucket(client, bucket, prefix),
  };
}

const TOKENS = /^(\{"key":"(?:[^"\\]|\\.)*")(?:,"context":"[^"]+"|(,"context":""),"etag":"[^,]*")/gm;

const withoutTokens = (lines: Uint8Array): Uint8Array =>
  Buffer.from(bufferOf(lines).toString('latin1').replace(TOKENS, '$1$2'), 'latin1');
