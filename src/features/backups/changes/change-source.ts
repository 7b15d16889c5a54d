import { bufferOf } from '../../../core/bytes.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Random, Timer } from '../../../platform/contracts/ports.ts';
import type { CutClock } from '../../../replication/replica/cut-clock.ts';
import type { BackupDeps } from '../backup-source.ts';
import { Backlog } from './backlog.ts';
import { type ExpectationDeps, ExpectedFollower } from './expected-follower.ts';
import { FollowerLease } from './follower-lease.ts';
import { removeHandover, saveHandover, storedHandover } from './handover.ts';
import { Marker } from './marker.ts';
import { FIRST_WITH_CUTS, type Poll, type PollReply } from './poll.ts';
import { Recording, type RecordingDeps } from './recording.ts';

interface ChangeDeps extends RecordingDeps, ExpectationDeps, Pick<BackupDeps, 'servingState'> {
  readonly cutClock: CutClock;
  readonly random: Random;
}

type Contents = Pick<PollReply, 'blocks' | 'hasMore' | 'beginsAt'>;

const NO_BLOCKS: Contents = { blocks: [], hasMore: false };
/** Each may hold a whole backlog. */
const TEMPORARY_MAX = 4;
/** A temporary recording ends after this silence of its command. */
const SILENCE_MS = 30_000;

/** Serves the polls of backups: records the store's changes for the follower, and for each running `quorate backup`. */
export class ChangeSource {
  readonly marker: Marker;
  private followed: { readonly follower: string; readonly recording: Recording } | undefined;
  private readonly temporary = new Map<string, { readonly recording: Recording; expiry?: Timer }>();
  private readonly lease: FollowerLease;
  private readonly expected: ExpectedFollower;
  private run: string | undefined;
  private positions = 0;

  /** Nothing may have changed the store since it was opened. */
  constructor(private readonly deps: ChangeDeps) {
    this.lease = new FollowerLease(deps.clock);
    this.expected = new ExpectedFollower(deps);
    this.marker = new Marker({
      recording: () => this.followed?.recording,
      isFollowerExpected: () => this.expected.isExpected,
      hasFormat: deps.hasFormat,
    });
    const handover = storedHandover(deps.store);
    if (handover === undefined) return;
    const { follower, saved, isStamped, timestamp, blocks } = handover;
    deps.cutClock.observe(timestamp);
    this.lease.reserveFor(follower);
    this.follow(follower, this.newBacklog(saved, isStamped, blocks));
  }

  /** Call it once the store is known to be this node's. */
  start(): void {
    removeHandover(this.deps.store);
  }

  /** Call it after the last change of the store. */
  stop(): void {
    for (const id of this.temporary.keys()) this.endTemporary(id);
    const { followed, deps } = this;
    if (followed === undefined) return;
    this.endFollowing();
    const { backlog } = followed.recording;
    backlog.closeBlock();
    const { saved, isStamped, blocks } = backlog;
    saveHandover(deps.store, { follower: followed.follower, saved, isStamped, timestamp: deps.cutClock.last, blocks });
  }

  /** The age of the newest moment that can be restored from the follower's folder. 0 if no follower is expected. */
  get lagMs(): number {
    return this.expected.lagMs;
  }

  /** Errors: conflict, not-ready, not-supported, overloaded, storage-failed. */
  async poll(poll: Poll): Promise<PollReply> {
    const { store, clock } = this.deps;
    const arrivedMs = clock.monotonicMs();
    const contents = poll.isTemporary ? this.pollTemporary(poll) : this.pollAsFollower(poll);
    // Writes that a power cut could still take back must not be in a backup.
    if (contents.blocks.length > 0) await store.durable(store.lastSequence, 'flush');
    return { ...contents, run: this.runId, arrivedMs, repliedMs: clock.monotonicMs() };
  }

  /**
   * Stops recording, and expects no follower any more; with `follower`, only if it is that one. Errors: conflict,
   * no-leader, storage-failed.
   */
  async unfollow(follower: string | undefined, timeoutMs: number): Promise<void> {
    const known = this.expected.id ?? this.followed?.follower ?? follower;
    if (follower !== undefined && follower !== known)
      throw new StoreError('conflict', 'the continuous backup of this cluster is in another folder', {
        retryable: false,
      });
    await this.expected.end(timeoutMs);
    this.lease.clear();
    this.endFollowing();
  }

