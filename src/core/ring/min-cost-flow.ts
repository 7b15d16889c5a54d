import { invariant } from '../invariant.ts';

export interface EdgeLimits {
  readonly lower: number;
  readonly upper: number;
  /** Per unit of flow; not negative. */
  readonly cost: number;
}

const FAR = 0x7fff_ffff;
const NONE = -1;

/**
 * Finds a min-cost flow that meets every supply and demand exactly and keeps every edge between its limits. All
 * quantities are integers. The same calls in the same order find the same flow; among equal ones, it prefers earlier
 * edges.
 *
 * Successive shortest paths with node potentials. All paths of one length are filled together by a blocking flow
 * (primal-dual; Ahuja, Magnanti, Orlin, "Network Flows", 9.8). Costs are small, so there are few lengths.
 *
 * A network with too many edges to build need not have them all: {@link solve} asks for those that would shorten a path
 * (delayed column generation).
 */
export class FlowNetwork {
  private readonly source: number;
  private readonly target: number;
  private readonly excess: number[];
  // Edge e leads to head[e], and e ^ 1 is its reverse. Flat arrays, because 16,384 partitions need some 10^6 edges.
  private readonly head: number[] = [];
  private readonly residual: number[] = [];
  private readonly cost: number[] = [];
  private readonly lower: number[] = [];
  /** The edge that leaves the same node after this one, or NONE. */
  private readonly after: number[] = [];
  private readonly first: number[];
  private readonly last: number[];
  private readonly potential: number[];
  private readonly distance: number[];
  private readonly level: number[];
  /** Each node's first edge that a blocking flow may still use. */
  private readonly next: number[];

  constructor(nodes: number) {
    const perNode = (value: number): number[] => new Array<number>(nodes + 2).fill(value);
    this.source = nodes;
    this.target = nodes + 1;
    this.excess = perNode(0);
    this.first = perNode(NONE);
    this.last = perNode(NONE);
    this.potential = perNode(0);
    this.distance = perNode(0);
    this.level = perNode(0);
    this.next = perNode(NONE);
  }

  /** Adds units that start at the node (a few, as each takes an edge) or, if negative, must end there. */
  supply(node: number, units: number): void {
    this.excess[node] = at(this.excess, node) + units;
  }

  /** Returns the edge's number, for {@link flow}. */
  edge(from: number, to: number, { lower, upper, cost }: EdgeLimits): number {
    invariant(lower >= 0 && lower <= upper && cost >= 0, `edge limits ${lower}..${upper} at ${cost}`);
    // The lower limit counts as having flowed already; the search decides on the rest.
    this.supply(from, -lower);
    this.supply(to, lower);
    return this.connect(from, to, upper - lower, cost, lower);
  }

  /** Adds a node and an edge of cost 0 to it. Returns the node's number. */
  branch(from: number, lower: number, upper: number): number {
    this.excess.push(0);
    this.first.push(NONE);
    this.last.push(NONE);
    this.potential.push(at(this.potential, from));
    this.distance.push(at(this.distance, from));
    this.level.push(0);
    const node = this.next.push(NONE) - 1;
    this.edge(from, node, { lower, upper, cost: 0 });
    return node;
  }

  /**
   * Computes the flow. Returns false if none keeps all limits.
   *
   * `addMissing` is called when distances have changed. It may add branches, and edges from a to b with
   * `distanceTo(a) + cost < distanceTo(b)`, all with a lower limit of 0, and returns whether it has. If it returns
   * false only when no such edge is missing, the flow is the cheapest of the whole network.
   */
  solve(addMissing: () => boolean = () => false): boolean {
    let missing = this.connectSources();
    for (const [node, units] of this.excess.entries()) if (units < 0) this.connect(node, this.target, -units, 0);
    while (this.updatePotentials(addMissing)) {
      while (this.updateLevels()) {
        for (let node = 0; node < this.next.length; node++) this.next[node] = at(this.first, node);
        missing -= this.push(this.source, FAR);
      }
    }
    return missing === 0;
  }

  flow(edge: number): number {
    return at(this.lower, edge >> 1) + at(this.residual, edge ^ 1);
  }

  /** The least cost of a residual path to the node, capped at that to the target. Infinite if there is none. */
  distanceTo(node: number): number {
    const distance = Math.min(at(this.distance, node), at(this.distance, this.target));
    return distance === FAR ? Number.POSITIVE_INFINITY : at(this.potential, node) + distance;
  }

