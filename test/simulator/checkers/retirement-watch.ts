import { actorIncarnation, actorMember } from '../../../src/core/causality/dot.ts';
import { EMPTY_DOTS, floorIncarnation, hasDot } from '../../../src/core/causality/dot-set.ts';
import type { Retirement } from '../../../src/core/causality/retirement.ts';
import type { ClusterState } from '../../../src/core/cluster/cluster-state.ts';
import type { MemberNumber } from '../../../src/core/ids.ts';
import type { WriteEvent } from '../history.ts';
import type { Simulation } from '../simulation.ts';
import type { Machine } from '../world/machine.ts';

/**
 * Rule agreed-retirement, at the moment when actors are retired: a write of theirs that is not among the agreed entries
 * was lost. No owner has it in its clock then, and nobody keeps it. It is noted as lost: what it overwrote where it was
 * made was not overwritten.
 */
export class RetirementWatch {
  private readonly floors = new Map<MemberNumber, number>();
  private readonly atMs = new Map<MemberNumber, number>();
  private readonly seen = new Map<Machine, ClusterState['retirements']>();
  private readonly all: Retirement[] = [];

  /** Whether the write was retired as lost, whichever workload it belongs to. */
  isLost({ partition, dot }: Pick<WriteEvent, 'partition' | 'dot'>): boolean {
    const { actor } = dot;
    const first = this.all.find(
      ({ member, floor }) => member === actorMember(actor) && floor >= actorIncarnation(actor),
    );
    return first !== undefined && !hasDot(first.entries.get(partition) ?? EMPTY_DOTS, dot);
  }

  /** When actors of the member were last retired. */
  lastMs(member: MemberNumber): number {
    return this.atMs.get(member) ?? 0;
  }

  /** After every event. */
  look(simulation: Simulation): void {
    for (const machine of simulation.machines) {
      const retirements = machine.node?.membership.view?.state.retirements;
      if (retirements === undefined || this.seen.get(machine) === retirements) continue;
      this.seen.set(machine, retirements);
      for (const retirement of retirements.values()) this.retired(simulation, retirement);
    }
  }

  private retired(simulation: Simulation, retirement: Retirement): void {
    const { member, floor, entries } = retirement;
    const before = this.floors.get(member) ?? 0;
    if (floor <= before) return;
    this.all.push(retirement);
    this.floors.set(member, floor);
    this.atMs.set(member, simulation.world.nowMs);
    simulation.tally.note('ended actors were retired');
    for (const event of [...simulation.history.events.values(), ...simulation.dataTypes.events]) {
      const { actor } = event.dot;
      if (actorMember(actor) !== member || actorIncarnation(actor) <= before || actorIncarnation(actor) > floor)
        continue;
      if (!hasDot(entries.get(event.partition) ?? EMPTY_DOTS, event.dot)) this.lost(simulation, event);
    }
  }

  private lost(simulation: Simulation, event: WriteEvent): void {
    simulation.tally.note('a write was lost with its actor');
    simulation.history.lose(event);
    for (const machine of simulation.machines) {
      if (!machine.isLost && holds(machine, event))
        simulation.violated('retirement', `${event.name} of ${event.key} is retired as lost, and ${machine.id} has it`);
    }
  }
}

function holds({ node, store }: Machine, { dot, partition, key }: WriteEvent): boolean {
  if (node === undefined || store === undefined) return false;
  if (node.hints.hintsOf(key).some(({ dots }) => hasDot(dots, dot))) return true;
  const causalClock = store.causalClock(partition);
  return (
    hasDot(causalClock, dot) && floorIncarnation(causalClock, actorMember(dot.actor)) < actorIncarnation(dot.actor)
  );
}
