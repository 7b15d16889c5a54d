import { isSubset } from '../../core/causality/dot-set.ts';
import type { FeedStep } from './change-feed.ts';
import type { MajorityClocks } from './change-queries.ts';

const FIRST_WAIT_MS = 20;

/**
 * Tells when a reader has loaded: no snapshot is left, and it has every write that a majority had when it connected.
 * The end of the snapshots alone would not prove that, since each comes from one owner, which may have missed writes.
 */
export class LoadProgress {
  private goal: MajorityClocks | undefined;
  private fetching: Promise<void> | undefined;
  private hasLoaded: boolean;
  /**
   * How long the next step may wait for changes, once only the goal is missing. Writes of other keys wake no reader, so
   * it would reach the goal only with a heartbeat. The time doubles with each step that has no events.
   */
  waitMs: number | undefined;

  /** `fetchGoal` resolves to undefined if too few owners respond. A feed from `now` has nothing to load. */
  constructor(
    since: string,
    private readonly fetchGoal: () => Promise<MajorityClocks | undefined>,
  ) {
    this.hasLoaded = since === 'now';
  }

  /** Call it for each step, from the first. Once true, it stays true. */
  async isLoadedAfter({ events, positions }: FeedStep): Promise<boolean> {
    if (this.hasLoaded) return true;
    if (this.goal === undefined) this.fetching ??= this.fetch();
    if (positions.some(({ kind }) => kind !== 'at')) return false;
    this.waitMs = this.waitMs === undefined || events.length > 0 ? FIRST_WAIT_MS : 2 * this.waitMs;
    // This saves a step after the last snapshot. Live changes do not wait.
    if (events.at(-1)?.kind === 'complete') await this.fetching;
    if (this.goal === undefined) return false;
    for (const [partition, clock] of this.goal) {
      const position = positions[partition];
      if (position?.kind !== 'at' || !isSubset(clock, position.clock)) return false;
    }
    this.goal = undefined;
    this.waitMs = undefined;
    this.hasLoaded = true;
    return true;
  }

  /** Never rejects: the reader's own queries report what is wrong, and its next step tries again. */
  private async fetch(): Promise<void> {
    this.goal = await this.fetchGoal().catch(() => undefined);
    this.fetching = undefined;
  }
}
