import type { ObjectKey, Partition } from '../../../../src/core/ids.ts';
import { type Change, readChanges } from '../../../../src/features/backups/changes/change-format.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type { Store } from '../../../../src/platform/contracts/ports.ts';
import { spliced } from '../../../../src/storage/splices.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import { LABEL } from '../../world/world.ts';

const POLL_MS = 300;
const NONE = new Uint8Array(0);
/** These change what a store has without a change. */
const DAMAGE: readonly string[] = ['damage', 'rot', 'vanish'];

interface Copy {
  readonly partition: Partition;
  readonly object: Uint8Array | undefined;
}

/**
 * Polls one node as `quorate backup --follow` does, through its stops, crashes and lost folders. While the node says that
 * it goes on from the last position, its changes must lead to the objects that it has.
 */
export class Follower {
  private readonly copies = new Map<ObjectKey, Copy>();
  private after: string | undefined;
  /** The life of the node that has yet to reply. */
  private askedLife: number | undefined;

  constructor(
    private readonly simulation: Simulation,
    private readonly machine: Machine,
  ) {}

  keepPolling(): void {
    const { simulation, machine } = this;
    if (machine.node !== undefined && this.askedLife !== machine.lifeNumber) {
      this.askedLife = machine.lifeNumber;
      void machine.ask(() => this.poll());
    }
    if (!simulation.healed) simulation.world.schedule(POLL_MS, LABEL.operation, () => this.keepPolling());
  }

  private async poll(): Promise<void> {
    const { node, store } = this.machine;
    if (node === undefined || store === undefined) return;
    try {
      const stored = this.objectsIn(store);
      const { blocks, beginsAt, hasMore } = await node.changes.poll({
        follower: 'f',
        after: this.after,
        isCovered: true,
      });
      this.after = beginsAt ?? blocks.at(-1)?.position;
      if (beginsAt !== undefined) return this.copies.clear();
      for (const block of blocks) for (const { change } of readChanges(block.changes)) this.take(change);
      if (!hasMore) this.compare(stored);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    } finally {
      this.askedLife = undefined;
    }
  }

  private objectsIn(store: Store): ReadonlyMap<ObjectKey, Uint8Array> {
    if (this.simulation.plan.faults.some(({ kind }) => DAMAGE.includes(kind))) return new Map();
    return new Map(
      [...this.copies].map(([key, { partition }]) => [key, Buffer.from(store.read(partition, key) ?? NONE)]),
    );
  }

  private take(change: Change): void {
    if (change.kind === 'object') this.copies.set(change.key, change);
    if (change.kind !== 'splice') return;
    const before = this.copies.get(change.key)?.object;
    if (before === undefined) this.violated(change.key, 'a splice without its object');
    else this.copies.set(change.key, { partition: change.partition, object: spliced(before, change) });
  }

  private compare(stored: ReadonlyMap<ObjectKey, Uint8Array>): void {
    for (const [key, object] of stored)
      if (Buffer.compare(object, this.copies.get(key)?.object ?? NONE) !== 0) this.violated(key, 'another object');
  }

  private violated(key: ObjectKey, what: string): void {
    this.simulation.violated('backups', `the follower of ${this.machine.id} has ${what} for ${JSON.stringify(key)}`);
  }
}
