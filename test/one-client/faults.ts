import type { Dice } from '../simulator/world/chance.ts';
import type { Machine } from '../simulator/world/machine.ts';
import type { Cluster } from './cluster.ts';

export interface Fault {
  readonly name: string;
  /** The nodes that miss writes. */
  readonly machines: readonly Machine[];
  begin(): void;
  /** Resolves once the fault is over, which is before its nodes have caught up. */
  end(): Promise<void>;
}

/** An orderly stop that takes longer than this hangs. */
const STOP_MS_MAX = 10_000;

/** One node down, one link cut, or two of five nodes down. Most faults hit the `owners` of one key. */
export function drawFault(dice: Dice, cluster: Cluster, owners: readonly Machine[]): Fault {
  const machines = dice.chance(0.7) ? owners : cluster.machines;
  const one = dice.pick(machines);
  const other = dice.pick(machines.filter((machine) => machine !== one));
  if (dice.chance(0.25)) return cutLink(cluster, one, other);
  return down(dice, cluster, cluster.machines.length === 5 && dice.chance(0.7) ? [one, other] : [one]);
}

/** Gives each link a latency of its own, so that replies come in any order. It ends {@link slowDown}. */
export function drawLatencies(dice: Dice, { network, machines }: Cluster): void {
  for (const to of machines) for (const from of machines) network.lag(from.id, to.id, dice.skewed(0, 3));
}

/** Delays the messages to the nodes, as a backlog on their connections does. Returns a line for the history. */
export function slowDown(dice: Dice, { network, machines }: Cluster, slow: readonly Machine[]): string {
  const delayMs = dice.whole(5, 80);
  for (const to of slow) for (const from of machines) network.lag(from.id, to.id, delayMs);
  return `messages to ${slow.map(({ id }) => id).join(' and ')} take ${delayMs} ms more`;
}

function cutLink({ network }: Cluster, one: Machine, other: Machine): Fault {
  return {
    name: `the link between ${one.id} and ${other.id} is cut`,
    machines: [one, other],
    begin() {
      network.cut(one.id, other.id);
      network.cut(other.id, one.id);
    },
    end: async () => network.heal(),
  };
}

const WAYS_DOWN = {
  stops: (machine: Machine) => machine.stop(),
  'is killed': (machine: Machine) => machine.crash(false, false),
  'loses power': (machine: Machine) => machine.crash(true, true),
  hangs: (machine: Machine) => machine.pause(),
};

function down(dice: Dice, cluster: Cluster, machines: readonly Machine[]): Fault {
  const ways = machines.map((machine) => [machine, dice.pick(Object.entries(WAYS_DOWN))] as const);
  const isDown = ({ isRunning, isPaused }: Machine): boolean => !isRunning || isPaused;
  return {
    name: ways.map(([{ id }, [name]]) => `${id} ${name}`).join(', '),
    machines,
    begin() {
      for (const [machine, [, goDown]] of ways) goDown(machine);
    },
    async end() {
      await cluster.pass(STOP_MS_MAX, () => machines.every(isDown));
      if (!machines.every(isDown)) throw new Error('a node does not stop');
      for (const machine of machines) {
        if (machine.isPaused) machine.resume();
        else machine.start();
      }
    },
  };
}
