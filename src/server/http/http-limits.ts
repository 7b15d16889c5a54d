import type { ClusterConfig } from '../../platform/config/cluster-config.ts';
import { FatalError } from '../../platform/contracts/errors.ts';

/** The limits of a node's HTTP server. Beyond one, requests fail with a typed error instead of waiting. */
export interface HttpLimits {
  readonly valueBytes: number;
  /** Concurrent requests. Those that wait for an earlier one on their connection do not count. */
  readonly requests: number;
  /** Bytes of bodies in memory: of requests, and of responses that their clients have not read. */
  readonly bodyBytes: number;
  readonly requestTimeoutMs: number;
  readonly connections: number;
  /** The time within which {@link PROGRESS_BYTES} of an upload must arrive, or the whole of a smaller one. In ms. */
  readonly progressMs: number;
  /** Idle timeout of a connection without a request. */
  readonly idleMs: number;
}

/** The limits of servers in tests. Nodes have {@link configuredLimits}. */
export const DEFAULT_HTTP_LIMITS: HttpLimits = {
  valueBytes: 1024 * 1024,
  requests: 4096,
  bodyBytes: 256 * 1024 * 1024,
  requestTimeoutMs: 2000,
  connections: 16_384,
  progressMs: 10_000,
  idleMs: 120_000,
};

/** See {@link HttpLimits.progressMs}: by default a client must move 1 KiB a second. */
export const PROGRESS_BYTES = 10 * 1024;
/** How many connections over the limit get an error response at a time. Further ones are closed without one. */
export const REJECTED_MAX = 64;
export const HEAD_BYTES_MAX = 16 * 1024;
/** An `EventSource` can send its cursor only in the head. A cursor has a counter for each of a partition's three owners. */
export const FEED_HEAD_BYTES_MAX = 3 * HEAD_BYTES_MAX;
/**
 * The size at which the parsing of a head is given up; `readHeaders` checks the exact limit. It is higher because
 * without the head, a web page's origin is unknown, and the page could not read the response.
 */
export const PARSED_HEAD_BYTES_MAX = 4 * HEAD_BYTES_MAX;
export const IDEMPOTENCY_KEY_BYTES_MAX = 64;
export const JSON_BYTES_MAX = 64 * 1024;
/** The items of a JSON or MessagePack batch. */
export const BATCH_ITEMS_MAX = 1000;
/** Limits a batch, the values in its response, and a line of a streamed batch. See {@link batchBytesMax}. */
export const BATCH_BYTES_MAX = 16 * 1024 * 1024;
/** The end of a streamed batch that is read ahead of its lines. The buffers of the network hold no more. */
export const STREAM_READ_AHEAD_BYTES_MAX = 16 * 1024 * 1024;
/** The results that a streamed batch holds back while its body arrives. */
export const STREAM_HELD_BYTES_MAX = 16 * 1024 * 1024;
/** The fraction of `bodyBytes` that all streamed batches together may hold back. */
export const HELD_RESULTS_SHARE = 1 / 4;
/** Strings, numbers, lists and so on in a batch, or in a line of a streamed one. See {@link batchValuesMax}. */
const BATCH_VALUES_MAX = 512 * 1024;
export const CONTEXT_CHARS_MAX = 4096;
/** Names and values of a value's `Quorate-Meta-*` headers together, in bytes. */
export const META_BYTES_MAX = 2048;
export const CONTENT_TYPE_BYTES_MAX = 256;

/**
 * The size limit of a CRDT operation. It does not fall with `valueBytes`, since a removal must be able to name members
 * that were added before. The coordinator limits the resulting value.
 */
export function operationBytesMax({ valueBytes }: HttpLimits): number {
  return Math.max(DEFAULT_HTTP_LIMITS.valueBytes, valueBytes);
}

/** A single value must fit, even as JSON that escapes each of its bytes with two characters. */
export function batchBytesMax({ valueBytes }: HttpLimits): number {
  return Math.max(BATCH_BYTES_MAX, 2 * valueBytes);
}

/** A single operation must fit, even one that writes a list of digits: each takes two bytes with its comma. */
export function batchValuesMax({ valueBytes }: HttpLimits): number {
  return Math.max(BATCH_VALUES_MAX, valueBytes / 2);
}

/** Connections allowed for each concurrent request. It is more than one, because most connections are idle. */
const CONNECTIONS_PER_REQUEST = 4;
const CONNECTIONS_FLOOR = 1024;
/** A node that could serve fewer clients than this refuses to start. */
const CONNECTIONS_MIN = 16;
/** Operations, and the values of Redis clients, lie on the heap. They may take this fraction of it. */
const HEAP_SHARE = 1 / 4;

/** What the operating system and V8 allow this process. */
export interface ProcessLimits {
  readonly openFilesMax: number;
  readonly heapBytesMax: number;
}

/**
 * Derives the limits from cluster.yaml. Clients get only the file descriptors that neither the store nor other nodes
 * may need: otherwise many clients could make a write fail. Errors: {@link FatalError} if too few are left.
 */
export function configuredLimits(config: ClusterConfig, { openFilesMax, heapBytesMax }: ProcessLimits): HttpLimits {
  const { valueBytes, requests } = config.limits;
  const bodyBytes = Math.min(config.limits.bodyBytes, Math.floor(HEAP_SHARE * heapBytesMax));
  const { requestMs: requestTimeoutMs, progressMs, idleMs } = config.timeouts;
  const kept = reservedDescriptors(config);
  const least = kept + CONNECTIONS_MIN;
  if (openFilesMax < least) {
    throw new FatalError(`this process may open ${openFilesMax} files (ulimit -n), and needs at least ${least}`);
  }
  const wanted = Math.max(CONNECTIONS_FLOOR, CONNECTIONS_PER_REQUEST * requests);
  const connections = Math.min(wanted, openFilesMax - kept);
  return { requestTimeoutMs, progressMs, idleMs, valueBytes, requests, bodyBytes, connections };
}

/** An idle node has 30 descriptors open. */
const OWN_DESCRIPTORS = 64;
/** The size of a segment of the write-ahead log, which is one file. */
const SEGMENT_BYTES = 16 * 1024 * 1024;

/** Two connections with each other node, twice that while they are replaced. */
function reservedDescriptors({ limits, nodes }: ClusterConfig): number {
  const segments = Math.ceil(limits.memtableBytes / SEGMENT_BYTES);
  return OWN_DESCRIPTORS + REJECTED_MAX + 2 * segments + 4 * nodes.length;
}
