import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { Partition } from '../../../core/ids.ts';
import { memoized } from '../../../core/memoized.ts';
import { areSimilarTimeouts } from '../../../platform/rpc/call-batcher.ts';
import { EndOfStep } from '../../../platform/scheduling/end-of-step.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { WriteToStore } from '../../replica/writes/client-write.ts';
import type { ClusterDeps } from '../coordinator-deps.ts';
import { concernsCrdt } from './key-refresh.ts';

/** A write that is about to begin. */
export interface Entrant {
  /** Its lane sets this. */
  place: number;
  readonly write: WriteToStore;
  readonly view: MembershipView;
  readonly timeoutMs: number;
}

/** Writes that begin together. They get the earliest of their deadlines. */
export interface Lane<Write> {
  readonly writes: readonly Write[];
  /** When the first write came, on the monotonic clock. */
  readonly startedMs: number;
  readonly timeoutMs: number;
}

interface OpenLane<Write> extends Lane<Write> {
  readonly writes: Write[];
  timeoutMs: number;
  valueBytes: number;
}

/** A lane is stored and merged without interruption, so these limit how long other requests wait for it. */
const WRITES_MAX = 256;
const VALUE_BYTES_MAX = 128 * 1024;
/** A larger value takes longer to send and to flush than the others. */
const SHARED_VALUE_BYTES_MAX = 16 * 1024;

export interface LaneRules<Write> {
  /** Whether both begin with the same steps, provided that they have the same owners, quorums and kind of change. */
  areAlike(one: Write, other: Write): boolean;
  /** Whether the write must have a lane of its own, although it {@link mayShare} one. */
  goesAlone?(write: Write): boolean;
  start(lane: Lane<Write>): void;
}

/**
 * Sorts the writes that come in one step of the event loop, their *group*, into *lanes*: writes with the same owners,
 * quorums and policy. One machine runs each lane, so plans, quorums, timers and messages cost once for all its writes.
 * A lone write is a lane of one, and waits for nothing.
 */
export class Lanes<Write extends Entrant> {
  /** By {@link Lanes.routeOf}. */
  private open = new Map<string | Partition, OpenLane<Write>[]>();
  /** By the view's lists of owners. */
  private readonly routes = new WeakMap<readonly Member[], string>();
  private readonly starting = new EndOfStep(() => this.startAll());

  constructor(
    private readonly deps: Pick<ClusterDeps, 'self' | 'clock' | 'servingState'>,
    private readonly rules: LaneRules<Write>,
  ) {}

  /** The write begins in a later microtask, or at once unless it {@link mayShare} a lane. */
  add(entrant: Write): void {
    if (!mayShare(entrant.write) || this.rules.goesAlone?.(entrant)) return this.rules.start(this.laneOf(entrant));
    this.starting.request();
    const lanes = memoized(this.open, this.routeOf(entrant), noLanes<Write>);
    const lane = lanes.findLast((one) => this.fits(one, entrant));
    if (lane === undefined) return void lanes.push(this.laneOf(entrant));
    lane.writes.push(entrant);
    lane.timeoutMs = Math.min(lane.timeoutMs, entrant.timeoutMs);
    lane.valueBytes += valueBytesOf(entrant.write);
  }

  startAll(): void {
    const lanes = [...this.open.values()].flat();
    // A map that is cleared keeps its entries until a major collection, once it has been in the old generation.
    this.open = new Map();
    for (const lane of lanes) {
      // Every node then visits the state of a partition for all its writes in a row, while that is in the processor's cache.
      lane.writes.sort(byPartition).forEach(takePlace);
      this.rules.start(lane);
    }
  }

  private laneOf(entrant: Write): OpenLane<Write> {
    const { timeoutMs, write } = entrant;
    return { writes: [entrant], startedMs: this.deps.clock.monotonicMs(), timeoutMs, valueBytes: valueBytesOf(write) };
  }

  /** Equal for writes that have the same plan, apart from the order of the owners that do not coordinate them. */
  private routeOf({ view, write: { partition, sloppy } }: Write): string | Partition {
    const { self, servingState } = this.deps;
    const owners = view.servingOwnersOf(partition);
    const hasFallbacks = sloppy && view.state.members.length > owners.length;
    const isCatchingUp = servingState.actorOf(partition) === undefined && view.owns(self, partition);
    if (hasFallbacks || isCatchingUp || view.transitionOwnersOf(partition).length > 0) return partition;
    return this.routes.get(owners) ?? this.addRoute(owners);
  }

  private addRoute(owners: readonly Member[]): string {
    const first = owners.find(({ id }) => id === this.deps.self) ?? owners[0];
    const route = `${first?.number} of ${owners.map(({ number }) => number).sort((a, b) => a - b)}`;
    this.routes.set(owners, route);
    return route;
  }

  private fits({ writes, valueBytes }: OpenLane<Write>, entrant: Write): boolean {
    const first = writes[0] ?? entrant;
    const [one, other] = [first.write, entrant.write];
    return (
      writes.length < WRITES_MAX &&
      valueBytes + valueBytesOf(other) <= VALUE_BYTES_MAX &&
      areSimilarTimeouts(first.timeoutMs, entrant.timeoutMs) &&
      first.view === entrant.view &&
      one.change.kind === other.change.kind &&
      one.w === other.w &&
      one.pw === other.pw &&
      one.sloppy === other.sloppy &&
      this.rules.areAlike(first, entrant)
    );
  }
}

/**
 * The others would soon leave their lane: a retry looks for its receipt, and an owner may have to fetch a CRDT first.
 * A returned value may be large.
 */
export function mayShare(write: WriteToStore): boolean {
  const isPlain =
    write.change.kind !== 'touch' && write.attempt !== 'retry' && !write.returnValue && !concernsCrdt(write);
  return isPlain && valueBytesOf(write) <= SHARED_VALUE_BYTES_MAX;
}

const noLanes = <Write>(): OpenLane<Write>[] => [];
const byPartition = (a: Entrant, b: Entrant): number => a.write.partition - b.write.partition;

function takePlace(entrant: Entrant, place: number): void {
  entrant.place = place;
}

const valueBytesOf = ({ change }: WriteToStore): number => (change.kind === 'put' ? change.value.length : 0);