  viewChanged(): void {
    this.expected.viewChanged();
    this.followed?.recording.viewChanged();
    for (const { recording } of this.temporary.values()) recording.viewChanged();
  }

  private pollAsFollower(poll: Poll): Contents {
    const { follower, process, intent, after, beginsChain } = poll;
    this.lease.take(poll);
    if (intent !== undefined) return NO_BLOCKS;
    if (process !== undefined) this.expected.onReport(follower, poll.ageMs);
    if (poll.isProbe) return NO_BLOCKS;
    const recording = this.followed?.follower === follower ? this.followed.recording : undefined;
    const isStamped = process !== undefined && this.deps.hasFormat(FIRST_WITH_CUTS);
    const isProgress = after !== recording?.backlog.saved;
    // Legacy: a follower of release 0.15.0 cannot read blocks with timestamps.
    const isUnreadable = process === undefined && recording?.backlog.isStamped;
    if (after === undefined || isUnreadable || !recording?.backlog.release(after)) {
      const backlog = this.firstBacklog(isStamped);
      this.follow(follower, backlog).viewChanged();
      return { ...NO_BLOCKS, beginsAt: backlog.saved };
    }
    // Legacy: a follower of release 0.15.0 only tells that it has appended a block.
    if (process === undefined && poll.isCovered && isProgress) this.expected.onReport(follower, 0);
    return recording.fetch({ beginsChain, isStamped });
  }

  private pollTemporary({ follower: id, intent, after }: Poll): Contents {
    if (intent === 'leave') {
      this.endTemporary(id);
      return NO_BLOCKS;
    }
    const begun = after === undefined ? this.beginTemporary(id) : undefined;
    const running = this.temporary.get(id);
    if (running === undefined || (after !== undefined && !running.recording.backlog.release(after)))
      throw new StoreError('conflict', 'this node has restarted, or its writes have outpaced the backup', {
        retryable: false,
      });
    running.expiry?.cancel();
    running.expiry = this.deps.clock.after(SILENCE_MS, () => this.endTemporary(id));
    return begun === undefined ? running.recording.fetch({ isStamped: true }) : { ...NO_BLOCKS, beginsAt: begun };
  }

  /** Returns the first position. */
  private beginTemporary(id: string): string {
    if (!this.deps.hasFormat(FIRST_WITH_CUTS))
      throw new StoreError('not-supported', 'a cut needs all members to have started with release 0.16.0');
    this.endTemporary(id);
    if (this.temporary.size === TEMPORARY_MAX)
      throw new StoreError('overloaded', `this node records for ${TEMPORARY_MAX} backups already`);
    const recording = new Recording(this.deps, this.firstBacklog(true), () => this.endTemporary(id));
    this.temporary.set(id, { recording });
    recording.viewChanged();
    return recording.backlog.saved;
  }

  private endTemporary(id: string): void {
    const running = this.temporary.get(id);
    running?.recording.end();
    running?.expiry?.cancel();
    this.temporary.delete(id);
  }

  private follow(follower: string, backlog: Backlog): Recording {
    this.endFollowing();
    this.followed = { follower, recording: new Recording(this.deps, backlog, () => this.endFollowing()) };
    return this.followed.recording;
  }

  private endFollowing(): void {
    this.followed?.recording.end();
    this.followed = undefined;
  }

  private firstBacklog(isStamped: boolean): Backlog {
    // Until then the folder may be an old copy, which does not know that it must catch up.
    if (this.deps.servingState.actor === undefined) throw new StoreError('not-ready', 'the node is starting');
    return this.newBacklog(this.newPosition(), isStamped);
  }

  private newBacklog(saved: string, isStamped: boolean, blocks?: Backlog['blocks']): Backlog {
    const { clock, cutClock } = this.deps;
    const deps = { clock, cutClock, run: () => this.runId, newPosition: () => this.newPosition() };
    return new Backlog(deps, saved, isStamped, blocks);
  }

  private newPosition(): string {
    return `${this.runId}.${this.positions++}`;
  }

  private get runId(): string {
    this.run ??= bufferOf(this.deps.random.bytes(9)).toString('base64url');
    return this.run;
  }
}
