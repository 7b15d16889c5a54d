import { decodeContainer, encodeContainer } from '../../../src/core/causality/container.ts';
import { mayOwn } from '../../../src/core/cluster/staged-changes.ts';
import { partition as partitionAt } from '../../../src/core/ids.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { keyPartition } from '../../../src/storage/state/state-format.ts';
import type { MemoryStateTable } from '../../support/memory-devices.ts';
import { Ledger } from '../ledger.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { roll } from './chance.ts';
import { Guests } from './guests.ts';
import { Hosts } from './hosts.ts';
import { type Machine, settledVoters } from './machine.ts';
import { haveFewerCopies, MemberChanges } from './member-changes.ts';
import { incarnationOf } from './moments.ts';
import { Recoveries } from './recoveries.ts';
import { Rotting } from './rotting.ts';
import { type DiskWeather, HEALTHY } from './simulated-disk.ts';
import { CALM } from './simulated-network.ts';
import { Snapshots } from './snapshots.ts';
import { LABEL } from './world.ts';

/** A power cut waits so long for a flush to come into. */
const FLUSH_WAIT_MS = 300;
/** A folder may be lost only when nothing is on it alone: such a moment is waited for. */
const LOSS_RETRY_MS = 23;
const LOSS_RETRIES = 60;
const MOVE_MS = 3000;
const NOTICED_MS = 500;

type Crash = Pick<Extract<Fault, { kind: 'crash' }>, 'power' | 'silent' | 'forMs' | 'moment'>;

/**
 * Strikes with the faults of the plan, and ends them. What would destroy the last counted copy of something is left
 * out.
 */
export class Faults {
  /** The faults so far, including those that a workload has caused. */
  readonly struck: Fault[] = [];
  readonly rotting: Rotting;
  readonly guests: Guests;
  readonly memberChanges: MemberChanges;
  private readonly recoveries: Recoveries;
  private readonly snapshots: Snapshots;
  private readonly hosts: Hosts;
  private readonly ledger: Ledger;
  private readonly troubled = new Set<Machine>();

  constructor(private readonly simulation: Simulation) {
    this.rotting = new Rotting(simulation);
    this.guests = new Guests(simulation);
    this.ledger = new Ledger(simulation, this.rotting);
    this.memberChanges = new MemberChanges(simulation, this.ledger);
    this.snapshots = new Snapshots(simulation, this.ledger);
    this.hosts = new Hosts(simulation, this.ledger);
    this.recoveries = new Recoveries(simulation, this.rotting, this.ledger);
  }

  /** Whether the machine's disk has failed operations, in this life of its process or just before. */
  hasTroubledDisk(machine: Machine): boolean {
    return this.troubled.has(machine);
  }

  strike(fault: Fault): void {
    if (this.simulation.healed) return;
    this.struck.push(fault);
    this.simulation.say('world', JSON.stringify(fault));
    this.simulation.tally.note(`fault: ${fault.kind}`);
    switch (fault.kind) {
      case 'crash':
        return this.crash(fault);
      case 'outage':
        return this.outage(fault);
      case 'pause':
        return this.pause(fault);
      case 'stutter':
        return this.stutter(fault);
      case 'cut':
        return this.cut(fault);
      case 'lag':
        return this.lag(fault);
      case 'late-view':
        return this.delayView(fault);
      case 'weather':
        this.simulation.network.weather = fault.weather;
        return this.later(fault.forMs, () => {
          this.simulation.network.weather = CALM;
        });
      case 'reset':
        return this.simulation.network.reset(this.machine(fault.from).id, this.machine(fault.to).id);
      case 'disk':
        return this.trouble(fault);
      case 'fill':
        this.troubled.add(this.machine(fault.node));
        return this.machine(fault.node).disk.limit(fault.totalBytes, fault.roomBytes);
      case 'clock':
        this.machine(fault.node).clock.offsetMs += fault.jumpMs;
        return;
      case 'wipe':
        return this.wipe(this.machine(fault.node));
      case 'host':
        return this.hosts.strike(fault);
      case 'damage':
        return this.damage(this.machine(fault.node), fault.isAltered);
      case 'rot':
        return this.rot(fault);
      case 'vanish':
        return this.vanish(this.machine(fault.node), fault.place);
      case 'foreign':
        return this.guests.misplace(fault);
      case 'double':
        return this.guests.double(fault);
      case 'recover':
        return this.recoveries.strike(fault);
      case 'move':
        return void this.move(this.machine(fault.node), fault.draw, fault.n);
      case 'fewer':
        return this.loseForAWhile(fault);
      case 'join':
        return this.memberChanges.join(fault);
      case 'leave':
        return this.memberChanges.leave(fault);
      case 'replace':
        return this.memberChanges.replace(fault);
      case 'restore':
        return this.restore(fault);
      case 'snapshot':
        return this.snapshots.strike(fault);
    }
  }

