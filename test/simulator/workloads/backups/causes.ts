import { type Dot, formatDot } from '../../../../src/core/causality/dot.ts';
import { dotsIn } from '../../../../src/core/causality/dot-set.ts';
import type { Partition } from '../../../../src/core/ids.ts';
import type { Change, TimedChange } from '../../../../src/features/backups/changes/change-format.ts';
import { DELTAS, decodeHint, HINTS } from '../../../../src/replication/replica/hints/hint-format.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';

interface Write {
  readonly origin: Machine;
  timestamp?: number;
  /** The earliest at another node. */
  copy?: { readonly machine: Machine; readonly timestamp: number };
}

const nameOf = (partition: Partition, dot: Dot): string => `${formatDot(dot)} of partition ${partition}`;

/** Checks that no cut has the copy of a write without the write itself, whatever the nodes' clocks say. */
export class Causes {
  private readonly writes = new Map<string, Write>();
  private readonly recorded = new Set<Machine>();

  constructor(private readonly simulation: Simulation) {
    for (const origin of simulation.machines) {
      const { observer } = origin.options;
      const { minted } = observer;
      observer.minted = (event, change) => {
        if (this.recorded.has(origin)) this.writes.set(nameOf(event.partition, event.dot), { origin });
        minted(event, change);
      };
    }
  }

  note(machine: Machine, { timestamp, change }: TimedChange): void {
    for (const name of timestamp === 0 ? [] : writesIn(change)) {
      const write = this.writes.get(name);
      if (write === undefined) continue;
      if (machine === write.origin) write.timestamp ??= timestamp;
      else if (timestamp < (write.copy?.timestamp ?? Infinity)) write.copy = { machine, timestamp };
      const { origin, copy } = write;
      if (write.timestamp === undefined || copy === undefined) continue;
      this.simulation.tally.note('a cut orders a write and its copy');
      if (copy.timestamp <= write.timestamp)
        this.simulation.violated('backups', `a cut has ${name} on ${copy.machine.id}, but not on ${origin.id}`);
    }
  }

  /** After a gap in the machine's recording, no cut has its earlier changes and the others' later ones. */
  onRecordingBegun(machine: Machine): void {
    this.recorded.add(machine);
    for (const [name, { origin }] of this.writes) if (origin === machine) this.writes.delete(name);
  }
}

/** An owner stores a write in an object, and a fallback in a hint. */
function writesIn(change: Change): readonly string[] {
  if (change.kind === 'object' || change.kind === 'splice')
    return change.dots.map((dot) => nameOf(change.partition, dot));
  if (change.kind !== 'meta') return [];
  return change.changes.flatMap(({ key, value }) => {
    if (value === undefined || !(key.startsWith(HINTS) || key.startsWith(DELTAS))) return [];
    const { partition, writes } = decodeHint(value);
    return Array.from(dotsIn(writes.dots), (dot) => nameOf(partition, dot));
  });
}
