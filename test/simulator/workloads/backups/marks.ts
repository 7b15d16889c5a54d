import { type Actor, type Dot, formatDot, sameDot } from '../../../../src/core/causality/dot.ts';
import { NO_TIMESTAMP } from '../../../../src/core/causality/timestamp.ts';
import { consistencyOf } from '../../../../src/core/cluster/bucket-properties.ts';
import { type ObjectKey, objectKey, type Partition } from '../../../../src/core/ids.ts';
import { isPageKey } from '../../../../src/core/pages/page-keys.ts';
import { isLinearizable } from '../../../../src/core/versions/encoded-version.ts';
import type { Change } from '../../../../src/features/backups/changes/change-format.ts';
import { KeyWriters } from '../../../../src/features/backups/changes/key-writers.ts';
import { receiptsIn } from '../../../../src/features/linearizable/paxos/linearizable-receipts.ts';
import type { KeyApi, WriteRequest, WriteResult } from '../../../../src/replication/coordinator/api.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import type { JournalEntry } from './write-journal.ts';

interface Acknowledged {
  readonly key: ObjectKey;
  readonly sentMs: number;
  readonly doneMs: number;
  /** How many nodes' recordings may be lost. */
  readonly spare: number;
}

interface Recorded {
  /** When the node has made the change, by the time of the world. */
  readonly ms: number;
  readonly change: Change;
}

interface Received extends Recorded {
  readonly machine: Machine;
  readonly change: Extract<Change, { kind: 'object' | 'splice' | 'mark' }>;
}

/** A node has recorded all its changes between these times, with marks. */
interface Unbroken {
  readonly fromMs: number;
  toMs: number;
}

/** The times of changes are rounded. */
const ROUNDING_MS = 1;
const UNTIMED = { timestamp: NO_TIMESTAMP, ms: 0 };

const nameOf = (partition: Partition, dot: Dot): string => `${formatDot(dot)} of partition ${partition}`;

/**
 * Checks what `undo` would conclude from the recordings (rule removals-are-recorded):
 *
 * 1. A write that a client was told of shows by then, even a removal that has found nothing. In a linearizable bucket it
 *    does so without any minority of the nodes.
 * 2. The node that makes a dot marks it as upkeep exactly if no client has asked for it.
 */
export class Marks {
  private journal: readonly JournalEntry[] | undefined;
  private readonly acknowledged: Acknowledged[] = [];
  private readonly received = new Map<ObjectKey, Received[]>();
  private readonly unbroken = new Map<Machine, Unbroken[]>();
  /** The dots that nodes have recorded as they made them, and whether they are marked as upkeep. */
  private readonly made = new Map<string, boolean>();

  constructor(private readonly simulation: Simulation) {}

  begin(journal: readonly JournalEntry[]): void {
    this.journal = journal;
  }

  around(keys: KeyApi): KeyApi {
    return {
      ...keys,
      write: (request) => this.watched(request, keys.write(request)),
      writeAll: (all) => keys.writeAll(all).map((result, at) => this.watched(all[at] as WriteRequest, result)),
    };
  }

  /** The changes of blocks with timestamps. `actor`: the name under which the machine writes now. */
  take(machine: Machine, actor: Actor | undefined, timed: readonly Recorded[]): void {
    const changes = timed.map(({ change }) => change);
    for (const { ms, change } of timed) {
      if (change.kind !== 'object' && change.kind !== 'splice' && change.kind !== 'mark') continue;
      const all = this.received.get(change.key) ?? [];
      this.received.set(change.key, all);
      all.push({ machine, ms, change });
      for (const dot of change.dots.filter((one) => one.actor === actor)) {
        const name = nameOf(change.partition, dot);
        // Later marks are of a write that was discarded.
        if (change.kind !== 'mark' && !this.made.has(name)) this.made.set(name, isUpkeepIn(changes, change, dot));
      }
    }
  }

  /** The machine's recording has had marks since `fromMs`, and the follower has all of it up to `toMs`. */
  covered(machine: Machine, fromMs: number, toMs: number): void {
    const spans = this.unbroken.get(machine) ?? [];
    const last = spans.at(-1);
    if (last?.fromMs === fromMs) last.toMs = toMs;
    else this.unbroken.set(machine, [...spans, { fromMs, toMs }]);
  }

