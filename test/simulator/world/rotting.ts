import type { Dot } from '../../../src/core/causality/dot.ts';
import { hasDot } from '../../../src/core/causality/dot-set.ts';
import { type ObjectKey, type Partition, partition as partitionOf } from '../../../src/core/ids.ts';
import { isPageKey } from '../../../src/core/pages/page-keys.ts';
import type { StateEntry } from '../../../src/storage/devices.ts';
import { objectKeyText } from '../../../src/storage/state/state-format.ts';
import type { Fault } from '../planning/plan.ts';
import type { Simulation } from '../simulation.ts';
import { hintsOf, type Machine } from './machine.ts';

interface Rotten {
  readonly machine: Machine;
  readonly partition: Partition;
  readonly key: ObjectKey;
  /** As the disk has it since. */
  readonly record: StateEntry;
}

/**
 * Objects that change where they lie, and which of them are not mended yet. Of a key at most one owner's record is
 * damaged at a time, and only when the other owners, and those that keep hints for some of them, can restore it: else
 * what it held is lost, and nothing that follows proves anything.
 */
export class Rotting {
  private readonly rotten: Rotten[] = [];

  constructor(private readonly simulation: Simulation) {}

  /** Damages one of the machine's objects that may be, chosen by `place`. False when there is none at present. */
  strike({ node, place, isOfWorkload }: Extract<Fault, { kind: 'rot' }>): boolean {
    const machine = this.simulation.machine(node);
    const candidates = machine.disk.objects().flatMap((entry) => {
      const [partition, key] = addressOf(entry);
      const isDefault = this.simulation.workloadOf(key) === undefined || isPageKey(key);
      return isDefault === !isOfWorkload && this.mayRot(machine, partition, key) ? [{ partition, key, entry }] : [];
    });
    const chosen = candidates[Math.floor(place * candidates.length)];
    if (chosen === undefined) return false;
    const { partition, key, entry } = chosen;
    this.rotten.push({ machine, partition, key, record: machine.disk.rot(entry) });
    this.simulation.say(machine.id, `its object of ${key} is damaged`);
    this.simulation.tally.note(isPageKey(key) ? 'a stored page was damaged' : 'a stored object was damaged');
    if (isOfWorkload) this.simulation.tally.note('a key of a workload was damaged');
    return true;
  }

  /** Whether the machine has the write for good, and could tell of it. */
  holds(machine: Machine, partition: Partition, key: ObjectKey, dot: Dot): boolean {
    const { store } = machine;
    if (store === undefined || !hasDot(store.causalClock(partition), dot) || store.unflushed(partition, key) !== 0)
      return false;
    return !this.left().some((one) => one.machine === machine && one.partition === partition && one.key === key);
  }

  /** The process on that machine has something damaged under it. */
  isUnder(machine: Machine): boolean {
    return this.left().some((one) => one.machine === machine);
  }

  /** Whether an owner's record of the key is damaged. */
  isDamaged(key: ObjectKey): boolean {
    return this.left().some((one) => one.key === key);
  }

  /** What is damaged still, for a person; undefined when nothing is. */
  remaining(): string | undefined {
    const [one] = this.left();
    return one === undefined ? undefined : `${one.machine.id} ${one.key}: a damaged record has not been mended`;
  }

  /**
   * Those whose place has not been written to since, but for machines that have left. An older folder may bring one
   * back.
   */
  private left(): readonly Rotten[] {
    return this.rotten.filter(({ machine, record }) => !machine.hasLeft && machine.disk.holds(record));
  }

  /**
   * Every write that the machine's clock has of the key is on the disk of another owner as well, or of who stands in
   * for one.
   */
  private mayRot(machine: Machine, partition: Partition, key: ObjectKey): boolean {
    const { history, machines, plan } = this.simulation;
    const workload = this.simulation.workloadOf(key);
    const causalClock = machine.store?.causalClock(partition);
    // Of these nobody knows who else has the writes.
    if (workload !== undefined && workload.events === undefined) return false;
    if (causalClock === undefined || machine.isLost || plan.shape.durability === 'os') return false;
    const isOwner = ({ id }: Machine): boolean => this.simulation.owns(id, partition);
    if (!isOwner(machine) || this.left().some((one) => one.partition === partition && one.key === key)) return false;
    const rest = machines.filter((other) => other !== machine && !other.isLost);
    const others = rest.filter(isOwner);
    const hinting = rest.filter((other) => !isOwner(other) && !other.disk.isDirty);
    const events = workload?.events?.filter((event) => event.key === key) ?? history.eventsOf(key);
    const known = events.filter(({ dot }) => hasDot(causalClock, dot));
    return (
      others.length > 0 &&
      known.every(
        ({ dot }) =>
          others.some((other) => this.holds(other, partition, key, dot)) ||
          hinting.some((other) => hintsOf(other, key).some(({ dots }) => hasDot(dots, dot))),
      )
    );
  }
}

function addressOf({ key }: StateEntry): readonly [Partition, ObjectKey] {
  return [partitionOf(Buffer.from(key).readUInt16BE(1)), objectKeyText(key)];
}
