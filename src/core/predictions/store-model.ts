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
  /** The nodes whose reads have been measured. */
  readonly readers: readonly EntryNode[];
  /** Those of them whose writes have been measured too. */
  readonly writers: readonly (EntryNode & { readonly coordinator: number })[];
}

/** A node that clients connect to. */
interface EntryNode {
  readonly node: number;
  /** In the order in which it queries them: itself, its zone, then the others. */
  readonly owners: readonly number[];
}

/** Fewer samples say too little about the tail. */
export const SAMPLES_MIN = 100;

/**
 * Latency model of this store, from what its nodes have measured. Both clients use any node, for any key:
 *
 * 1. The write is blind, so its node first reads from the nearest majority of the owners. If `w` is more than that, it
 *    queries all, and waits for `w`. Hedges of writes are left out.
 * 2. An owner coordinates the write itself, and sends it to all others in parallel. Any other node forwards it to the
 *    nearest owner.
 * 3. A read queries the `r` nearest owners, and one more after the hedge delay.
 * 4. A write is visible on arrival, but acknowledged after the flush. One way takes half of a read's round trip.
 *
 * Only nodes with enough measurements take part: if clients write through one node, so does the model.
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
    this.n = Math.min(...ownerships.map(({ length }) => length));
    this.partitions = ownerships.map((owners) => this.measured(owners)).filter(({ writers }) => writers.length > 0);
  }

  /** Call {@link StoreModel.draw} only if this is true. */
  get hasEnoughSamples(): boolean {
    return this.partitions.length > 0;
  }

  draw(run: Run): void {
    const { readers, writers } = pick(this.partitions, this.random);
    const writer = pick(writers, this.random);
    const reader = pick(readers, this.random);
    const { coordinator } = writer;
    const forwardMs = writer.node === coordinator ? 0 : this.sample('reads', writer.node, coordinator);
    this.drawPreparation(writer, run.preparedMs);
    run.hedgeMs = this.nodes[reader.node]?.hedgeMs ?? 0;
    for (const [index, owner] of reader.owners.entries()) {
      const storedMs = this.sample('writes', coordinator, owner);
      const oneWayMs = owner === coordinator ? 0 : Math.min(storedMs, this.sample('reads', coordinator, owner)) / 2;
      run.visibleMs[index] = forwardMs / 2 + oneWayMs;
      run.ackedMs[index] = forwardMs + storedMs;
      const repliedMs = this.sample('reads', reader.node, owner);
      run.reachedMs[index] = owner === reader.node ? 0 : repliedMs / 2;
      run.repliedMs[index] = repliedMs;
    }
  }

  private drawPreparation({ node, owners }: EntryNode, preparedMs: Float64Array): void {
    const majority = Math.floor(this.n / 2) + 1;
    for (const [index, owner] of owners.entries()) preparedMs[index] = this.sample('reads', node, owner);
    const majorityMs = Math.max(...preparedMs.subarray(0, majority));
    preparedMs.sort().fill(majorityMs, 0, majority);
  }

  private measured(owners: readonly number[]): MeasuredPartition {
    const coordinators = owners.filter((one) => owners.every((owner) => this.isKnown('writes', one, owner)));
    const readers = [...this.nodes.keys()]
      .filter((node) => owners.every((owner) => owner === node || this.isKnown('reads', node, owner)))
      .map((node) => {
        const nearest = owners.toSorted((a, b) => this.distance(node, a) - this.distance(node, b));
        return { node, owners: nearest.slice(0, this.n) };
      });
    const writers = readers.flatMap((entry) => {
      const candidates = owners.includes(entry.node) ? [entry.node] : entry.owners;
      const coordinator = candidates.find((owner) => coordinators.includes(owner));
      return coordinator === undefined ? [] : { ...entry, coordinator };
    });
    return { readers, writers };
  }

  private distance(node: number, owner: number): number {
    if (owner === node) return 0;
    return this.nodes[owner]?.zone === this.nodes[node]?.zone ? 1 : 2;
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

function pick<T>(all: readonly T[], random: () => number): T {
  const one = all[Math.floor(random() * all.length)];
  if (one === undefined) throw new RangeError('there is nothing to pick from');
  return one;
}
