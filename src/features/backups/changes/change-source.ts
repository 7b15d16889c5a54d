import { bufferOf } from '../../../core/bytes.ts';
import { consistencyOf } from '../../../core/cluster/bucket-properties.ts';
import type { ClusterState } from '../../../core/cluster/cluster-state.ts';
import { objectKey, type Partition, partition as partitionAt } from '../../../core/ids.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Random } from '../../../platform/contracts/ports.ts';
import { pack } from '../../../platform/encoding/message-pack.ts';
import { CATCH_UP } from '../../../replication/membership/joining/catch-up.ts';
import { DELTAS, HINTS } from '../../../replication/replica/hints/hint-format.ts';
import { lastStampRecord } from '../../../replication/replica/hybrid-clock.ts';
import { IDENTITY } from '../../../storage/folder-format/identity.ts';
import type { BackupDeps } from '../backup-source.ts';
import { encodeMetadata } from '../backup-stream.ts';
import { Backlog } from './backlog.ts';
import type { Change } from './change-format.ts';
import { removeHandover, saveHandover, storedHandover } from './handover.ts';
import type { Poll, PollReply } from './poll.ts';

type ChangeDeps = Omit<BackupDeps, 'hints' | 'pacer' | 'nowMs' | 'checksum32'> & { readonly random: Random };

/** Beyond this, the node stops recording. Writes never wait for the follower. */
const BACKLOG_BYTES_MAX = 64 << 20;
const REPLY_BYTES = 8 << 20;
/** After this silence of the follower, one with another folder may take its place. */
const TAKEOVER_MS = 10_000;
/** Exists while the node expects a follower, so that it misses one after a restart too. */
const FOLLOWED = 'followed';

interface Recording {
  readonly follower: string;
  readonly backlog: Backlog;
  untap: () => void;
  /** What the latest metadata in the backlog says. */
  noted: { readonly state: ClusterState; readonly catchingUp: readonly Partition[] } | undefined;
}

/** The other meta records include the metadata log, and so the cluster's secret. */
const isBackedUp = (key: string): boolean => key.startsWith(HINTS) || key.startsWith(DELTAS) || key === IDENTITY;

/** Records the store's changes for `quorate backup --follow`, from its first poll until it falls too far behind. */
export class ChangeSource {
  private recording: Recording | undefined;
  private run: string | undefined;
  private positions = 0;
  private polledMs: number;
  /** When the follower last saved a block for which it has a base. Undefined if none is expected. */
  private coveredMs: number | undefined;

  /** Nothing may have changed the store since it was opened. */
  constructor(private readonly deps: ChangeDeps) {
    const { store, clock } = deps;
    this.polledMs = clock.monotonicMs();
    store.visitMeta(FOLLOWED, () => {
      this.coveredMs = this.polledMs;
    });
    const handover = storedHandover(store);
    if (handover !== undefined) this.record(handover.follower, this.newBacklog(handover.saved, handover.blocks));
  }

  /** Call it once the store is known to be this node's. */
  start(): void {
    removeHandover(this.deps.store);
  }

  /** Call it after the last change of the store. */
  stop(): void {
    const { recording } = this;
    if (recording === undefined) return;
    this.endRecording();
    const { follower, backlog } = recording;
    backlog.cut();
    saveHandover(this.deps.store, { follower, saved: backlog.saved, blocks: backlog.blocks });
  }

  /** For how long the follower has saved nothing of use. 0 if none is expected. */
  get lagMs(): number {
    return this.coveredMs === undefined ? 0 : this.deps.clock.monotonicMs() - this.coveredMs;
  }

  /** Errors: conflict, not-ready, storage-failed. */
  async poll(poll: Poll): Promise<PollReply> {
    const { store, clock } = this.deps;
    const arrivedMs = clock.monotonicMs();
    if (this.recording && this.recording.follower !== poll.follower && arrivedMs < this.polledMs + TAKEOVER_MS)
      throw new StoreError('conflict', 'this node has a follower with another folder', { retryable: false });
    const contents = poll.isProbe ? { blocks: [], hasMore: false } : this.contentsFor(poll);
    // Writes that a power cut could still take back must not be in a backup.
    if (contents.blocks.length > 0) await store.durable(store.lastSequence, 'flush');
    return { ...contents, run: this.runId, arrivedMs, repliedMs: clock.monotonicMs() };
  }

  /** Stops recording, and expects no follower any more. */
  async unfollow(): Promise<void> {
    const { store } = this.deps;
    this.endRecording();
    this.coveredMs = undefined;
    await store.durable(store.applyMeta([{ key: FOLLOWED, value: undefined }]), 'flush');
  }

