import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { type Partition, partition as partitionAt } from '../../../core/ids.ts';
import { CATCH_UP } from '../../../replication/membership/joining/catch-up.ts';
import { DELTAS, HINTS } from '../../../replication/replica/hints/hint-format.ts';
import { lastStampRecord } from '../../../replication/replica/hybrid-clock.ts';
import { IDENTITY } from '../../../storage/folder-format/identity.ts';
import type { BackupDeps } from '../backup-source.ts';
import type { Backlog } from './backlog.ts';
import type { Change } from './change-format.ts';
import { encodeChange, encodeWhole, type NodeMetadata } from './metadata-history.ts';
import type { PollReply } from './poll.ts';

export type RecordingDeps = Pick<BackupDeps, 'store' | 'hlc' | 'catchUp' | 'logger' | 'currentView' | 'appliedIndex'>;

/** Beyond this, the node stops recording. Writes never wait for a backup. */
const BACKLOG_BYTES_MAX = 64 << 20;
const REPLY_BYTES = 8 << 20;

/** The other meta records include the metadata log, and so the cluster's secret. */
const isBackedUp = (key: string): boolean => key.startsWith(HINTS) || key.startsWith(DELTAS) || key === IDENTITY;

/** Copies the store's changes and the node's metadata into the backlog of one backup, until that falls too far behind. */
export class Recording {
  private untap: () => void;
  /** What the latest metadata in the backlog say. */
  private noted: NodeMetadata | undefined;
  /** Whether the node's data has changed since its hybrid clock was noted. */
  private hasChanged = false;

  /** `onOverflow` must end it. */
  constructor(
    private readonly deps: RecordingDeps,
    readonly backlog: Backlog,
    private readonly onOverflow: () => void,
  ) {
    this.untap = this.tap();
  }

  end(): void {
    this.untap();
  }

  /** Closes the open block, and returns the first ones. The options are for the blocks that begin from now on. */
  fetch({ beginsChain = false, isStamped }: FetchOptions): Pick<PollReply, 'blocks' | 'hasMore'> {
    const { backlog, deps } = this;
    if (this.hasChanged) backlog.add([{ kind: 'meta', changes: [lastStampRecord(deps.hlc.last)] }]);
    this.hasChanged = false;
    if (beginsChain) {
      this.untap();
      [this.untap, this.noted] = [this.tap(), undefined];
    }
    if (!this.noteMetadata(isStamped)) backlog.closeBlock({}, isStamped);
    const blocks = backlog.first(REPLY_BYTES);
    return { blocks, hasMore: blocks.length < backlog.blocks.length };
  }

  take(changes: readonly Change[]): void {
    const [first] = changes;
    this.hasChanged ||= first?.kind !== 'meta';
    if (first?.kind !== 'meta') this.backlog.add(changes);
    else {
      const kept = first.changes.filter(({ key }) => isBackedUp(key));
      if (kept.length > 0) this.backlog.add([{ kind: 'meta', changes: kept }]);
      // That a partition has caught up can wait for the next poll, but not that it has lost data.
      if (first.changes.some(({ key }) => key === CATCH_UP) && this.hasUnnotedLoss()) this.noteMetadata();
    }
    this.checkSize();
  }

  viewChanged(): void {
    this.noteMetadata();
    this.checkSize();
  }

  /** A new tap begins with whole objects. */
  private tap(): () => void {
    return this.deps.store.tap((changes) => this.take(changes));
  }

  private checkSize(): void {
    if (this.backlog.bytes <= BACKLOG_BYTES_MAX) return;
    this.deps.logger.warn({}, 'a backup has fallen behind the writes: it needs a new base of this node');
    this.onOverflow();
  }

  private hasUnnotedLoss(): boolean {
    const { noted } = this;
    if (noted === undefined) return false;
    const known = new Set(noted.catchingUp);
    return this.catchingUpIn(noted.state).some((partition) => !known.has(partition));
  }

  /** Begins a block with new metadata, and returns true, if they have changed. */
  private noteMetadata(isStamped = this.backlog.isStamped): boolean {
    const { noted, deps } = this;
    const state = deps.currentView()?.state;
    if (state === undefined) return false;
    const catchingUp = this.catchingUpIn(state);
    if (noted?.state === state && noted.catchingUp.join() === catchingUp.join()) return false;
    this.noted = { appliedIndex: deps.appliedIndex(), state, catchingUp };
    const isChange = isStamped && noted !== undefined;
    const metadata = isChange
      ? { metadataChange: encodeChange(noted.state, this.noted) }
      : { metadata: encodeWhole(this.noted) };
    this.backlog.closeBlock(metadata, isStamped);
    return true;
  }

  private catchingUpIn({ ownership }: ClusterState): readonly Partition[] {
    const { catchUp } = this.deps;
    return catchUp.isDone
      ? []
      : ownership.map((_, index) => partitionAt(index)).filter((one) => catchUp.isPending(one));
  }
}

interface FetchOptions {
  readonly beginsChain?: boolean | undefined;
  readonly isStamped: boolean;
}