  /** Serves supplies round-robin, a unit each, to spread the costlier paths over many nodes. Returns the total. */
  private connectSources(): number {
    let units = 0;
    let waiting = [...this.excess.keys()].filter((node) => at(this.excess, node) > 0);
    for (let round = 1; waiting.length > 0; round++) {
      for (const node of waiting) this.connect(this.source, node, 1, 0);
      units += waiting.length;
      waiting = waiting.filter((node) => at(this.excess, node) > round);
    }
    return units;
  }

  private connect(from: number, to: number, residual: number, cost: number, lower = 0): number {
    const edge = this.head.push(to, from) - 2;
    this.residual.push(residual, 0);
    this.cost.push(cost, -cost);
    this.lower.push(lower);
    this.after.push(NONE, NONE);
    this.append(from, edge);
    this.append(to, edge + 1);
    return edge;
  }

  private append(node: number, edge: number): void {
    const last = at(this.last, node);
    if (last === NONE) this.first[node] = edge;
    else this.after[last] = edge;
    this.last[node] = edge;
  }

  /** Adds each node's distance by reduced cost to its potential. Returns false if no path to the target is left. */
  private updatePotentials(addMissing: () => boolean): boolean {
    const { distance, potential } = this;
    do this.updateDistances();
    while (addMissing());
    const reached = at(distance, this.target);
    if (reached === FAR) return false;
    for (let node = 0; node < distance.length; node++) {
      potential[node] = at(potential, node) + Math.min(at(distance, node), reached);
    }
    return true;
  }

  /** Finds all distances up to that of the target (Dial's buckets). */
  private updateDistances(): void {
    const { distance, source, target } = this;
    distance.fill(FAR);
    distance[source] = 0;
    const buckets = [[source]];
    for (let length = 0; length < buckets.length && length <= at(distance, target); length++) {
      // The bucket grows during the loop: edges of reduced cost 0 lead to nodes at the same distance.
      for (const node of buckets[length] ?? []) if (at(distance, node) === length) this.relax(node, length, buckets);
    }
  }

  private relax(node: number, length: number, buckets: number[][]): void {
    for (let edge = at(this.first, node); edge !== NONE; edge = at(this.after, edge)) {
      if (at(this.residual, edge) === 0) continue;
      const to = at(this.head, edge);
      const through = length + this.reducedCost(node, edge);
      if (through >= at(this.distance, to)) continue;
      this.distance[to] = through;
      while (buckets.length <= through) buckets.push([]);
      buckets[through]?.push(to);
    }
  }

  /** Numbers nodes breadth-first over edges of reduced cost 0, up to the target. Returns false if it is not reached. */
  private updateLevels(): boolean {
    const { level } = this;
    level.fill(-1);
    level[this.source] = 0;
    const queue = [this.source];
    for (const node of queue) {
      if (at(level, this.target) >= 0) return true;
      for (let edge = at(this.first, node); edge !== NONE; edge = at(this.after, edge)) {
        const to = at(this.head, edge);
        if (at(level, to) >= 0 || !this.isShortest(node, edge)) continue;
        level[to] = at(level, node) + 1;
        queue.push(to);
      }
    }
    return false;
  }

  /** Pushes up to `limit` units to the target, one level at a time, which bounds the depth. Returns how many. */
  private push(node: number, limit: number): number {
    if (node === this.target) return limit;
    let sent = 0;
    // An edge is skipped for good only once it is of no further use: this makes the time of a blocking flow linear.
    for (let edge = at(this.next, node); edge !== NONE; edge = at(this.after, edge)) {
      this.next[node] = edge;
      const to = at(this.head, edge);
      if (at(this.level, to) !== at(this.level, node) + 1 || !this.isShortest(node, edge)) continue;
      const pushed = this.push(to, Math.min(limit - sent, at(this.residual, edge)));
      this.residual[edge] = at(this.residual, edge) - pushed;
      this.residual[edge ^ 1] = at(this.residual, edge ^ 1) + pushed;
      sent += pushed;
      if (sent === limit) return sent;
    }
    this.next[node] = NONE;
    return sent;
  }

  /** Whether the edge has residual capacity and lies on a shortest path. */
  private isShortest(from: number, edge: number): boolean {
    return at(this.residual, edge) > 0 && this.reducedCost(from, edge) === 0;
  }

  private reducedCost(from: number, edge: number): number {
    return at(this.cost, edge) + at(this.potential, from) - at(this.potential, at(this.head, edge));
  }
}

function at(numbers: ArrayLike<number>, index: number): number {
  const value = numbers[index];
  invariant(value !== undefined, 'index within the array');
  return value;
}
