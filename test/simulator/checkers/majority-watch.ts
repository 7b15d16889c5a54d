import { decodeContainer } from '../../../src/core/causality/container.ts';
import { type DotSet, EMPTY_DOTS, hasDot, isSubset, union } from '../../../src/core/causality/dot-set.ts';
import type { ClusterState } from '../../../src/core/cluster/cluster-state.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import type { Simulation } from '../simulation.ts';
import { NEVER, type Race, type RacingWrite } from '../workloads/race.ts';
import type { Machine } from '../world/machine.ts';

/**
 * Notes since when a majority of the owners has had each racing write, or something that covers it. An owner that
 * starts again may have lost the write, which then becomes complete anew.
 */
export class MajorityWatch {
  readonly mayChangeOwners: boolean;
  /** By machine: the dots that it had of each key when it last ran. */
  private readonly known = new Map<Machine, Map<Race, DotSet>>();
  private readonly lives = new Map<Machine, number>();
  private changed: (readonly [Machine, Race])[] = [];

  constructor(
    private readonly simulation: Simulation,
    private readonly races: ReadonlyMap<ObjectKey, Race>,
  ) {
    this.mayChangeOwners = simulation.plan.faults.some(({ kind }) => kind === 'move');
  }

  stored(machine: Machine, key: ObjectKey): void {
    const race = this.races.get(key);
    if (race !== undefined) this.changed.push([machine, race]);
  }

  acknowledged(race: Race): void {
    this.update(race, false);
  }

  /** To be called after every event. */
  poll(): void {
    if (this.races.size === 0) return;
    for (const machine of this.simulation.machines) {
      if (machine.store === undefined || this.lives.get(machine) === machine.lifeNumber) continue;
      this.lives.set(machine, machine.lifeNumber);
      for (const race of this.races.values()) this.inspect(machine, race, true);
    }
    if (this.changed.length === 0) return;
    for (const [machine, race] of this.changed) this.inspect(machine, race, false);
    this.changed = [];
  }

  private inspect(machine: Machine, race: Race, mayHaveLost: boolean): void {
    const { store } = machine;
    if (store === undefined) return;
    const object = store.read(race.partition, race.key);
    const context = object === undefined ? EMPTY_DOTS : decodeContainer(object).context;
    const ofMachine = this.known.get(machine) ?? new Map<Race, DotSet>();
    this.known.set(machine, ofMachine.set(race, union(store.causalClock(race.partition), context)));
    this.update(race, mayHaveLost);
  }

  private update(race: Race, mayHaveLost: boolean): void {
    const { clusterState, world } = this.simulation;
    const writes = race.writes.filter(({ completeMs }) => mayHaveLost || completeMs === NEVER);
    if (clusterState === undefined || writes.length === 0) return;
    const sides = this.sidesOf(clusterState, race);
    for (const write of writes) {
      const groups = write.operation.level === 'local_quorum' ? [...sides, ...this.byZone(sides)] : sides;
      const isComplete = groups.every(
        (owners) => owners.filter((owner) => this.has(owner, race, write)).length > owners.length / 2,
      );
      write.completeMs = isComplete ? Math.min(write.completeMs, world.nowMs) : NEVER;
    }
  }

  /** The owners, and those on the other side of a change. */
  private sidesOf({ ownership, members }: ClusterState, { partition }: Race): readonly (readonly Machine[])[] {
    const { owners = [], change } = ownership[partition] ?? {};
    return (change === undefined ? [owners] : [owners, change.others]).map((side) =>
      this.simulation.machines.filter(({ id }) => members.some((one) => one.id === id && side.includes(one.number))),
    );
  }

  private byZone(sides: readonly (readonly Machine[])[]): readonly (readonly Machine[])[] {
    const { zones } = this.simulation.plan.shape;
    return sides.flatMap((side) => side.map((one) => side.filter(({ index }) => index % zones === one.index % zones)));
  }

  private has(machine: Machine, race: Race, { copies, contexts }: RacingWrite): boolean {
    const dots = this.known.get(machine)?.get(race) ?? EMPTY_DOTS;
    return copies.some((dot) => hasDot(dots, dot)) || contexts.some((context) => isSubset(context, dots));
  }
}
