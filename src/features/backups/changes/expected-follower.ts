import { StoreError } from '../../../platform/contracts/errors.ts';
import { pack, unpack } from '../../../platform/encoding/message-pack.ts';
import type { BackupDeps } from '../backup-source.ts';
import { FIRST_WITH_CUTS } from './poll.ts';

export interface ExpectationDeps extends Pick<BackupDeps, 'store' | 'clock' | 'logger' | 'currentView'> {
  readonly hasFormat: (format: number) => boolean;
  /** Names the follower in the cluster's state, or none. Errors: no-leader. */
  readonly proposeFollower: (follower: string | undefined, timeoutMs: number) => Promise<void>;
}

/** Names the follower until the cluster's state does. Legacy: release 0.15.0 stores `true`. */
const FOLLOWED = 'followed';
const PROPOSAL_MS = 2000;

/**
 * Whether this node expects a follower, and the one figure that shows if its backup works: the age of the newest moment
 * that can be restored. The follower reports it, and it grows by itself. So it needs no list of what can go wrong.
 */
export class ExpectedFollower {
  private recorded: string | true | undefined;
  /** The time of that moment. Without a report, when this process began to expect one. */
  private restorableMs: number | undefined;
  private isProposing = false;
  private hasWarned = false;

  constructor(private readonly deps: ExpectationDeps) {
    deps.store.visitMeta(FOLLOWED, (_, value) => {
      this.recorded = value === undefined || unpack<string | true>(value);
    });
    this.viewChanged();
  }

  get isExpected(): boolean {
    return this.recorded !== undefined || this.agreed !== undefined;
  }

  /** 0 if no follower is expected. */
  get lagMs(): number {
    return this.restorableMs === undefined ? 0 : this.deps.clock.monotonicMs() - this.restorableMs;
  }

  /** The id of its folder. Undefined if none is expected, or an earlier release has not recorded which. */
  get id(): string | undefined {
    return typeof this.recorded === 'string' ? this.recorded : this.agreed;
  }

  viewChanged(): void {
    this.restorableMs = this.isExpected ? (this.restorableMs ?? this.deps.clock.monotonicMs()) : undefined;
  }

  /** Expects this follower from now on. Without `ageMs`, it tells of no moment. Errors: storage-failed. */
  onReport(follower: string, ageMs: number | undefined): void {
    const isAgreed = this.agreed === follower;
    this.record(isAgreed ? undefined : follower);
    if (ageMs !== undefined) this.restorableMs = this.deps.clock.monotonicMs() - ageMs;
    if (!isAgreed && !this.isProposing && this.deps.hasFormat(FIRST_WITH_CUTS)) void this.propose(follower);
  }

  /** Errors: no-leader, storage-failed. */
  async end(timeoutMs: number): Promise<void> {
    const { store, hasFormat, proposeFollower } = this.deps;
    // Also if this node knows of none: its view may be behind.
    if (this.agreed !== undefined || hasFormat(FIRST_WITH_CUTS)) await proposeFollower(undefined, timeoutMs);
    this.record(undefined);
    await store.durable(store.lastSequence, 'flush');
  }

  private get agreed(): string | undefined {
    return this.deps.currentView()?.state.follower;
  }

  private record(follower: string | undefined): void {
    if (follower === this.recorded) return;
    this.deps.store.applyMeta([{ key: FOLLOWED, value: follower === undefined ? undefined : pack(follower) }]);
    this.recorded = follower;
    this.viewChanged();
  }

  /** The next report tries again. */
  private async propose(follower: string): Promise<void> {
    this.isProposing = true;
    try {
      await this.deps.proposeFollower(follower, PROPOSAL_MS);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (!this.hasWarned) this.deps.logger.warn({ reason: error.message }, 'could not record the follower yet');
      this.hasWarned = true;
    } finally {
      this.isProposing = false;
    }
  }
}
