import type { ObjectKey } from '../../../../src/core/ids.ts';
import { invariant } from '../../../../src/core/invariant.ts';
import { BackupReader } from '../../../../src/features/backups/backup-reader.ts';
import {
  foundBackup,
  type ReceivedCopy,
  receiveCopy,
  sealCopy,
} from '../../../../src/features/backups/backup-transfer.ts';
import {
  isStoreChange,
  readChanges,
  type TimedChange,
} from '../../../../src/features/backups/changes/change-format.ts';
import { backupMetadataOf, MetadataHistory } from '../../../../src/features/backups/changes/metadata-history.ts';
import type { Block } from '../../../../src/features/backups/changes/poll.ts';
import { ReplayLayer } from '../../../../src/features/backups/folders/replay-layer.ts';
import type { FoundBackup } from '../../../../src/features/backups/restored-cluster.ts';
import type { Node } from '../../../../src/node/node.ts';
import { FatalError, StoreError } from '../../../../src/platform/contracts/errors.ts';
import { atOnce } from '../../../support/backups.ts';
import { MemoryStateTable } from '../../../support/memory-devices.ts';
import type { Machine } from '../../world/machine.ts';

const TEMPORARY = { follower: 'cuts', isTemporary: true };

interface SavedBlock extends Pick<Block, 'metadata' | 'metadataChange'> {
  /** Those that are not replayed yet. */
  changes: readonly TimedChange[];
  readonly timestamp: number;
  /** The time of the world at its end, if a poll has ended it. */
  readonly polledMs: number | undefined;
  /** The time of the world at which it was asked for. */
  readonly askedMs: number;
}

/** Where a cut ends. Its timestamp alone could name two moments, since a restart may set a node's clock back. */
export interface CutPoint {
  readonly timestamp: number;
  /** A time of the world at which all its chains were recording, as they are for a backup or a moment. */
  readonly atMs: number;
}

interface NodeAtCut extends FoundBackup {
  readonly source: BackupReader;
  /** It has all that the node had stored by this time of the world. */
  readonly completeMs: number;
}

/** A copy of a node, and the changes that one of its processes has recorded since before that copy. */
export class RecordedChain {
  private readonly life: number;
  private readonly blocks: SavedBlock[] = [];
  private readonly history = new MetadataHistory();
  private base: { readonly copy: ReceivedCopy; readonly backup: FoundBackup } | undefined;
  private after: string | undefined;
  /** The copy has no later change. */
  private copiedAt = Number.POSITIVE_INFINITY;
  private isPolling = false;
  private hasFailed = false;
  /** The blocks whose metadata are replayed. The last of them has changes left. */
  private begun = 0;

  constructor(readonly machine: Machine) {
    this.life = machine.lifeNumber;
  }

  get isRunning(): boolean {
    return !this.hasFailed && this.life === this.machine.lifeNumber;
  }

  /** The first poll copies the node. */
  poll(isLast: boolean): void {
    const { machine } = this;
    const { node } = machine;
    if (this.isPolling || node === undefined) return;
    this.isPolling = true;
    void machine.ask(async () => {
      try {
        await (this.base === undefined ? this.copy(node) : this.fetch(node));
        if (isLast) await node.changes.poll({ ...TEMPORARY, intent: 'leave' });
      } catch (error) {
        const isAborted = error instanceof FatalError && error.message.includes('aborted the backup');
        if (!(error instanceof StoreError || isAborted)) throw error;
        this.hasFailed = true;
      }
      this.isPolling = false;
    });
  }

  covers({ timestamp, atMs }: CutPoint): boolean {
    const [first, last] = [this.blocks[0], this.blocks.at(-1)];
    if (first === undefined || last === undefined || atMs < first.askedMs || atMs > last.askedMs) return false;
    return this.copiedAt <= timestamp && timestamp < last.timestamp;
  }

  pointsOf(isWanted: (key: ObjectKey) => boolean): readonly CutPoint[] {
    return this.blocks.flatMap(({ changes, askedMs }) =>
      changes
        .filter(({ change }) => (change.kind === 'object' || change.kind === 'splice') && isWanted(change.key))
        .map(({ timestamp }) => ({ timestamp, atMs: askedMs })),
    );
  }

  /** Brings the copy to a timestamp that the chain covers, and that is no earlier than the one before. */
  async advance(cut: number): Promise<NodeAtCut> {
    const { base, blocks, history } = this;
    invariant(base !== undefined, 'the chain has a copy');
    const layer = ReplayLayer.into(base.copy);
    const count = blocks.findIndex(({ timestamp }) => timestamp > cut) + 1;
    for (const { metadata, metadataChange } of blocks.slice(this.begun, count)) {
      if (metadata !== undefined) history.takeWhole(metadata);
      if (metadataChange !== undefined) history.takeChange(metadataChange);
    }
    this.begun = count;
    for (const block of blocks.slice(0, count)) {
      for (const { timestamp, change } of block.changes)
        if (timestamp <= cut && isStoreChange(change)) layer.take(change);
      block.changes = block.changes.filter(({ timestamp }) => timestamp > cut);
    }
    await layer.finish();
    const { whole } = history;
    invariant(whole !== undefined, 'a recording begins with metadata');
    return {
      identity: base.backup.identity,
      metadata: { ...base.backup.metadata, ...backupMetadataOf(whole, base.backup.metadata.takenMs) },
      source: BackupReader.ofTable(base.copy.state, base.copy.checksum32),
      completeMs: Math.max(...blocks.slice(0, count - 1).flatMap(({ polledMs }) => polledMs ?? [])),
    };
  }

  private async copy(node: Node): Promise<void> {
    const { checksum32 } = this.machine.options.hashes;
    this.after = (await node.changes.poll(TEMPORARY)).beginsAt;
    const copy = await receiveCopy(node.backups.begin().frames, new MemoryStateTable(), checksum32, atOnce);
    const { gaps } = await sealCopy(copy, atOnce);
    const backup = foundBackup(BackupReader.ofTable(copy.state, checksum32));
    invariant(backup !== undefined, 'a complete copy is a backup');
    if (gaps.length > 0) throw new StoreError('not-ready', 'the copy is incomplete');
    await this.fetch(node);
    this.base = { copy, backup };
    this.copiedAt = this.blocks.at(-1)?.timestamp ?? this.copiedAt;
  }

  private async fetch(node: Node): Promise<void> {
    const askedMs = this.machine.options.world.nowMs;
    const { blocks, hasMore } = await node.changes.poll({ ...TEMPORARY, after: this.after });
    invariant(!hasMore, 'the changes of a simulated node fit into one reply');
    for (const block of blocks) {
      const polledMs = block === blocks.at(-1) ? askedMs : undefined;
      const changes = readChanges(block.changes);
      this.blocks.push({ ...block, changes, timestamp: block.timestamp ?? 0, polledMs, askedMs });
      this.after = block.position;
    }
  }
}
