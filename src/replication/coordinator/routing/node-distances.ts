import { ByteWriter } from '../../../core/bytes.ts';
import type { NodeId, Partition } from '../../../core/ids.ts';
import { objectKey } from '../../../core/ids.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import { BackgroundJob, idle } from '../../../platform/scheduling/background-job.ts';
import type { FailureDetector } from '../../membership/failure-detection/failure-detector.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import { READ_KEY, writeReadRequest } from '../../replica/messages/read.ts';
import type { RequestLatencies } from './request-latencies.ts';

/** Faster nodes are in the same data centre, at distance 0. Each further distance multiplies the bound by `STEP`. */
const NEAR_MS = 5;
const STEP = 3;
const FARTHEST = 4;
/** Hysteresis: the factor by which a node must exceed a bound to change its distance. */
const MARGIN = 1.5;
/** Decay of the minimum: a node in the same data centre counts as far only after two slow minutes. */
const GROWTH = 1.05;
const POLL_MS = 2000;
/** While some node is far, each other one is probed after this time without a read. */
const SILENT_MS = 30_000;
const PROBE_MS = 1000;

interface DistanceEstimate {
  /** The fastest recent response. A busy node still responds fast now and then, and a far one never does. */
  fastestMs: number;
  distance: number;
  sampledMs: number;
}

export interface DistanceDeps {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly calls: Pick<Calls, 'call'>;
  readonly detector: Pick<FailureDetector, 'isUp'>;
  readonly latencies: RequestLatencies;
  readonly currentView: () => MembershipView | undefined;
  readonly onChange: () => void;
}

/**
 * Estimates the network distance of other nodes from read latencies, so that reads prefer near ones.
 *
 * Distances are coarse, and of those at the same distance each node prefers another, which spreads the load: one that
 * is 0.1 ms faster must not get all reads. An unknown node counts as near.
 */
export class NodeDistances extends BackgroundJob {
  private readonly estimates = new Map<NodeId, DistanceEstimate>();

  constructor(private readonly deps: DistanceDeps) {
    super(deps.clock, () => {
      this.poll();
      return idle(POLL_MS);
    });
  }

  /** Returns 0 (the same data centre) to 4. */
  of(node: NodeId): number {
    return this.estimates.get(node)?.distance ?? 0;
  }

  start(): void {
    this.wake(POLL_MS);
  }

  private poll(): void {
    const { self, clock, latencies, currentView, onChange } = this.deps;
    const view = currentView();
    if (view === undefined) return;
    const nowMs = clock.monotonicMs();
    const isAnyFar = [...this.estimates.values()].some(({ distance }) => distance > 0);
    let hasChanged = false;
    for (const { id } of view.state.members) {
      if (id === self) continue;
      const fastestMs = latencies.takeFastestRead(id);
      if (fastestMs !== undefined) hasChanged = this.addSample(id, fastestMs, nowMs) || hasChanged;
      else if (isAnyFar && nowMs - (this.estimates.get(id)?.sampledMs ?? 0) >= SILENT_MS) this.probe(id, view, nowMs);
    }
    if (hasChanged) onChange();
  }

  /** Returns whether the distance of the node has changed. */
  private addSample(id: NodeId, ms: number, nowMs: number): boolean {
    const estimate = this.estimates.get(id);
    const before = estimate?.distance ?? 0;
    const fastestMs = Math.min(ms, (estimate?.fastestMs ?? ms) * GROWTH);
    const distance = estimate === undefined ? distanceAt(ms) : distanceFrom(before, fastestMs);
    this.estimates.set(id, { fastestMs, distance, sampledMs: nowMs });
    return distance !== before;
  }

  private probe(id: NodeId, view: MembershipView, nowMs: number): void {
    const { calls, clock, detector, latencies } = this.deps;
    const [partition] = view.partitionsOf(id);
    if (partition === undefined || !detector.isUp(id, nowMs)) return;
    calls.call(id, READ_KEY, probeRequest(view, partition), PROBE_MS, (outcome) => {
      const endedMs = clock.monotonicMs();
      if (outcome.kind === 'reply') latencies.record('reads', id, endedMs - nowMs, endedMs);
    });
  }
}

/** Encodes a read that any owner of the partition serves quickly. */
export function probeRequest({ epoch }: MembershipView, partition: Partition): Uint8Array {
  const body = new ByteWriter();
  writeReadRequest(body, { epoch, partition, key: objectKey('quorate', 'latency') }, 'dots only');
  return body.view();
}

function distanceAt(ms: number): number {
  let distance = 0;
  for (let bound = NEAR_MS; ms >= bound && distance < FARTHEST; bound *= STEP) distance++;
  return distance;
}

function distanceFrom(before: number, ms: number): number {
  const distance = distanceAt(ms);
  return distance > before ? Math.max(before, distanceAt(ms / MARGIN)) : Math.min(before, distanceAt(ms * MARGIN));
}
