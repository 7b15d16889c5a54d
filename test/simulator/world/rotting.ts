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
  readonly atMs: number;
  /** As the disk has it since. Undefined if nothing is left under its key. */
  readonly record: StateEntry | undefined;
}

/**
 * Objects that change or vanish where they lie, and which of them are not mended yet. Of a key at most one owner's record is
 * damaged at a time, and only when the other owners, and those that keep hints for some of them, can restore it: else
 * what it held is lost, and nothing that follows proves anything.
 */
export class Rotting {
  private readonly rotten: Rotten[] = [];

  constructor(private readonly simulation: Simulation) {}

  /** Damages one of the machine's objects that may be, chosen by `place`. False when there is none at present. */
  strike({ node, place, isOfWorkload, isOfMarks, loss }: Extract<Fault, { kind: 'rot' }>): boolean {
    const machine = this.simulation.machine(node);
    if (isOfMarks) return this.strikeMarks(machine, place, loss);
    // Without fingerprints, a start identifies one lost object of a partition. With more it resyncs, as after `vanish`.
    const crowded = this.left((one) => one.machine === machine && (loss !== undefined || one.record === undefined));
    const candidates = machine.disk.objects().flatMap((entry) => {
      const [partition, key] = addressOf(entry);
      if (crowded.some((one) => one.partition === partition)) return [];
      const isDefault = this.simulation.workloadOf(key) === undefined || isPageKey(key);
      return isDefault === !isOfWorkload && this.mayRot(machine, partition, key) ? [{ partition, key, entry }] : [];
    });
    const chosen = candidates[Math.floor(place * candidates.length)];
    if (chosen === undefined) return false;
    const { partition, key, entry } = chosen;
    if (loss === 'key') machine.disk.flipKey(entry);
    else if (loss === 'record') machine.disk.vanish(entry);
    const record = loss === undefined ? machine.disk.rot(entry) : undefined;
    this.rotten.push({ machine, partition, key, atMs: this.simulation.world.nowMs, record });
    this.simulation.say(
      machine.id,
      `its object of ${key} is damaged${loss === undefined ? '' : `: its ${loss} is lost`}`,
    );
    if (loss !== undefined)
      this.simulation.tally.note(loss === 'key' ? 'a bit flipped in a stored key' : 'a running node lost an object');
    this.simulation.tally.note(isPageKey(key) ? 'a stored page was damaged' : 'a stored object was damaged');
    if (isOfWorkload) this.simulation.tally.note('a key of a workload was damaged');
    return true;
  }

  /** Fingerprints can be derived again, so any of them may be damaged at any time. */
  private strikeMarks({ id, disk }: Machine, place: number, loss: 'key' | 'record' | undefined): boolean {
    const records = disk.marks();
    const record = records[Math.floor(place * records.length)];
    if (record === undefined) return false;
    if (loss === 'key') disk.flipKey(record);
    else if (loss === 'record') disk.vanish(record);
    else disk.rot(record);
    this.simulation.say(id, `a record of its fingerprints loses its ${loss ?? 'value'}`);
    this.simulation.tally.note('stored fingerprints were damaged');
    return true;
  }

  /** Whether the machine has the write for good, and could tell of it. */
  holds(machine: Machine, partition: Partition, key: ObjectKey, dot: Dot): boolean {
    const { store } = machine;
    if (store === undefined || !hasDot(store.causalClock(partition), dot) || store.unflushed(partition, key) !== 0)
      return false;
    return this.left((one) => one.machine === machine && one.partition === partition && one.key === key).length === 0;
  }

  /** The process on that machine has something damaged under it. */
  isUnder(machine: Machine): boolean {
    return this.left((one) => one.machine === machine).length > 0;
  }

  /** Whether it has had several damaged records in the partition. If a rebuild drops them, it may not know their keys. */
  mayResync(machine: Machine, partition: Partition): boolean {
    return this.rotten.filter((one) => one.machine === machine && one.partition === partition).length > 1;
  }

  /** Whether an owner's record of the key is damaged. */
  isDamaged(key: ObjectKey): boolean {
    return this.left((one) => one.key === key).length > 0;
  }

  /** Whether a disk has lost its record of the key in this period, so that a scan finds nothing in its place. */
  wasLostBetween(key: ObjectKey, fromMs: number, toMs: number): boolean {
    return this.rotten.some(
      (one) => one.key === key && one.record === undefined && one.atMs >= fromMs && one.atMs <= toMs,
    );
  }

  /** What is damaged still, for a person; undefined when nothing is. */
  remaining(): string | undefined {
    const [one] = this.left();
    return one === undefined ? undefined : `${one.machine.id} ${one.key}: a damaged record has not been mended`;
  }

  /**
   * Those whose place has not been written to since, but for machines that have left. An older folder may bring one
   * back. A rebuild at a start drops a damaged record, which is a lost one from then on.
   */
  private left(among: (one: Rotten) => boolean = () => true): readonly Rotten[] {
    return this.rotten
      .filter(among)
      .filter(
        ({ machine: { hasLeft, disk }, partition, record }) =>
          !hasLeft && ((record !== undefined && disk.holds(record)) || disk.hasLoss(partition)),
      );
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
    if (!isOwner(machine) || this.isDamaged(key)) return false;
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
