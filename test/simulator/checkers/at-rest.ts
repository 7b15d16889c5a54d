import { formatDot, sameDot } from '../../../src/core/causality/dot.ts';
import { equalDotSets, floorIncarnation, hasDot } from '../../../src/core/causality/dot-set.ts';
import type { ClusterState } from '../../../src/core/cluster/cluster-state.ts';
import { locationOf } from '../../../src/core/cluster/member-location.ts';
import { type Location, machineIn } from '../../../src/core/ring/location.ts';
import type { Sequence } from '../../../src/platform/contracts/ports.ts';
import { shownBy } from '../history.ts';
import type { Plan } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';
import { partitionsOf, storesOf } from './remains.ts';
import { ownedContainers, storedTombstones } from './stored-data.ts';

/** A node's clock may be slow, and a time-out may be noticed a moment late. */
const CLOCK_SLACK = 1.2;
const GRACE_MS = 500;

/**
 * Every request ends by its deadline, as far as the process it was sent to lived on and ran; and once all faults are
 * over, every key is read and written at every node.
 */
export function checkLiveness(simulation: Simulation): void {
  const { clients, history } = simulation;
  simulation.tally.judged('liveness', history.requests.length);
  for (const { operation, completedMs, key, node } of clients.probes) {
    if (completedMs === undefined)
      simulation.violated('liveness', `${key}: a probe at ${node} (#${operation.id}) was never answered`);
  }
  checkDeadlines(simulation);
  for (const { answer, key, node, operation } of clients.probes) {
    if (answer === undefined || answer.kind === 'read' || answer.kind === 'written') continue;
    if (answer.kind === 'refused' && answer.code === 'sibling-limit') continue;
    simulation.violated(
      'liveness',
      `${key}: after healing, #${operation.id} (${operation.kind} at ${node}) failed: ${JSON.stringify(answer)}`,
    );
  }
}

function checkDeadlines(simulation: Simulation): void {
  const { history, machines, plan } = simulation;
  for (const { operation, invokedMs, completedMs, key, node, life } of history.requests) {
    const machine = machines.find(({ id }) => id === node);
    if (machine === undefined) continue;
    if (completedMs === undefined && machine.isRunning && machine.lifeNumber === life) {
      simulation.violated('liveness', `${key}: #${operation.id} (${operation.kind} at ${node}) was never answered`);
    }
    const tookMs = (completedMs ?? invokedMs) - invokedMs;
    if (tookMs > operation.timeoutMs * CLOCK_SLACK + GRACE_MS + pausedMs(plan, machine)) {
      simulation.violated(
        'liveness',
        `${key}: #${operation.id} had ${operation.timeoutMs} ms and took ${Math.round(tookMs)} ms`,
      );
    }
  }
}

/** For how long the plan stops the machine's process, at most. */
function pausedMs({ faults }: Plan, { index }: Machine): number {
  const pauses = faults.filter((fault) => fault.kind === 'pause' || fault.kind === 'stutter');
  return pauses.reduce((sum, { node, forMs }) => sum + (node === index ? forMs : 0), 0);
}

/**
 * rules hint-for-slow-owner to hints-follow-owners, once all faults are over and there was time enough: every hint has
 * reached its owner and is gone; and what was acknowledged is then known to as many owners as were promised, whoever
 * stood in for them.
 */
export function checkHints(simulation: Simulation): void {
  for (const text of undelivered(simulation)) simulation.violated('hints', text);
  checkPromises(simulation);
}

/** What is still kept for other nodes. */
export function undelivered(simulation: Simulation): readonly string[] {
  const { machines, clusterState } = simulation;
  const names = new Map(clusterState?.members.map(({ number, id }) => [number, id]));
  return machines.flatMap(({ id, node, isLost }) => {
    if (node === undefined || isLost) return [];
    return node.hints
      .totals()
      .map(({ target, count }) => `${id} still keeps ${count} hints for ${names.get(target) ?? target}`);
  });
}

