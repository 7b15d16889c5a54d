import { type Actor, formatDot } from '../../../../src/core/causality/dot.ts';
import type { TimedChange } from '../../../../src/features/backups/changes/change-format.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';

interface Write {
  origin?: { readonly machine: Machine; readonly timestamp: number };
  /** The earliest at another node. */
  copy?: { readonly machine: Machine; readonly timestamp: number };
}

/** Checks that no cut has the copy of a write without the write itself, whatever the nodes' clocks say. */
export class Causes {
  private readonly writes = new Map<string, Write>();

  constructor(private readonly simulation: Simulation) {}

  /** `actor`: the name under which the machine writes now. */
  note(machine: Machine, actor: Actor | undefined, { timestamp, change }: TimedChange): void {
    if (timestamp === 0 || !('dots' in change) || change.kind === 'clock' || change.kind === 'mark') return;
    for (const dot of change.dots) {
      const name = `${formatDot(dot)} of partition ${change.partition}`;
      const write = this.writes.get(name) ?? {};
      this.writes.set(name, write);
      if (dot.actor === actor) write.origin ??= { machine, timestamp };
      else if (machine !== write.origin?.machine && timestamp < (write.copy?.timestamp ?? Infinity))
        write.copy = { machine, timestamp };
      const { origin, copy } = write;
      if (origin === undefined || copy === undefined) continue;
      this.simulation.tally.note('a cut orders a write and its copy');
      if (copy.timestamp <= origin.timestamp)
        this.simulation.violated('backups', `a cut has ${name} on ${copy.machine.id}, but not on ${origin.machine.id}`);
    }
  }

  /** The machine's recording has a gap, so no cut has its earlier changes and the others' later ones. */
  forget(machine: Machine): void {
    for (const [name, { origin }] of this.writes) if (origin?.machine === machine) this.writes.delete(name);
  }
}
