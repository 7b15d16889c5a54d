import type { Ledger } from '../ledger.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { roll } from './chance.ts';
import { type Machine, settledVoters } from './machine.ts';
import type { Rotting } from './rotting.ts';
import { LABEL } from './world.ts';

export const RECOVERED = 'a metadata group was recovered';
const RESTART_MS = 3000;
const RETRY_MS = 500;

/**
 * All processes end, and an operator founds the metadata group anew from one data folder (E8). A majority of the others
 * is lost, when nothing is on those disks alone. Else they come back, some before the recovered node: what the old
 * group does until it is shut out counts.
 */
export class Recoveries {
  constructor(
    private readonly simulation: Simulation,
    private readonly rotting: Rotting,
    private readonly ledger: Ledger,
  ) {}

  strike({ node, atMs }: Extract<Fault, { kind: 'recover' }>): void {
    const { machines, tally, plan } = this.simulation;
    const left = this.simulation.machine(node);
    const isWhole = machines.every((machine) => machine.isRunning && !machine.isLost);
    // A damaged record is waited for longer than a run lasts, when no owner has all that it should.
    const isReadable = this.rotting.remaining() === undefined;
    if (!isWhole || !isReadable || left.node?.membership.view === undefined) return tally.note('a loss was left out');
    const lost = this.majorityBeside(left);
    const isLost = lost.length > 0 && plan.shape.durability === 'flush' && this.ledger.canDoWithout(lost);
    for (const machine of machines) {
      const voice = machine.node?.membership.metadata?.id;
      machine.crash(false, false);
      machine.loseFolder();
      machine.isDisplaced = machine === left;
      if (!isLost || !lost.includes(machine)) continue;
      if (voice !== undefined) machine.forsworn.add(voice);
      machine.disk.wipe();
    }
    tally.note(isLost ? 'a majority of the folders was lost' : 'a group was recovered although its majority was left');
    for (const machine of machines) {
      if (machine !== left) this.later(RESTART_MS * roll(plan.seed, atMs, machine.index), () => machine.start());
    }
    this.recover(left, RESTART_MS * roll(plan.seed, atMs, node));
  }

  /** Until it succeeds: the disk may fail. */
  private recover(left: Machine, afterMs: number): void {
    left.recover().then(
      () => {
        this.simulation.tally.note(RECOVERED);
        this.later(afterMs, () => {
          left.isDisplaced = false;
          left.start();
        });
      },
      () => this.later(RETRY_MS, () => this.recover(left, afterMs)),
    );
  }

  /** As few voters as leave no majority without them. None if the machine votes alone. */
  private majorityBeside(left: Machine): readonly Machine[] {
    const voters = settledVoters(this.simulation.machines);
    return voters.filter((machine) => machine !== left).slice(0, Math.ceil(voters.length / 2));
  }

  private later(ms: number, task: () => void): void {
    this.simulation.world.schedule(ms, LABEL.fault, task);
  }
}
