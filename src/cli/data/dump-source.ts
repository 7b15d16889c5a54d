import { BULK_TIMEOUT_MS } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { Fields } from '../../client/requests/response.ts';
import type { ReadPiece } from '../../client/values/collection.ts';
import { bufferOf } from '../../core/bytes.ts';
import type { BucketRecord } from '../../core/cluster/bucket-properties.ts';
import { withExactNumbers } from '../../core/text/exact-json.ts';
import { requireBucket } from './empty-dump.ts';

/**
 * The entry of a listing with values, without what concerns only later writes to that bucket: ETags and contexts. So two
 * dumps have equal lines for a key that has not changed.
 */
export interface DumpedEntry {
  readonly key: string;
  /** Empty for a linearizable key, and otherwise missing. */
  readonly context: '' | undefined;
  readonly siblings: readonly Fields[];
}

/** The keys that a dump exports: those of one bucket and prefix, in a running cluster or in its backups. */
export interface DumpSource {
  properties(): Promise<BucketRecord>;
  pages(): AsyncIterable<{ readonly entries: readonly DumpedEntry[]; readonly complete: boolean }>;
  /** The members of a collection that its line only describes. */
  pieces(key: string): AsyncIterable<ReadPiece>;
  /** Call it if there were neither keys nor properties. Errors: FatalError (3), if the bucket does not exist. */
  requireBucket(): Promise<void>;
}

/** Errors of all methods: ClientError. */
export function clusterSource(client: QuorateClient, bucket: string, prefix: string | undefined): DumpSource {
  return {
    properties: () => client.bucket(bucket).ownProperties({ prefix }),
    async *pages() {
      for await (const page of client.lines(bucket, { prefix, r: 'quorum', values: true, timeoutMs: BULK_TIMEOUT_MS }))
        yield { entries: entriesIn(page.lines), complete: page.complete };
    },
    pieces: (key) => client.collection(bucket, key).pieces({ r: 'quorum' }),
    requireBucket: () => requireBucket(client, bucket, prefix),
  };
}

const entriesIn = (lines: Uint8Array): readonly DumpedEntry[] =>
  bufferOf(lines).toString().split('\n').slice(0, -1).map(entryIn);

function entryIn(line: string): DumpedEntry {
  const listed: { key: string; context: string; siblings: Fields[] } = JSON.parse(line);
  // Only the operation of a map has numbers that could be rounded.
  const hasMap = listed.siblings.some(({ type }) => type === 'map');
  const { key, context, siblings } = hasMap ? (withExactNumbers(listed, line) as typeof listed) : listed;
  return { key, context: context === '' ? '' : undefined, siblings };
}
