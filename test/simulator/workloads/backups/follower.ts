import { isDeepStrictEqual } from 'node:util';
import type { Actor } from '../../../../src/core/causality/dot.ts';
import type { ClusterState } from '../../../../src/core/cluster/cluster-state.ts';
import type { ObjectKey, Partition } from '../../../../src/core/ids.ts';
import { type Change, readChanges } from '../../../../src/features/backups/changes/change-format.ts';
import { MetadataHistory } from '../../../../src/features/backups/changes/metadata-history.ts';
import type { Block } from '../../../../src/features/backups/changes/poll.ts';
import { StoreError } from '../../../../src/platform/contracts/errors.ts';
import type { Store } from '../../../../src/platform/contracts/ports.ts';
import { spliced } from '../../../../src/storage/splices.ts';
import type { Simulation } from '../../simulation.ts';
import type { Machine } from '../../world/machine.ts';
import { LABEL } from '../../world/world.ts';
import type { Causes } from './causes.ts';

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
 * it goes on from the last position, its changes must lead to the objects and the buckets that it has, and its timestamps
 * must make cuts. `./marks.ts` checks its marks.
 */
export class Follower {
  private readonly copies = new Map<ObjectKey, Copy>();
  private history = new MetadataHistory();
  private after: string | undefined;
  /** Since when the recording has had marks. */
  private markedSinceMs: number | undefined;
  /** The life of the node that has yet to reply. */
  private askedLife: number | undefined;

  constructor(
    private readonly simulation: Simulation,
    private readonly machine: Machine,
    private readonly causes: Causes,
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
      const askedMs = this.simulation.world.nowMs;
      const stored = this.objectsIn(store);
      const state = node.membership.view?.state;
      const poll = { follower: 'f', process: 'p', after: this.after, ageMs: 0 };
      const { blocks, beginsAt, hasMore } = await node.changes.poll(poll);
      this.after = beginsAt ?? blocks.at(-1)?.position;
      if (beginsAt !== undefined) return this.beginAnew();
      for (const { changes, metadata, metadataChange } of blocks) {
        if (metadata !== undefined) this.history.takeWhole(metadata);
        if (metadataChange !== undefined) this.history.takeChange(metadataChange);
        for (const timed of readChanges(changes)) {
          this.take(timed.change);
          this.causes.note(this.machine, timed);
        }
      }
      this.takeMarks(blocks, node.membership.servingState.actor, hasMore ? undefined : askedMs);
      if (hasMore) return;
      this.compare(stored);
      if (state !== undefined) this.compareBuckets(state);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    } finally {
      this.askedLife = undefined;
    }
  }

  /** `completeMs`: the time up to which the follower now has all changes. */
  private takeMarks(blocks: readonly Block[], actor: Actor | undefined, completeMs: number | undefined): void {
    const { marks, world } = this.simulation;
    const stamped = blocks.filter(({ timestamp }) => timestamp !== undefined);
    const { rate } = this.machine.clock;
    const changes = stamped.flatMap(({ fromMs, changes: bytes }) =>
      readChanges(bytes).map(({ ms, change }) => ({ ms: (fromMs + ms) / rate, change })),
    );
    marks.take(this.machine, actor, changes);
    if (stamped.length > 0) this.markedSinceMs ??= world.nowMs;
    if (this.markedSinceMs !== undefined && completeMs !== undefined)
      marks.covered(this.machine, this.markedSinceMs, completeMs);
  }

  private beginAnew(): void {
    this.markedSinceMs = undefined;
    this.copies.clear();
    this.history = new MetadataHistory();
    this.causes.onRecordingBegun(this.machine);
  }

  /** The poll has begun a block with this state, unless the last one had it already. */
  private compareBuckets({ epoch, buckets }: ClusterState): void {
    const known = this.history.whole?.state;
    if (known?.epoch === epoch && !isDeepStrictEqual(known.buckets, buckets))
      this.simulation.violated('backups', `the follower of ${this.machine.id} has other buckets in epoch ${epoch}`);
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