  /** See `DeleteRequest`. */
  noteDelete(bucket: string, key: string): void {
    const { recording } = this;
    const state = recording && this.deps.currentView()?.state;
    if (recording === undefined || state === undefined || consistencyOf(state, bucket) === 'eventual') return;
    this.take(recording.backlog, [{ kind: 'delete-request', key: objectKey(bucket, key) }]);
  }

  viewChanged(): void {
    this.noteMetadata();
  }

  private contentsFor({ follower, after, isCovered, beginsChain }: Poll) {
    const { recording, deps } = this;
    this.polledMs = deps.clock.monotonicMs();
    const isProgress = after !== recording?.backlog.saved;
    if (recording?.follower !== follower || after === undefined || !recording.backlog.release(after))
      return { blocks: [], hasMore: false, beginsAt: this.beginRecording(follower) };
    const { backlog } = recording;
    if (isCovered && isProgress) {
      if (this.coveredMs === undefined) deps.store.applyMeta([{ key: FOLLOWED, value: pack(true) }]);
      this.coveredMs = this.polledMs;
    }
    if (backlog.hasOpenChanges) backlog.add([{ kind: 'meta', changes: [lastStampRecord(deps.hlc.last)] }]);
    if (beginsChain) {
      recording.untap();
      this.record(follower, backlog);
    }
    if (!this.noteMetadata()) backlog.cut();
    const blocks = backlog.first(REPLY_BYTES);
    return { blocks, hasMore: blocks.length < backlog.blocks.length };
  }

  /** Returns the first position. */
  private beginRecording(follower: string): string {
    // Until then the folder may be an old copy, which does not know that it must catch up.
    if (this.deps.servingState.actor === undefined) throw new StoreError('not-ready', 'the node is starting');
    this.endRecording();
    const backlog = this.newBacklog(this.newPosition(), []);
    this.record(follower, backlog);
    this.noteMetadata();
    return backlog.saved;
  }

  /** A new tap begins with whole objects, and new metadata follow. */
  private record(follower: string, backlog: Backlog): void {
    const untap = this.deps.store.tap((changes) => this.take(backlog, changes));
    this.recording = { follower, backlog, untap, noted: undefined };
  }

  private endRecording(): void {
    this.recording?.untap();
    this.recording = undefined;
  }

  private take(backlog: Backlog, changes: readonly Change[]): void {
    const [first] = changes;
    if (first?.kind !== 'meta') backlog.add(changes);
    else {
      const kept = first.changes.filter(({ key }) => isBackedUp(key));
      if (kept.length > 0) backlog.add([{ kind: 'meta', changes: kept }]);
      // That a partition has caught up can wait for the next poll, but not that it has lost data.
      if (first.changes.some(({ key }) => key === CATCH_UP) && this.hasUnnotedLoss()) this.noteMetadata();
    }
    if (backlog.bytes <= BACKLOG_BYTES_MAX) return;
    this.deps.logger.warn({}, 'the follower of the backup has fallen behind: it needs a new base of this node');
    this.endRecording();
  }

  private hasUnnotedLoss(): boolean {
    const noted = this.recording?.noted;
    if (noted === undefined) return false;
    const known = new Set(noted.catchingUp);
    return this.catchingUpIn(noted.state).some((partition) => !known.has(partition));
  }

  /** Begins a block with new metadata, and returns true, if they have changed. */
  private noteMetadata(): boolean {
    const { recording, deps } = this;
    const state = deps.currentView()?.state;
    if (recording === undefined || state === undefined) return false;
    const catchingUp = this.catchingUpIn(state);
    if (recording.noted?.state === state && recording.noted.catchingUp.join() === catchingUp.join()) return false;
    recording.noted = { state, catchingUp };
    const copiedIn = { hints: state.epoch, partitions: state.ownership.map(() => state.epoch) };
    const appliedIndex = deps.appliedIndex();
    recording.backlog.cut(encodeMetadata({ takenMs: 0, appliedIndex, state, copiedIn, gaps: [], catchingUp }));
    return true;
  }

  private catchingUpIn({ ownership }: ClusterState): readonly Partition[] {
    const { catchUp } = this.deps;
    return catchUp.isDone
      ? []
      : ownership.map((_, index) => partitionAt(index)).filter((one) => catchUp.isPending(one));
  }

  private newBacklog(saved: string, blocks: Backlog['blocks']): Backlog {
    return new Backlog(this.deps.clock, { run: this.runId, newPosition: () => this.newPosition() }, saved, blocks);
  }

  private newPosition(): string {
    return `${this.runId}.${this.positions++}`;
  }

  private get runId(): string {
    this.run ??= bufferOf(this.deps.random.bytes(9)).toString('base64url');
    return this.run;
  }
}
