/** The parameters and headers of the routes of keys. A test compares the parameters with the hand-written parsers. */
import { z } from 'zod';
import { BUCKET_NAME } from '../../../core/bucket-name.ts';
import { TTL_FORMS } from '../../../core/cluster/bucket-properties.ts';
import { KEY_BYTES_MAX } from '../../../core/ids.ts';
import { CONTEXT_CHARS_MAX, IDEMPOTENCY_KEY_BYTES_MAX } from '../http-limits.ts';
import { LIST_LIMIT_MAX, TIMEOUT_FORMS } from '../request/query-parameters.ts';
import type { Schemas } from './operation.ts';
import { QUORUM_LEVEL } from './view-schemas.ts';

const text = (description: string) => z.string().describe(description);
const flag = (description: string) => z.boolean().describe(description);

export const PATH_PARAMETERS: Schemas = {
  bucket: text('The name of a bucket, other than `.` and `..`. A `~` marks one with partition keys.')
    .max(BUCKET_NAME.lengthMax)
    .regex(BUCKET_NAME.pattern),
  key: text(`1 to ${KEY_BYTES_MAX} bytes of UTF-8. It may contain slashes, encoded or not.`).min(1),
  name: text('The name of a token.'),
};

const ownersLevel = z.union([z.literal(0), QUORUM_LEVEL]);
const timeout = text(`The deadline: ${TIMEOUT_FORMS}.`).regex(/^[1-9][0-9]{0,4}(ms|s)$/);
const prefix = text('Only keys that begin with this text.');

const everyRequest = {
  sloppy: flag(
    "Whether fallbacks may replace unreachable owners. Default: the bucket's, then the cluster's, then false.",
  ),
  timeout,
  explain: z
    .literal(true)
    .describe('Respond with an `Explanation` of how the request was served. Not in linearizable buckets.'),
};

export const READ_QUERY = {
  r: QUORUM_LEVEL.describe("The replicas that must respond. Default: the bucket's."),
  pr: ownersLevel.describe('How many of `r` must be owners, not fallbacks. Default: 0.'),
  ...everyRequest,
};

const WRITE_QUERY = {
  w: QUORUM_LEVEL.describe("The replicas that must store the write. Default: the bucket's."),
  pw: ownersLevel.describe('How many of `w` must be owners, not fallbacks. Default: 0.'),
  ...everyRequest,
};

export const DELETE_QUERY = {
  r: QUORUM_LEVEL.describe(
    "Without a context: the replicas whose values the write replaces. Default: the bucket's `writeR`, or else a majority.",
  ),
  ...WRITE_QUERY,
};

export const EXPIRING_QUERY = {
  ...WRITE_QUERY,
  ttl: text(`The value expires after this time: ${TTL_FORMS}.`).regex(/^[1-9][0-9]*[smhd]$/),
  expires: text('Instead of `ttl`: a time with its zone, such as `2031-05-01T12:00:00Z`, or `never`.'),
};

export const PUT_QUERY = {
  ...DELETE_QUERY,
  ...EXPIRING_QUERY,
  returnvalue: flag('Respond like a read, with the value after the write.'),
};

export const COUNTER_QUERY = {
  ...PUT_QUERY,
  keepttl: flag('An existing counter keeps its expiry: `ttl` applies only to a new one. Only in linearizable buckets.'),
};

export const BATCH_QUERY = {
  ...COUNTER_QUERY,
  ...READ_QUERY,
  shared: flag('The items stand for single requests, and are admitted like those. A slow get may be omitted.'),
};

const { w, pw, sloppy, ttl, expires } = EXPIRING_QUERY;
export const TOUCH_QUERY = { ttl, expires, r: READ_QUERY.r, w, pw, sloppy, timeout };

export const TRANSACTION_QUERY = { timeout };

