import { type Container, decodeContainer, EMPTY_CONTAINER } from '../../../src/core/causality/container.ts';
import { hasDot } from '../../../src/core/causality/dot-set.ts';
import type { ClusterState } from '../../../src/core/cluster/cluster-state.ts';
import type { Partition } from '../../../src/core/ids.ts';
import { memoized } from '../../../src/core/memoized.ts';
import { isLinearizable } from '../../../src/core/versions/encoded-version.ts';
import { ballotOf, compareBallots } from '../../../src/features/linearizable/paxos/ballot.ts';
import type { Store } from '../../../src/platform/contracts/ports.ts';
import type { QuorumReport } from '../../../src/replication/coordinator/api.ts';
import type { WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';
import { snapshotOfHints } from '../world/stored-hints.ts';

const CHECK_INTERVAL_MS = 200;

interface Watched {
  readonly event: WriteEvent;
  readonly required: number;
  /** On how many hosts the write must be. Only a change of owners lowers that. */
  hosts: number;
  /** The latest state that `hosts` takes into account. */
  state: ClusterState;
}

/**
 * Rule fallback-machine-spread: from its acknowledgement on, a write is on as many hosts as any `w` of its owners are,
 * less those that have lost a disk since. The fault injector spares the last copy of a write, so no other checker would
 * notice a write that has too few copies.
 */
export class CopyWatch {
  private watched: Watched[] = [];
  private nextCheckMs = 0;
  /** Valid within one call of a public method. */
  private readonly hints = new Map<Store, ReturnType<typeof snapshotOfHints>>();

  constructor(private readonly simulation: Simulation) {}

  /** `events`: what the request has caused. It is watched only if that is one write: a duplicate may be dropped. */
  acknowledged(events: readonly WriteEvent[], { required, epoch, timings }: QuorumReport): void {
    const [event] = events;
    const state = this.simulation.stateAt(epoch);
    if (event === undefined || events.length > 1 || state === undefined) return;
    this.simulation.tally.judged('copies');
    this.noteHints();
    this.hints.clear();
    const write = { event, required, state, hosts: this.fewestHosts(state, event.partition, required) };
    // Other nodes may have the write by now, but not yet on disk.
    const by = this.simulation.machines.filter(({ id }) => timings.some(({ node }) => node === id));
    if (new Set(by.map((machine) => this.hostOf(machine))).size < write.hosts) this.report(write, 'was flushed by', by);
    else if (this.check(write)) this.watched.push(write);
  }

  /** To be called after every event. Hints are delivered, and partitions move, long after an acknowledgement. */
  poll(): void {
    const { world, healed } = this.simulation;
    if (world.nowMs < this.nextCheckMs) return;
    this.nextCheckMs = world.nowMs + CHECK_INTERVAL_MS;
    this.hints.clear();
    this.watched = this.watched.filter((write) => this.check(write) && !(healed && this.isOnAllOwners(write)));
  }

  private check(write: Watched): boolean {
    const { machines, clusterState } = this.simulation;
    const { event, required } = write;
    if (clusterState !== undefined && clusterState !== write.state) {
      write.hosts = Math.min(write.hosts, this.fewestHosts(clusterState, event.partition, required));
      write.state = clusterState;
    }
    const hosts = new Set<number>();
    for (const machine of machines) {
      if (this.mayHold(machine, event)) hosts.add(this.hostOf(machine));
      if (hosts.size >= write.hosts) return true;
    }
    const holders = machines.filter((machine) => this.mayHold(machine, event));
    this.report(write, 'is on', holders);
    return false;
  }

  private noteHints(): void {
    const { machines, tally } = this.simulation;
    if (machines.some(({ node }) => node?.replicas.deltas.relayed)) tally.note('a delta was passed on');
    const replicas = machines.flatMap(({ node }) => [...(node?.replicas.all() ?? [])]);
    if (replicas.some(({ deferredDots }) => deferredDots.exist)) tally.note('dots were deferred');
    if (machines.some(({ node }) => node?.hints.counts.appended)) tally.note('a hint was extended by a delta');
    if (machines.some(({ node }) => node?.hints.counts.pruned)) tally.note('a hint was pruned');
  }

  private report({ event, required, hosts }: Watched, finding: string, holders: readonly Machine[]): void {
    const write = `${event.key}: ${event.name}, acknowledged with w=${required},`;
    this.simulation.violated('copies', `${write} ${finding} [${holders.map(({ id }) => id)}], not ${hosts} hosts`);
  }

  private mayHold(machine: Machine, event: WriteEvent): boolean {
    const doubles = this.simulation.faults.guests.doubles.filter(({ id }) => id === machine.id);
    return [machine, ...doubles].some((one) => this.mayBeOnDisk(one, event));
  }

  /** A node that cannot be inspected counts if it ran after the write was made, and so does one that lost its disk. */
  private mayBeOnDisk(machine: Machine, event: WriteEvent): boolean {
    const { partition, dot, atMs } = event;
    const { store, disk, isDisplaced, lostMs, endedMs } = machine;
    if (isDisplaced || lostMs >= atMs) return true;
    if (store === undefined) return endedMs >= atMs;
    if (hasDot(store.causalClock(partition), dot) || disk.weather.readErrors > 0) return true;
    const stored = readable(store, event);
    // An owner may acknowledge a retry by the receipt of a later write, which has replaced a copy that it never got.
    if (stored === undefined || hasDot(stored.context, dot)) return true;
    return hasLaterBallot(stored, event) || this.hasHint(store, event);
  }

  /** A write must survive only until it is replaced. The context has its effect even if its dot was pruned then. */
  private hasHint(store: Store, { key, dot }: WriteEvent): boolean {
    const hintsOf = memoized(this.hints, store, () => snapshotOfHints(store));
    return hasDot(hintsOf(key).container.context, dot);
  }

  private isOnAllOwners({ event: { partition, dot } }: Watched): boolean {
    const owners = this.simulation.machines.filter(({ id }) => this.simulation.owns(id, partition));
    return owners.every(({ store }) => store !== undefined && hasDot(store.causalClock(partition), dot));
  }

  /** The fewest hosts on which `required` owners are, on either side of a change of owners. */
  private fewestHosts({ ownership, members }: ClusterState, partition: Partition, required: number): number {
    const { owners = [], change } = ownership[partition] ?? {};
    const fewestOf = (side: readonly number[]): number => {
      const ids = members.filter(({ number }) => side.includes(number)).map(({ id }) => id);
      const hosts = this.simulation.machines.filter(({ id }) => ids.includes(id)).map((one) => this.hostOf(one));
      const shareOf = (host: number): number => hosts.filter((other) => other === host).length;
      return new Set(hosts.toSorted((a, b) => shareOf(b) - shareOf(a) || a - b).slice(0, required)).size;
    };
    return Math.min(fewestOf(owners), fewestOf(change?.others ?? owners));
  }

  /** Unless the plan has hosts, each node has a disk of its own. */
  private hostOf({ index }: Machine): number {
    return index % (this.simulation.plan.shape.hosts ?? Number.POSITIVE_INFINITY);
  }
}

/** Undefined if the record is damaged, which counts as a lost disk. */
function readable(store: Store, { partition, key }: WriteEvent): Container | undefined {
  try {
    const stored = store.read(partition, key);
    return stored === undefined ? EMPTY_CONTAINER : decodeContainer(stored);
  } catch {
    return undefined;
  }
}

/** In a linearizable bucket an owner may skip a version: it has accepted a later one, which follows from it. */
function hasLaterBallot({ siblings: [accepted] }: Container, { dot, version }: WriteEvent): boolean {
  if (accepted === undefined || version === undefined || !isLinearizable(version)) return false;
  return compareBallots(ballotOf(accepted), ballotOf({ dot, version })) >= 0;
}
