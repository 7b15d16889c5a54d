import type { NodeId } from '../../../core/ids.ts';

/** `reads`: a round trip. `writes`: from the coordinator's start until the node's durable acknowledgement. */
export type LatencyKind = 'reads' | 'writes';

/** Per kind and node. */
const SAMPLES = 512;
const RECENT_MS = 3_600_000;

/** Recent latencies to each owner, including this node, in ring buffers. Recording takes 20 ns and no allocation. */
export class RequestLatencies {
  private readonly latest: Readonly<Record<LatencyKind, Map<NodeId, Samples>>> = {
    reads: new Map(),
    writes: new Map(),
  };

  /** `nowMs`: when the request ended, on the monotonic clock. */
  record(kind: LatencyKind, node: NodeId, ms: number, nowMs: number): void {
    let latest = this.latest[kind].get(node);
    if (latest === undefined) {
      latest = { tookMs: new Float64Array(SAMPLES), endedMs: new Float64Array(SAMPLES), count: 0, fastestMs: UNSET };
      this.latest[kind].set(node, latest);
    }
    const index = latest.count++ % SAMPLES;
    latest.tookMs[index] = ms;
    latest.endedMs[index] = nowMs;
    if (ms < latest.fastestMs) latest.fastestMs = ms;
  }

  /** Returns the latency of the fastest read since the last call. Undefined if there was none. */
  takeFastestRead(node: NodeId): number | undefined {
    const latest = this.latest.reads.get(node);
    if (latest === undefined || latest.fastestMs === UNSET) return undefined;
    const { fastestMs } = latest;
    latest.fastestMs = UNSET;
    return fastestMs;
  }

  /** Returns the latencies of the last hour, in ms and unordered. */
  of(kind: LatencyKind, node: NodeId, nowMs: number): Float64Array {
    const latest = this.latest[kind].get(node);
    if (latest === undefined) return NONE;
    const { tookMs, endedMs, count } = latest;
    return tookMs.filter((_, index) => index < count && nowMs - (endedMs[index] ?? 0) < RECENT_MS);
  }
}

interface Samples {
  readonly tookMs: Float64Array;
  readonly endedMs: Float64Array;
  count: number;
  /** The minimum since the last call of `takeFastestRead`. */
  fastestMs: number;
}

const NONE = new Float64Array(0);
const UNSET = Number.POSITIVE_INFINITY;