function checkPromises(simulation: Simulation): void {
  const { history, machines } = simulation;
  for (const request of history.requests) {
    const { operation, answer, key } = request;
    if (answer?.kind !== 'written') continue;
    for (const { dot, partition } of history.acknowledgedEvents(request)) {
      simulation.tally.judged('hints');
      const holders = machines.filter(
        ({ id, store, isLost }) =>
          !isLost && simulation.owns(id, partition) && store !== undefined && hasDot(store.causalClock(partition), dot),
      );
      const owners = simulation.clusterState?.ownership[partition]?.owners.length ?? 0;
      if (holders.length >= Math.min(answer.required, owners)) continue;
      const names = holders.map(({ id }) => id).join(', ');
      const promise = `#${operation.id} (${formatDot(dot)}) was acknowledged with ${answer.owners} owners and ${answer.fallbacks} fallbacks`;
      simulation.violated(
        'hints',
        `${key}: ${promise}, and of the owners that are left it is known to [${names}] only`,
      );
    }
  }
}

/** A difference that a node shows its operator. None may remain once all owners are equal. */
export function reportedDifference({ machines }: Simulation): string | undefined {
  for (const { id, node, isLost } of machines) {
    if (node === undefined || isLost) continue;
    const { partitions, unheard } = node.api.sync();
    if (partitions.length > 0 || unheard > 0) return `${id} reports ${JSON.stringify({ partitions, unheard })}`;
  }
  return undefined;
}

/** A write that some owner lacks, in any partition: those of the workloads' own buckets too. */
export function unpulledWrite(simulation: Simulation): string | undefined {
  if (simulation.plan.shape.antiEntropy === false) return undefined;
  for (const partition of partitionsOf(simulation)) {
    const [first, ...others] = storesOf(simulation, partition).owners;
    if (first === undefined) continue;
    const clock = first.store.causalClock(partition);
    const other = others.find(({ store }) => !equalDotSets(store.causalClock(partition), clock));
    if (other !== undefined) return `the clocks of partition ${partition} differ at ${first.id} and ${other.id}`;
  }
  return undefined;
}

/** So many exchanges with each peer as make sure that one of them would find what differs. */
export const REST_MS = 7000;
/** A read at rest has reached all owners by then. */
const READ_MS = 10;

/**
 * Rule no-idle-repair: at rest, repairs go to zero and stay there. All owners are equal by now: from here on every key
 * is read once more, from all of its owners, and whoever repairs anything, or pulls anything from another owner, goes
 * round in circles.
 *
 * There are three exceptions:
 *
 * 1. Nodes end promises of interrupted requests by another round for the key. An owner that has promised a higher ballot
 *    rejects the version, and pulls it once the others have agreed on it. The others also pull the write with which an owner
 *    folds duplicate increments.
 * 2. Each owner drops a tombstone in its own time, once it is due. A read in between removes it from the others.
 * 3. LWW losers stay until the time has reached their winner. Each owner then drops them by a write, which the others pull.
 */
export class RepairsAtRest {
  private readonly before: ReadonlyMap<Machine, string>;
  private readonly roundsBefore: number;
  private readonly byReadsBefore: number;
  private readonly dueCopies: number;
  private readonly losersBefore: number;

  constructor(private readonly simulation: Simulation) {
    this.before = new Map(simulation.machines.map((machine) => [machine, repairsOf(machine)]));
    this.roundsBefore = roundsIn(simulation);
    this.byReadsBefore = repairsByReads(simulation);
    this.losersBefore = undecidedKeys(simulation);
    this.dueCopies = copiesWithDueTombstones(simulation);
  }

  check(): void {
    const { simulation, dueCopies } = this;
    simulation.tally.judged('repairs at rest');
    const byReads = repairsByReads(simulation) - this.byReadsBefore;
    if (byReads > dueCopies)
      simulation.violated('repairs at rest', `reads repaired ${byReads} copies, and ${dueCopies} had a due tombstone`);
    const rounds = roundsIn(simulation) - this.roundsBefore + this.losersBefore;
    for (const [machine, before] of this.before) {
      const after = repairsOf(machine);
      if (!Array.from({ length: rounds + 1 }, (_, pulled) => repairsOf(machine, pulled)).includes(before))
        simulation.violated('repairs at rest', `${machine.id}: before [${before}], after [${after}]`);
    }
  }
}

const roundsIn = ({ workloads }: Simulation): number =>
  workloads.reduce((sum, { events = [] }) => sum + events.length, 0);

const undecidedKeys = ({ machines }: Simulation): number =>
  machines.flatMap(({ node }) => [...(node?.replicas.all() ?? [])]).reduce((sum, one) => sum + one.undecidedCount, 0);

