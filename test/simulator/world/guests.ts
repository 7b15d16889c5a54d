import type { NodeId } from '../../../src/core/ids.ts';
import type { ClusterConfig } from '../../../src/platform/config/cluster-config.ts';
import { FatalError } from '../../../src/platform/contracts/errors.ts';
import { bucketName, keyName } from '../planning/key-names.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { mix } from './chance.ts';
import { Machine, type MachineObserver, settledVoters } from './machine.ts';
import { SimulatedNetwork } from './simulated-network.ts';
import { LABEL, World } from './world.ts';

/** Once all faults are over, whoever has no business here is told so, and ends. */
export const GONE_MS = 10_000;
const START_MS = 30_000;
const WRITE_MS = 2000;
const RETURN_MS = 200;
/** Beyond the machines of any cluster: what a guest draws is its own. */
const GUEST_INDEX = 100;
const FOREIGN_INDEX = 200;

const UNOBSERVED: MachineObserver = {
  stored: () => {},
  minted: () => {},
  unreadable: () => {},
  log: () => {},
  died: () => {},
  noted: () => {},
  serving: (_, keys) => keys,
};

/** As the file of a second process of the node has it, which listens at another address. */
function elsewhere(config: ClusterConfig, node: NodeId): ClusterConfig {
  return { ...config, nodes: config.nodes.map((one) => (one.id === node ? { ...one, host: 'elsewhere' } : one)) };
}

interface Guest {
  readonly machine: Machine;
  /** The machine whose place it takes: undefined where it runs elsewhere, beside it. */
  readonly host: Machine | undefined;
}

/**
 * Processes that somebody has started by mistake (rule cluster-identity): a node on the data folder of another cluster,
 * and a node that runs already somewhere else. Whatever they hold and say, the cluster goes on as if they were not
 * there, and they end by themselves.
 */
export class Guests {
  private guest: Guest | undefined;
  /** The machines of the other cluster, which do not run any more. */
  private foreigners: readonly Machine[] = [];

  /** All second processes so far. One that outlives the first process takes its place, and acknowledges writes. */
  readonly doubles: Machine[] = [];

  constructor(private readonly simulation: Simulation) {}

  /** Founds the other cluster, in a world and a network of its own, and lets it write to the same keys. */
  async prepare(): Promise<void> {
    const { plan, founders } = this.simulation;
    if (!plan.faults.some(({ kind }) => kind === 'foreign')) return;
    const world = new World(mix(plan.seed, GUEST_INDEX));
    const network = new SimulatedNetwork(world, { message: () => {} });
    const others = founders.map(({ options, index }) => {
      return new Machine({ ...options, world, network, index: FOREIGN_INDEX + index, observer: UNOBSERVED });
    });
    for (const machine of others) machine.start();
    await world.run(START_MS, () => others.every((one) => others.every((other) => one.sees(other))));
    for (let key = 0; key < plan.shape.keys; key++) {
      const change = {
        kind: 'put',
        value: Buffer.from(`foreign ${key}`),
        contentType: 'text/plain',
        meta: [],
      } as const;
      const request = {
        bucket: bucketName(plan, 'b'),
        key: keyName(plan, key),
        timeoutMs: WRITE_MS,
        context: undefined,
        returnValue: false,
        change,
      };
      others[key % others.length]?.node?.api.keys.write(request).catch(() => {});
    }
    await world.run(world.nowMs + WRITE_MS);
    for (const machine of others) machine.crash(false, false);
    this.foreigners = others;
  }

  /** Undefined: nobody is here who should not be. */
  remaining(): string | undefined {
    return this.guest && `${this.guest.machine.id} still runs ${this.guest.host ? 'on a foreign folder' : 'twice'}`;
  }

  /** The node is started a second time elsewhere, on an empty folder or on a copy of its own. */
  double({ node, isCopied }: Extract<Fault, { kind: 'double' }>): void {
    const first = this.simulation.machine(node);
    // While the first one has no grant yet, the copy may get it: then that is the latest folder, and the other one an
    // older copy.
    const isThere = isCopied ? first.sees(first) : first.isRunning;
    // The first one's folder is lost if the second takes its place. Two lost folders can leave no majority of voters.
    const isOtherLost = this.simulation.machines.some((other) => other !== first && other.isLost);
    if (this.guest !== undefined || !isThere || isOtherLost) return;
    const second = this.enter(first, undefined);
    if (isCopied) second.disk.become(first.disk);
    this.doubles.push(second);
    second.start();
  }

  /** The node is started again, on the data folder of another cluster that has the same name and the same nodes. */
  misplace({ node }: Extract<Fault, { kind: 'foreign' }>): void {
    const host = this.simulation.machine(node);
    const foreigner = this.foreigners[node];
    // The metadata group has to do without it: else nobody can say which folder is the wrong one. A member that was
    // given up may still be a voter.
    const { members, machines } = this.simulation;
    const isThere = (machine: Machine): boolean => machine.isRunning && !machine.isLost;
    const voters = settledVoters(machines);
    const others = voters.filter((machine) => machine !== host && isThere(machine));
    const isWhole = members.includes(host) && members.every(isThere) && others.length > voters.length / 2;
    if (this.guest !== undefined || foreigner === undefined || !isWhole) return;
    host.crash(false, false);
    host.isDisplaced = true;
    const guest = this.enter(host, host);
    guest.disk.become(foreigner.disk);
    guest.start();
  }

  /**
   * While the links of a node are bad, a second process of it may be the one that the others know. Then the first one
   * ends, and says where the other runs. Its operator stops that one. True if this was the reason.
   */
  makesWay(id: NodeId, error: Error): boolean {
    if (!error.message.includes('runs already') || !this.stopSecond(id)) return false;
    this.simulation.tally.note('a second process was stopped by its operator');
    return true;
  }

  /** Whether a second process of the node runs, which may take its place. */
  hasSecond(id: NodeId): boolean {
    return this.guest?.machine.id === id && this.guest.host === undefined;
  }

  /** True if the node had one. */
  stopSecond(id: NodeId): boolean {
    if (!this.hasSecond(id)) return false;
    this.guest?.machine.crash(false, false);
    this.guest = undefined;
    return true;
  }

  private enter(like: Machine, host: Machine | undefined): Machine {
    const { config } = like.options;
    const machine = new Machine({
      ...like.options,
      index: GUEST_INDEX + like.index,
      // It runs the node's present release. An upgraded cluster would reject an earlier one before it sees the folder.
      startsAsPrevious: like.options.startsAsPrevious === true && like.lifeNumber === 1,
      config: host === undefined ? elsewhere(config, like.id) : config,
      observer: { ...like.options.observer, died: (_, error) => this.ended(error) },
    });
    this.guest = { machine, host };
    return machine;
  }

  private ended(error: Error): void {
    const { guest, simulation } = this;
    simulation.say('guest', `ends: ${error.message}`);
    if (!(error instanceof FatalError)) simulation.violated('guests', `one of them broke: ${error.stack}`);
    if (guest === undefined) return;
    this.guest = undefined;
    simulation.tally.note(guest.host === undefined ? 'a second process was told' : 'a foreign folder was refused');
    const { host } = guest;
    if (host === undefined) return;
    simulation.world.schedule(RETURN_MS, LABEL.fault, () => {
      host.isDisplaced = false;
      if (!host.isHeldDown) host.start();
    });
  }
}