  /** No fault lasts. Processes that are down are the caller's to start. */
  end(): void {
    const { network, machines } = this.simulation;
    network.calm();
    network.heal();
    for (const machine of machines) machine.disk.weather = HEALTHY;
    for (const machine of machines) machine.disk.unlimit();
  }

  private crash(fault: Extract<Fault, { kind: 'crash' }>): void {
    const machine = this.machine(fault.node);
    if (fault.moment === 'sending') this.simulation.moments.whenSending(machine, () => this.crashNow(machine, fault));
    else if (fault.moment === 'now' && fault.power && roll(this.simulation.plan.seed, fault.node, fault.atMs, 1) < 0.7)
      this.cutDuringFlush(machine, fault);
    else this.crashNow(machine, fault);
  }

  /** Flushes are short: a power cut at any moment would hardly ever come during one. */
  private cutDuringFlush(machine: Machine, fault: Extract<Fault, { kind: 'crash' }>): void {
    let isOver = false;
    const strike = (): void => {
      if (isOver) return;
      isOver = true;
      machine.disk.atNextFlush(undefined);
      this.crashNow(machine, fault);
    };
    machine.disk.atNextFlush(() => {
      if (!this.simulation.healed) strike();
    });
    this.later(FLUSH_WAIT_MS, strike);
  }

  private crashNow(machine: Machine, fault: Crash): void {
    const { power, silent, forMs, moment } = fault;
    if (!machine.isRunning || this.simulation.healed) return;
    this.simulation.tally.note(power ? 'crash: power cut' : 'crash: process ended');
    machine.crash(power, silent);
    machine.isHeldDown = true;
    this.later(forMs, () => {
      const { clusterState, moments, tally } = this.simulation;
      const incarnation = clusterState?.members.find(({ id }) => id === machine.id)?.grant;
      this.startAgain(machine);
      if (moment !== 'granted' || incarnation === undefined) return;
      moments.whenGranted(machine, incarnation, () => {
        if (incarnationOf(machine) > incarnation) tally.note('crash: just granted');
        this.crashNow(machine, { ...fault, moment: 'now' });
      });
    });
  }

  /** All at once: what was promised is then on the disks or nowhere. */
  private outage({ after, slowness, power, forMs }: Extract<Fault, { kind: 'outage' }>): void {
    const { machines, moments } = this.simulation;
    for (const machine of machines) this.setWeather(machine, { ...HEALTHY, slowness });
    moments.whenAnswered(after, () => {
      for (const machine of machines) {
        machine.disk.weather = HEALTHY;
        this.crashNow(machine, { power, silent: true, forMs, moment: 'now' });
      }
    });
  }

  private pause({ node, forMs }: Extract<Fault, { kind: 'pause' }>): void {
    const machine = this.machine(node);
    machine.pause();
    this.later(forMs, () => {
      const isSuspected =
        machine.isPaused && this.simulation.machines.some((other) => other.isRunning && !other.sees(machine));
      if (isSuspected) this.simulation.tally.note('a paused node came back suspected');
      machine.resume();
    });
  }

  private stutter({ node, atMs, stoppedMs, runningMs, forMs }: Extract<Fault, { kind: 'stutter' }>): void {
    for (let ms = 0; ms < forMs; ms += stoppedMs + runningMs)
      this.later(ms, () => this.pause({ kind: 'pause', node, atMs, forMs: Math.min(stoppedMs, forMs - ms) }));
  }

  private cut({ links, forMs, flapMs }: Extract<Fault, { kind: 'cut' }>): void {
    const { network } = this.simulation;
    const apply = () => {
      for (const [from, to] of links) network.cut(this.machine(from).id, this.machine(to).id);
    };
    apply();
    for (let atMs = flapMs; flapMs > 0 && atMs < forMs; atMs += flapMs) {
      this.later(atMs, () => ((atMs / flapMs) % 2 === 1 ? network.heal() : apply()));
    }
    this.later(forMs, () => network.heal());
  }

