import { isOwnershipStable } from '../../../src/core/cluster/ownership-change.ts';
import type { Ledger } from '../ledger.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from './machine.ts';
import { LABEL } from './world.ts';

/** Its disks may be lost only when nothing is on them alone: such a moment is waited for. */
const LOSS_RETRY_MS = 23;
const LOSS_RETRIES = 60;

/** Computers that run several nodes each, and take them all along. The cluster must do without any one of them. */
export class Hosts {
  constructor(
    private readonly simulation: Simulation,
    private readonly ledger: Ledger,
  ) {}

  strike(fault: Extract<Fault, { kind: 'host' }>, retries = LOSS_RETRIES): void {
    const { members, plan, tally, healed } = this.simulation;
    const { hosts = 1 } = plan.shape;
    const lost = members.filter(({ index, isRunning }) => isRunning && index % hosts === fault.host);
    if (healed || lost.length === 0) return;
    const isEmptied = fault.isEmptied && lost.every((machine) => !machine.isLost) && this.ledger.canLose(...lost);
    if (fault.isEmptied && !isEmptied && retries > 0)
      return void this.simulation.world.schedule(LOSS_RETRY_MS, LABEL.fault, () => this.strike(fault, retries - 1));
    this.checkQuorums(lost);
    if (isEmptied) this.ledger.loses(...lost);
    for (const machine of lost) this.end(machine, fault, isEmptied);
    tally.note(isEmptied ? 'a host was lost with its disks' : 'a host lost power');
  }

  private end(machine: Machine, { power, forMs }: Extract<Fault, { kind: 'host' }>, isEmptied: boolean): void {
    const voice = machine.node?.membership.metadata?.id;
    if (isEmptied && voice !== undefined) machine.forsworn.add(voice);
    machine.crash(power, true);
    if (isEmptied) {
      machine.disk.wipe();
      machine.loseFolder();
    }
    machine.isHeldDown = true;
    this.simulation.world.schedule(forMs, LABEL.fault, () => {
      machine.isHeldDown = false;
      machine.start();
    });
  }

  /** Rule owner-spread: the owners on other hosts are a majority. */
  private checkQuorums(lost: readonly Machine[]): void {
    const state = this.simulation.clusterState;
    if (state === undefined || !isOwnershipStable(state)) return;
    const without = new Set(lost.map(({ id }) => state.members.find((member) => member.id === id)?.number));
    for (const [partition, { owners }] of state.ownership.entries()) {
      const left = owners.filter((owner) => !without.has(owner)).length;
      if (left <= owners.length / 2)
        this.simulation.violated(
          'placement',
          `partition ${partition} loses its quorum with ${lost.map(({ id }) => id)}`,
        );
    }
  }
}