function repairsByReads({ machines }: Simulation): number {
  const stats = machines.flatMap(({ node }) => node?.readRepairs.stats() ?? []);
  return stats.reduce((sum, { sent, writtenBack }) => sum + sent + writtenBack, 0);
}

/** Due by any node's time, before the last key is read: the reads follow each other by a millisecond. */
function copiesWithDueTombstones(simulation: Simulation): number {
  const { machines, plan } = simulation;
  const nowMs = Math.max(...machines.flatMap(({ node }) => node?.membership.peerClocks.nowMs() ?? []));
  const due = storedTombstones(simulation).filter(({ expiresMs }) => expiresMs <= nowMs + plan.shape.keys + READ_MS);
  return new Set(due.map(({ machine, key }) => `${machine.id} ${key}`)).size;
}

/**
 * A store moves its changes to the state sooner or later, however many came at once: what was there when the rest began
 * is in the state by its end. What nodes write of their own accord meanwhile may still be on its way.
 */
export class CheckpointsAtRest {
  private readonly before: ReadonlyMap<Machine, { readonly life: number; readonly last: Sequence }>;

  constructor(private readonly simulation: Simulation) {
    this.before = new Map(
      simulation.machines.map((machine) => [
        machine,
        { life: machine.lifeNumber, last: machine.store?.lastSequence ?? 0 },
      ]),
    );
  }

  check(): void {
    for (const [{ id, disk, lifeNumber }, { life, last }] of this.before) {
      const { completed } = disk;
      if (lifeNumber === life) this.simulation.tally.judged('checkpoints');
      if (lifeNumber !== life || completed >= last) continue;
      this.simulation.violated(
        'checkpoints',
        `${id}: after ${REST_MS} ms of rest, ${last - completed} changes from before are still not in the state`,
      );
    }
  }
}

/** What one node has repaired in the background in this life, without `ignored` of the keys that it has pulled. */
function repairsOf({ node }: Machine, ignored = 0): string {
  if (node === undefined) return 'not running';
  const { keys, comparisons } = node.antiEntropy.pulled;
  return `keys pulled ${keys - ignored}, comparisons ${comparisons}, hints removed ${node.hints.removed}`;
}

/** An owner looks for what it can fold with every round of exchanges. */
const FOLD_MS = 6000;

/**
 * Rule agreed-retirement, when all is over: a write that was lost with its actor had been acknowledged to nobody and
 * shown to nobody; and where actors were retired every owner has folded them.
 */
export function checkRetirements(simulation: Simulation): void {
  const { history } = simulation;
  for (const request of history.requests) {
    const { operation, answer, key } = request;
    const lost = history.acknowledgedEvents(request).filter((event) => history.isLost(event));
    for (const { name } of lost) {
      simulation.violated('retirement', `${key}: #${operation.id} (${name}) was acknowledged, and retired as lost`);
    }
    for (const { dot, value } of shownBy(answer)) {
      if (history.eventsOfOperation(Number(value)).some((event) => sameDot(event.dot, dot) && history.isLost(event)))
        simulation.violated('retirement', `${key}: #${operation.id} was shown ${value}, which was retired as lost`);
    }
  }
  for (const key of history.keys()) checkFolded(simulation, key);
}

function checkFolded(simulation: Simulation, key: Parameters<typeof ownedContainers>[1]): void {
  for (const { machine, causalClock, partition } of ownedContainers(simulation, key)) {
    const retirements = machine.node?.membership.view?.state.retirements ?? new Map();
    for (const { member, floor } of retirements.values()) {
      if (simulation.world.nowMs - simulation.retirements.lastMs(member) < FOLD_MS) continue;
      simulation.tally.judged('retirement');
      if (floorIncarnation(causalClock, member) < floor)
        simulation.violated('retirement', `${machine.id} has not folded ${member}.${floor} in partition ${partition}`);
      else simulation.tally.note('ended actors were folded');
    }
  }
}

/** Nothing waits for ever: with no request under way, no call between nodes is. */
export function checkResources(simulation: Simulation): void {
  for (const { id, node, isLost } of simulation.machines) {
    if (node === undefined || isLost) continue;
    const { pending } = node.calls.stats();
    simulation.tally.judged('resources');
    if (pending > MAINTENANCE_CALLS)
      simulation.violated('resources', `${id}: ${pending} calls still wait for their answer`);
  }
}