  private lag({ links, delayMs, forMs }: Extract<Fault, { kind: 'lag' }>): void {
    const set = (ms: number): void => {
      for (const [from, to] of links) this.simulation.network.lag(this.machine(from).id, this.machine(to).id, ms);
    };
    set(delayMs);
    this.later(forMs, () => set(0));
  }

  private delayView({ node, forMs }: Extract<Fault, { kind: 'late-view' }>): void {
    const { network, founders } = this.simulation;
    const drawn = this.machine(node);
    const { id } = drawn.node?.membership.leader === drawn.id ? this.machine((node + 1) % founders.length) : drawn;
    network.withoutMetadata.add(id);
    this.later(forMs, () => network.withoutMetadata.delete(id));
  }

  private trouble({ node, slowness, isFull, readErrors, forMs }: Extract<Fault, { kind: 'disk' }>): void {
    const machine = this.machine(node);
    this.setWeather(machine, { slowness, isFull, readErrors });
    this.later(forMs, () => {
      if (machine.store?.stalled === true) this.simulation.tally.note('a disk hung');
      machine.disk.weather = HEALTHY;
    });
  }

  private setWeather(machine: Machine, weather: DiskWeather): void {
    machine.disk.weather = weather;
    if (weather.isFull || weather.readErrors > 0 || weather.slowness > 10) this.troubled.add(machine);
  }

  /** A later process of the node has had its place: the folder counts as lost, since it is not the latest any more. */
  gaveWay(machine: Machine): void {
    this.ledger.loses(machine);
    machine.loseFolder();
  }

  /** The data folder is emptied while no process runs on it; the node is started on the empty or `restored` one. */
  wipe(machine: Machine, restored?: MemoryStateTable, retries = LOSS_RETRIES): void {
    if (machine.isLost || !this.ledger.canLose(machine)) {
      if (retries === 0) return this.simulation.tally.note('a loss was left out');
      return this.later(LOSS_RETRY_MS, () => this.wipe(machine, restored, retries - 1));
    }
    if (this.isAbsentLearner(machine)) this.simulation.tally.note('a learner returned with an empty folder');
    const voice = machine.node?.membership.metadata?.id;
    if (voice !== undefined) machine.forsworn.add(voice);
    this.ledger.loses(machine);
    machine.crash(false, false);
    machine.disk.wipe(restored);
    this.simulation.tally.note(restored ? 'a node was restored from its backup' : 'a folder was emptied');
    machine.loseFolder();
    machine.start();
  }

  /** The node cannot tell which objects are gone, and resyncs their partition: it is as if the folder were lost. */
  private vanish(machine: Machine, place: number, retries = LOSS_RETRIES): void {
    const objects = machine.disk.objects();
    const pairs = objects.flatMap((one, i) => {
      const next = objects[i + 1];
      return next !== undefined && keyPartition(next.key) === keyPartition(one.key) ? [[one, next]] : [];
    });
    const chosen = pairs[Math.floor(place * pairs.length)];
    if (chosen === undefined || !machine.isRunning || machine.isLost || !this.ledger.canLose(machine)) {
      if (retries === 0) return this.simulation.tally.note('a loss was left out');
      return this.later(LOSS_RETRY_MS, () => this.vanish(machine, place, retries - 1));
    }
    this.ledger.loses(machine);
    machine.crash(false, false);
    const marks = machine.disk
      .marks()
      .filter(({ key }) => chosen.some((one) => keyPartition(one.key) === keyPartition(key)));
    for (const one of [...chosen, ...marks]) machine.disk.vanish(one);
    this.simulation.tally.note('an object vanished from a disk');
    machine.loseFolder();
    machine.start();
  }

  /** The folder as it is now is kept, the node runs on for a while, and then the old folder is put back. */
  private restore({ node, liveMs, downMs }: Extract<Fault, { kind: 'restore' }>): void {
    const machine = this.machine(node);
    if (machine.isLost || !machine.isRunning) return;
    machine.crash(false, false);
    const image = machine.disk.image();
    const forsworn = new Set(machine.forsworn);
    const putBack = () => {
      image();
      // It may have been readmitted under another id since, as every other voter knows: what it says under the former
      // counts no more.
      for (const voice of machine.forsworn) if (!forsworn.has(voice)) machine.forsworn.delete(voice);
    };
    machine.start();
    // Before the node had a new grant the old folder is as good as the new one.
    const hasLived = () => machine.node?.membership.servingState.actor !== undefined;
    this.later(liveMs, () => {
      if (downMs === undefined || !hasLived()) return this.goBack(machine, putBack, hasLived);
      const forMs = downMs + LOSS_RETRIES * LOSS_RETRY_MS;
      this.crashNow(machine, { power: false, silent: false, forMs, moment: 'now' });
      this.later(downMs, () => this.goBack(machine, putBack, () => !machine.isLost));
    });
  }

