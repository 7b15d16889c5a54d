import { EMPTY_DOTS, hasDot } from '../../src/core/causality/dot-set.ts';
import type { ObjectKey } from '../../src/core/ids.ts';
import { shownBy, type WriteEvent } from './history.ts';
import type { Simulation } from './simulation.ts';
import { hintsOf, type Machine, settledVoters } from './world/machine.ts';
import type { Rotting } from './world/rotting.ts';

/**
 * Which disks hold what was acknowledged. Without it the injector would sooner or later destroy the last copy of
 * something, and the loss that follows would prove nothing.
 */
export class Ledger {
  constructor(
    private readonly simulation: Simulation,
    private readonly rotting: Rotting,
  ) {}

  /**
   * Whether these machines' folders may be lost together: a majority of the voters keeps theirs, every partition keeps
   * a quorum of owners, and every write that counts is on the disk of another machine that is kept.
   */
  canLose(...lost: readonly Machine[]): boolean {
    const { faults, machines, members, plan } = this.simulation;
    if (!lost.every((machine) => members.includes(machine))) return false;
    const isAtRisk = (one: Machine): boolean => one.isLost || one.isDisplaced || faults.guests.hasSecond(one.id);
    const kept = machines.filter((other) => !lost.includes(other) && !isAtRisk(other));
    const voters = settledVoters(machines);
    const votersKept = voters.filter((voter) => kept.includes(voter)).length;
    if (votersKept <= voters.length / 2 || kept.length < machines.length - lost.length) return false;
    if (plan.shape.n < 2 || plan.shape.durability === 'os') return false;
    return this.everythingIsElsewhere(lost);
  }

  /**
   * Whether the machine's folder may go back to what it was before. Unlike an emptied one it votes again before it is
   * recognised, and has forgotten what it had promised: Raft stays safe only if every other one is at least as far, on
   * its disk.
   */
  canGoBack(machine: Machine): boolean {
    const { machines, raft } = this.simulation;
    if (!this.canLose(machine)) return false;
    const others = machines.filter((other) => other !== machine);
    return others.every((other) => other.isRunning && !other.disk.isDirty && raft.isAsFar(other, machine));
  }

  /** Whether nothing that counts is on the disks of these machines alone. */
  canDoWithout(lost: readonly Machine[]): boolean {
    const kept = this.simulation.machines.filter((machine) => !lost.includes(machine));
    const isKept = ({ key, event }: { readonly key: ObjectKey; readonly event: WriteEvent }): boolean =>
      kept.some((machine) => this.isOnDisk(machine, key, event)) || this.mayVanish(key, event);
    return this.events().every(isKept);
  }

  /** To be called just before the machines' folders are lost: what owners then have only in hints is noted. */
  loses(...lost: readonly Machine[]): void {
    const { history } = this.simulation;
    const others = this.keptBeside(lost);
    for (const { key, event } of this.events()) {
      if (!others.some((other) => this.isOnDisk(other, key, event))) history.losesItsOwners(event);
    }
  }

  private everythingIsElsewhere(lost: readonly Machine[]): boolean {
    const others = this.keptBeside(lost);
    // What was kept for the machines in question will reach nobody, but it is not lost.
    const hinting = others.filter(({ disk }) => !disk.isDirty);
    return this.events().every(
      ({ key, event }) =>
        others.some((other) => this.isOnDisk(other, key, event)) ||
        hinting.some((other) => hintsOf(other, key).some(({ dots }) => hasDot(dots, event.dot))) ||
        this.mayVanish(key, event),
    );
  }

  /**
   * A client's put that was neither acknowledged nor shown, and cannot be any more. Nor may the context of a read of
   * another sibling cover what the put has replaced. Nor may a record of the key be damaged: the clock of its owner
   * would keep the dot of a put that nobody can restore.
   */
  private mayVanish(key: ObjectKey, { operation, atMs }: WriteEvent): boolean {
    const { history } = this.simulation;
    if (operation === undefined || history.requestOf(operation)?.answer?.kind !== 'refused') return false;
    if (this.rotting.isDamaged(key)) return false;
    return history.requestsOf(key).every(({ answer, completedMs = 0 }) => {
      if (answer === undefined || (answer.kind === 'sibling' && completedMs >= atMs)) return false;
      return !shownBy(answer).some(({ value }) => value === String(operation));
    });
  }

  /** Whether the machine holds the write as an owner. */
  private isOnDisk(machine: Machine, key: ObjectKey, { partition, dot }: WriteEvent): boolean {
    return this.rotting.holds(machine, partition, key, dot);
  }

  private keptBeside(lost: readonly Machine[]): readonly Machine[] {
    return this.simulation.machines.filter((other) => !lost.includes(other) && !other.isLost);
  }

  private events(): readonly { readonly key: ObjectKey; readonly event: WriteEvent }[] {
    const { history, workloads } = this.simulation;
    const typed = workloads
      .flatMap(({ events = [] }) => events)
      .filter((event) => this.isSomewhere(event))
      .map((event) => ({ key: event.key, event }));
    return [
      ...Array.from(history.keys()).flatMap((key) => history.eventsOf(key).map((event) => ({ key, event }))),
      ...typed,
    ];
  }

  /**
   * What a power cut has taken before anybody else had it counts no more. A write in a clock does count, even if its
   * record is damaged, or a later change of that clock waits for a slow disk. A stopped node may have any write.
   */
  private isSomewhere({ partition, key, dot, atMs }: WriteEvent): boolean {
    return this.simulation.machines.some(
      (machine) =>
        (machine.store === undefined && !machine.hasLeft && machine.endedMs >= atMs) ||
        hasDot(machine.store?.causalClock(partition) ?? EMPTY_DOTS, dot) ||
        hintsOf(machine, key).some(({ dots }) => hasDot(dots, dot)),
    );
  }
}