/** Calls that nodes make of their own accord. */
const MAINTENANCE_CALLS = 0;

/**
 * Rules loss-is-noticed, rejoin-after-loss: a machine whose folder was emptied, or put back from before its latest
 * start, is what it was before: with all data and its vote.
 */
export function checkLostFolders(simulation: Simulation): void {
  for (const machine of simulation.members) {
    if (machine.losses === 0) continue;
    simulation.tally.judged('lost folders');
    if (machine.isLost) simulation.violated('lost folders', `${machine.id} has not come back`);
    else simulation.tally.note('a lost folder was caught up with');
  }
}

/**
 * rule new-id-after-loss, to be called while the cluster runs: what was promised under a Raft id and forgotten is not
 * promised again under it; and no folder is given up that was never lost.
 */
export function watchLostFolders(simulation: Simulation): void {
  for (const machine of simulation.machines) {
    const { id, node, forsworn, losses } = machine;
    if (losses === 0 && resyncsIntactData(simulation, machine))
      simulation.violated('lost folders', `${id} has given up intact data of its folder, which is the latest`);
    machine.noteRaftId();
    if (machine.hasRejoinedInVain)
      simulation.violated('lost folders', `${id} has rejoined as an older copy, although its folder is the latest`);
    if (forsworn.size === 0) continue;
    const voice = node?.membership.metadata?.id;
    if (voice !== undefined && forsworn.has(voice))
      simulation.violated(
        'lost folders',
        `${id} takes part in the metadata group again, under an id whose promises it has forgotten`,
      );
  }
}

/** "A lost record is repaired" (docs/guarantees.md), if need be by a resync of its partition, but of no other. */
function resyncsIntactData(simulation: Simulation, machine: Machine): boolean {
  const catchUp = machine.node?.membership.catchUp;
  if (catchUp === undefined || catchUp.isDone) return false;
  const partitions = partitionsOf(simulation);
  const intact = partitions.filter((partition) => !simulation.faults.rotting.mayResync(machine, partition));
  return intact.length === partitions.length || intact.some((partition) => catchUp.isPending(partition));
}

/**
 * Rule owner-spread: every partition has N distinct owners in min(N, zones) distinct zones and on min(N, machines)
 * distinct machines; and all nodes hold the same cluster state for an epoch.
 */
export function checkPlacement(simulation: Simulation): void {
  const { clusterState, plan, machines } = simulation;
  if (clusterState === undefined) return;
  const members = new Map(clusterState.members.map((member) => [member.number, locationOf(member)]));
  const spreads = [
    { groupOf: ({ zone }: Location) => zone, name: 'zones' },
    { groupOf: machineIn, name: 'machines' },
  ];
  // Moves are drawn, and copies that can be reached come before zones (rule keep-reachable-owners).
  const isMixed = plan.faults.some(({ kind }) => kind === 'move' || kind === 'fewer');
  for (const [partition, { owners }] of clusterState.ownership.entries()) {
    simulation.tally.judged('placement');
    const distinct = new Set(owners);
    if (distinct.size !== clusterState.n)
      simulation.violated('placement', `partition ${partition} is owned by ${owners.join(', ')}`);
    for (const { groupOf, name } of spreads) {
      const all = new Set(Array.from(members.values(), groupOf)).size;
      const covered = new Set(owners.flatMap((owner) => members.get(owner) ?? []).map(groupOf)).size;
      if (covered !== Math.min(clusterState.n, all) && !isMixed)
        simulation.violated('placement', `partition ${partition} is in ${covered} ${name} of ${all}`);
    }
  }
  for (const { id, node } of machines) {
    const state = node?.membership.view?.state;
    if (state === undefined) continue;
    if (state.clusterId !== clusterState.clusterId)
      simulation.violated('placement', `${id} is in a cluster of its own`);
    if (JSON.stringify(ownersIn(state)) !== JSON.stringify(ownersIn(clusterState)))
      simulation.violated('placement', `${id} has other owners`);
  }
}

/** Whether every node that has a cluster state has the latest. */
export function isStateEverywhere({ machines, clusterState }: Simulation): boolean {
  return machines.every(({ node }) => [undefined, clusterState?.epoch].includes(node?.membership.view?.epoch));
}

/** Since when they are the owners may change: with a recovery. */
const ownersIn = ({ ownership }: ClusterState) => ownership.map(({ owners }) => owners);
