import type { LatencyModel, Run } from './quorum-simulation.ts';

/** Latencies that one node has measured, by node, in ms. */
export interface NodeLatencies {
  readonly zone: string;
  /** From the request to the reply. For the node itself: a local read. */
  readonly reads: readonly Float64Array[];
  /** From the start of a write that this node coordinates until the other node, or this one, has flushed it. */
  readonly writes: readonly Float64Array[];
  readonly hedgeMs: number;
}

/** Nodes are identified by their index. */
interface MeasuredPartition {
  readonly owners: readonly number[];
  readonly coordinator: number;
  /** The nodes that clients connect to. */
  readonly entryNodes: readonly number[];
}

/** Fewer samples say too little about the tail. */
export const SAMPLES_MIN = 100;

/**
 * Latency model of this store, from what its nodes have measured. Both clients use any node, for any key:
 *
 * 1. A write without a context goes to the key's first owner, which sends it to all others in parallel.
 * 2. A read queries `r` owners: this node, its zone, then the others in order; and one more after the hedging delay.
 * 3. A write is visible on arrival, but acknowledged after the flush. One way takes half of a read's round trip. The
 *    client's node gets the write before the reply, because messages between two nodes keep their order.
 *
 * Partitions with too few measurements are omitted.
 */
export class StoreModel implements LatencyModel {
  readonly n: number;
  private readonly partitions: readonly MeasuredPartition[];

  /** `ownerships`: the owners of each partition, in order of preference. */
  constructor(
    private readonly nodes: readonly NodeLatencies[],
    ownerships: readonly (readonly number[])[],
    private readonly random: () => number,
  ) {
    const all = nodes.map((_, node) => node);
    this.n = Math.min(...ownerships.map(({ length }) => length));
    this.partitions = ownerships.flatMap((owners) => {
      const [coordinator] = owners;
      const entryNodes = all.filter((node) =>
        owners.every((owner) => owner === node || this.isKnown('reads', node, owner)),
      );
      if (coordinator === undefined || !entryNodes.includes(coordinator)) return [];
      return owners.every((owner) => this.isKnown('writes', coordinator, owner))
        ? [{ owners, coordinator, entryNodes }]
        : [];
    });
  }

  /** Otherwise nothing can be drawn. */
  get hasEnoughSamples(): boolean {
    return this.partitions.length > 0;
  }

  draw(run: Run): void {
    const { owners, coordinator, entryNodes } = pick(this.partitions, this.random);
    const writer = pick(entryNodes, this.random);
    const reader = pick(entryNodes, this.random);
    const forwardMs = writer === coordinator ? 0 : this.sample('reads', writer, coordinator);
    run.hedgeMs = this.nodes[reader]?.hedgeMs ?? 0;
    let index = 0;
    let writerIndex = -1;
    let firstAckMs = Number.POSITIVE_INFINITY;
    for (let distance = 0; distance <= FAR; distance++) {
      for (const owner of owners) {
        if (index === this.n || this.distance(reader, owner) !== distance) continue;
        const storedMs = this.sample('writes', coordinator, owner);
        const oneWayMs = owner === coordinator ? 0 : Math.min(storedMs, this.sample('reads', coordinator, owner)) / 2;
        run.visibleMs[index] = forwardMs / 2 + oneWayMs;
        run.ackedMs[index] = forwardMs + storedMs;
        firstAckMs = Math.min(firstAckMs, forwardMs + storedMs);
        if (owner === writer) writerIndex = index;
        const repliedMs = this.sample('reads', reader, owner);
        run.reachedMs[index] = owner === reader ? 0 : repliedMs / 2;
        run.repliedMs[index] = repliedMs;
        index++;
      }
    }
    const visibleMs = run.visibleMs[writerIndex];
    if (visibleMs !== undefined) run.visibleMs[writerIndex] = Math.min(visibleMs, firstAckMs);
  }

  private distance(reader: number, owner: number): number {
    if (owner === reader) return 0;
    return this.nodes[owner]?.zone === this.nodes[reader]?.zone ? 1 : FAR;
  }

  private isKnown(kind: 'reads' | 'writes', from: number, to: number): boolean {
    return (this.nodes[from]?.[kind][to]?.length ?? 0) >= SAMPLES_MIN;
  }

  /** Local reads may have no samples, and take next to no time. */
  private sample(kind: 'reads' | 'writes', from: number, to: number): number {
    const samples = this.nodes[from]?.[kind][to];
    return samples?.[Math.floor(this.random() * samples.length)] ?? 0;
  }
}

const FAR = 2;

function pick<T>(all: readonly T[], random: () => number): T {
  const one = all[Math.floor(random() * all.length)];
  if (one === undefined) throw new RangeError('there is nothing to pick from');
  return one;
}