  private goBack(machine: Machine, putBack: () => void, isDue: () => boolean, retries = LOSS_RETRIES): void {
    if (!isDue() || !this.ledger.canGoBack(machine)) {
      if (retries === 0) return this.simulation.tally.note('a loss was left out');
      return this.later(LOSS_RETRY_MS, () => this.goBack(machine, putBack, isDue, retries - 1));
    }
    if (this.isAbsentLearner(machine)) this.simulation.tally.note('a learner returned with an older folder');
    this.ledger.loses(machine);
    machine.crash(false, false);
    putBack();
    this.simulation.tally.note('an older folder was put back');
    machine.loseFolder();
    machine.start();
  }

  /** Of the first partition's first object. Behind the back of the node, so that only its next start can see it. */
  private damage(machine: Machine, isAltered: boolean): void {
    const { store } = machine;
    const partition = partitionAt(0);
    const found = store?.scan(partition, undefined, 1)[0];
    if (store === undefined || found?.object === undefined || machine.isLost) return;
    store.apply(partition, found.key, isAltered ? altered(found.object) : undefined, []);
    this.simulation.tally.note('an object was damaged');
    store.durable(store.lastSequence, 'flush').then(() => {
      machine.crash(false, false);
      machine.start();
    });
  }

  private rot(fault: Extract<Fault, { kind: 'rot' }>, retries = LOSS_RETRIES): void {
    if (this.rotting.strike(fault)) return;
    if (retries === 0) return this.simulation.tally.note('a loss was left out');
    this.later(LOSS_RETRY_MS, () => this.rot(fault, retries - 1));
  }

  /** Of some partitions all owners change, of others none. */
  private async move({ node }: Machine, draw: number, count: number | undefined): Promise<void> {
    const { plan, tally } = this.simulation;
    const state = node?.membership.view?.state;
    if (node === undefined || state === undefined) return tally.note('a move was left out');
    const numbers = state.members.filter(mayOwn).map(({ number }) => number);
    const n = count === undefined ? state.n : Math.min(count, numbers.length);
    const ownership = state.ownership.map((_, index) => {
      const order = new Map(numbers.map((number) => [number, roll(plan.seed, draw, index, number)]));
      return numbers.toSorted((a, b) => (order.get(a) ?? 0) - (order.get(b) ?? 0)).slice(0, n);
    });
    try {
      if (n !== state.n) await node.membership.proposals.stage({ kind: 'replication', n }, MOVE_MS);
      const { epoch } = node.membership.view?.state ?? state;
      await node.membership.proposals.apply(epoch, ownership, MOVE_MS);
      tally.note(n === state.n ? 'a move began' : 'a change of N began');
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      tally.note('a move was refused');
    }
  }

  /** By then the others have noticed. */
  private loseForAWhile({ node, forMs }: Extract<Fault, { kind: 'fewer' }>): void {
    const lost = this.machine(node);
    this.crashNow(lost, { power: false, silent: false, forMs, moment: 'now' });
    this.later(NOTICED_MS, () => {
      const other = this.simulation.members.find((machine) => machine !== lost && machine.node !== undefined);
      if (other !== undefined) void haveFewerCopies(this.simulation, other);
    });
  }

  private isAbsentLearner(machine: Machine): boolean {
    return !machine.isRunning && !settledVoters(this.simulation.machines).includes(machine);
  }

  private startAgain(machine: Machine): void {
    machine.isHeldDown = false;
    machine.start();
  }

  private later(ms: number, task: () => void): void {
    this.simulation.world.schedule(ms, LABEL.fault, () => {
      if (!this.simulation.healed) task();
    });
  }

  private machine(index: number): Machine {
    return this.simulation.machine(index);
  }
}

/**
 * Its siblings have their dots, but other bytes: lesser ones, so that owners who must choose choose what was written.
 */
function altered(object: Uint8Array): Uint8Array {
  const { siblings, context } = decodeContainer(object);
  const others = siblings.map(({ dot, version }) => ({ dot, version: version.with(-1, 0) }));
  return Uint8Array.from(encodeContainer({ siblings: others, context }));
}