export const LIST_QUERY = {
  prefix,
  start: text('Only this key and later ones.'),
  end: text('Only keys before this one.').min(1),
  order: z
    .enum(['key', 'partition'])
    .describe('`partition` lists one partition after another, each in the order of its keys.'),
  reverse: flag('List the keys in descending order.'),
  limit: z.int().min(1).max(LIST_LIMIT_MAX).describe('The maximum number of keys.'),
  cursor: text('The `cursor` of the previous page.'),
  values: flag('Include the values.'),
  partition: z.int().min(0).describe('Only keys of this partition.'),
  partitions: z.int().min(1).describe('With `partition`: the number of partitions to list, from that one on.'),
  r: z
    .union([z.int().min(1), z.enum(['one', 'quorum', 'all'])])
    .describe('The owners that must reply in each partition.'),
  explain: z.literal(true).describe('Add `explain`, which tells how many partitions were asked.'),
  timeout,
};

export const FEED_QUERY = {
  since: text('`now` (default), `beginning`, or a cursor of this feed.'),
  prefix,
  values: flag('Include the values. Default: true.'),
};

export const TRACE_HEADERS = { traceparent: text('The W3C trace of the caller, which log lines name.') };

export const KEY_HEADERS = {
  'Quorate-Key': text('The key, percent-encoded. The request fails if a proxy has changed the key in the path.'),
};

export const READ_HEADERS = {
  ...KEY_HEADERS,
  'If-None-Match': text('Respond with 304 if the `ETag` is one of these.'),
  ...TRACE_HEADERS,
};

export const RETRY_AGE_HEADERS = {
  'Idempotency-Age': z
    .int()
    .min(0)
    .describe(
      'With an `Idempotency-Key`: the milliseconds since the earliest attempt that may have been applied, or 0 if there is none. Omit it if you cannot know.',
    ),
};

export const RETRY_HEADERS = {
  'Idempotency-Key': text('A retry with the same key is applied once.').min(1).max(IDEMPOTENCY_KEY_BYTES_MAX),
  ...RETRY_AGE_HEADERS,
  ...TRACE_HEADERS,
};

export const CONTEXT_HEADERS = {
  'Causal-Context': text(
    'The version of one key. Reads and writes return it, except in linearizable buckets. A write that sends it replaces only the values that its client has seen.',
  ).max(CONTEXT_CHARS_MAX),
};

export const CONDITION_HEADERS = {
  'If-Match': text('In a linearizable bucket: write only if the value has this `ETag`, or with `*` if it exists.'),
  'If-None-Match': z.literal('*').describe('In a linearizable bucket: write only if the key does not exist.'),
};

export const EPOCH_HEADERS = { 'Quorate-Epoch': z.int().describe('The version of the cluster state that was used.') };

export const QUORUM_HEADERS = {
  ...CONTEXT_HEADERS,
  'Quorate-Quorum': text('The quorum that was reached and required.'),
  'Server-Timing': text('The latency of each replica that responded in time.'),
  ...EPOCH_HEADERS,
};

export const FENCING_HEADERS = {
  ETag: text('A strong ETag, which is the same on every node.'),
  'Quorate-Fence': z.int().describe('In a linearizable bucket: a fencing token, which grows with every write.'),
};

export const BUCKET_TTL_HEADERS = {
  'Quorate-Bucket-Ttl': text("The bucket's `ttl`, if it has one, with a read of values that expire."),
};

export const LAST_WRITE_WINS_HEADERS = {
  'Quorate-Last-Write-Wins': z
    .literal('true')
    .describe('With a read: of concurrent writes, the bucket keeps only one.'),
};

export const VALUE_HEADERS = {
  ...QUORUM_HEADERS,
  ...FENCING_HEADERS,
  'Last-Modified': text('When the newest value was written.'),
  Expires: text('When the value expires, if it does.'),
  'Quorate-Expires': text('The same to the millisecond, in ISO 8601.'),
  ...BUCKET_TTL_HEADERS,
  ...LAST_WRITE_WINS_HEADERS,
};