  finish(): void {
    for (const write of this.acknowledged) this.checkShown(write);
    for (const entry of this.journal ?? []) this.checkCause(entry);
  }

  private watched(request: WriteRequest, result: Promise<WriteResult>): Promise<WriteResult> {
    const { world, machines } = this.simulation;
    const { bucket, change, idempotencyKey, ageMs } = request;
    // An update may only read, and a retry may repeat a much earlier write.
    if (this.journal === undefined || change.kind === 'update' || (idempotencyKey !== undefined && ageMs !== 0))
      return result;
    const states = machines.flatMap(({ node }) => node?.membership.view?.state ?? []);
    const [state] = states;
    if (state === undefined || states.some(({ follower }) => follower === undefined)) return result;
    const sentMs = world.nowMs;
    const isAgreed = consistencyOf(state, bucket) === 'linearizable';
    const note = ({ quorum }: WriteResult): void => {
      const spare = isAgreed ? quorum.required - 1 : 0;
      this.acknowledged.push({ key: objectKey(bucket, request.key), sentMs, doneMs: world.nowMs, spare });
    };
    result.then(note, () => {});
    return result;
  }

  private checkShown({ key, sentMs, doneMs, spare }: Acknowledged): void {
    const { machines, tally } = this.simulation;
    const whole = machines.filter((machine) =>
      this.unbroken.get(machine)?.some(({ fromMs, toMs }) => fromMs < sentMs && doneMs < toMs),
    );
    if (machines.length - whole.length > spare) return;
    // Any earlier or later write of the key would stand in for this one.
    const during = (this.received.get(key) ?? []).filter(
      ({ ms }) => sentMs - ROUNDING_MS <= ms && ms <= doneMs + ROUNDING_MS,
    );
    for (const lost of machines.length - whole.length < spare ? whole : [undefined]) {
      const kept = during.filter(({ machine }) => machine !== lost);
      // A fallback records only a hint.
      if (spare === 0 && this.journal?.some((one) => one.asFallback && one.key === key)) return;
      tally.note('a recording shows the write of a client');
      const writers = new KeyWriters(() => false, '');
      for (const { change } of kept)
        if (change.kind === 'mark') writers.takeMark(change, UNTIMED);
        else writers.takeChange(change, UNTIMED);
      if (writers.clientWritesOf(key) === undefined)
        this.violated(`nothing shows the write to ${JSON.stringify(key)} at ${sentMs} ms, without ${lost?.id}`);
    }
  }

  private checkCause({ partition, key, dot, write, version, asFallback }: JournalEntry): void {
    const isMarked = this.made.get(nameOf(partition, dot));
    // `undo` asks only who has written the head of a collection.
    if (isMarked === undefined || asFallback || isPageKey(key)) return;
    const isProposed = version !== undefined && isLinearizable(version);
    // Only the last write of a round has a version.
    if (write === undefined && version === undefined && !isMarked && this.isOfRound(partition, dot)) return;
    const isUpkeep = isProposed ? !hasReceipt(version, dot) : write === undefined;
    if (isUpkeep) this.simulation.tally.note('a recording shows upkeep');
    if (isMarked !== isUpkeep) this.violated(`${nameOf(partition, dot)} is ${isMarked ? '' : 'not '}marked as upkeep`);
  }

  private isOfRound(partition: Partition, dot: Dot): boolean {
    const entry = this.journal?.find((one) => one.partition === partition && sameDot(one.dot, dot));
    return entry?.added.some(({ version }) => isLinearizable(version) && hasReceipt(version, dot)) === true;
  }

  private violated(what: string): void {
    this.simulation.violated('backups', what);
  }
}

const hasReceipt = (version: Uint8Array, dot: Dot): boolean =>
  receiptsIn({ dot, version }).some((receipt) => sameDot(receipt.dot, dot));

/** Whether the marks that follow a change, up to the key's next change, call the dot upkeep. */
function isUpkeepIn(changes: readonly Change[], change: Received['change'], dot: Dot): boolean {
  for (const next of changes.slice(changes.indexOf(change) + 1)) {
    if (!('dots' in next && 'key' in next) || next.key !== change.key) continue;
    if (next.kind !== 'mark' && next.dots.length > 0) break;
    if (next.kind === 'mark' && next.cause === 'upkeep' && next.dots.some((one) => sameDot(one, dot))) return true;
  }
  return false;
}
