import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import type { Partition } from '../../core/ids.ts';
import { BackgroundJob, DONE, idle, type Progress } from '../../platform/scheduling/background-job.ts';
import { rethrowIfBug } from '../../replication/replica/partition/record-errors.ts';
import type { ListingDeps } from '../listings/key-search.ts';
import { bytesOutside } from './bucket-usage.ts';

const TICK_MS = 250;
/** Limits the load if there are many quotas: a poll takes about a millisecond. Then each is polled less often. */
const POLLS_PER_TICK = 16;
const BUSY_INTERVAL_MS = 1000;
const IDLE_INTERVAL_MS = 10_000;
/** A bucket stays busy for this long after a write: its client may delete keys at other nodes, and try again. */
const BUSY_MS = 60_000;
const TIMEOUT_MS = 1000;

interface Schedule {
  readonly bucket: string;
  polledMs: number;
  busyUntilMs: number;
}

/** Tells `Quotas` the bytes in other nodes' partitions. It has no timer while no bucket has a quota. */
export class QuotaPolls extends BackgroundJob {
  private schedules = new Map<string, Schedule>();
  private known: ClusterState['buckets'] | undefined;

  constructor(private readonly deps: ListingDeps) {
    super(deps.clock, () => this.tick());
  }

  viewChanged(): void {
    const buckets = this.deps.currentView()?.state.buckets;
    if (buckets === undefined || buckets === this.known) return;
    this.known = buckets;
    const before = this.schedules;
    this.schedules = new Map();
    for (const [bucket, { quotaBytes }] of buckets)
      if (quotaBytes !== undefined)
        this.schedules.set(bucket, before.get(bucket) ?? { bucket, polledMs: -Infinity, busyUntilMs: -Infinity });
    this.deps.replicas.quotas.prune();
    if (this.schedules.size > 0) this.wake();
  }

  private async tick(): Promise<Progress> {
    const due = this.due();
    if (due.length > 0) {
      const local = this.deps.replicas.quotas.localPartitions();
      await Promise.all(due.map((schedule) => this.poll(schedule, local)));
    }
    return this.schedules.size > 0 ? idle(TICK_MS) : DONE;
  }

  /** Busy buckets go first, and among them those that have waited longest. */
  private due(): readonly Schedule[] {
    const { clock, replicas } = this.deps;
    const nowMs = clock.monotonicMs();
    const written: Schedule[] = [];
    const others: Schedule[] = [];
    for (const schedule of this.schedules.values()) {
      if (replicas.quotas.takeWritten(schedule.bucket)) schedule.busyUntilMs = nowMs + BUSY_MS;
      const isBusy = nowMs < schedule.busyUntilMs;
      if (nowMs - schedule.polledMs >= (isBusy ? BUSY_INTERVAL_MS : IDLE_INTERVAL_MS))
        (isBusy ? written : others).push(schedule);
    }
    return [...oldest(written), ...oldest(others)].slice(0, POLLS_PER_TICK);
  }

  private async poll(schedule: Schedule, local: ReadonlySet<Partition>): Promise<void> {
    const { clock, replicas } = this.deps;
    const { bucket } = schedule;
    schedule.polledMs = clock.monotonicMs();
    try {
      const { bytes, isComplete } = await bytesOutside(this.deps, bucket, local, TIMEOUT_MS);
      if (this.isStopped || this.schedules.get(bucket) !== schedule) return;
      replicas.quotas.onPolled(bucket, local, bytes, isComplete);
      // After a start, the other nodes may not be connected yet.
      if (!isComplete) schedule.busyUntilMs = clock.monotonicMs() + BUSY_MS;
    } catch (error) {
      rethrowIfBug(error);
    }
  }
}

const oldest = (schedules: Schedule[]): readonly Schedule[] =>
  schedules.sort((a, b) => Number(a.polledMs > b.polledMs) - Number(a.polledMs < b.polledMs)).slice(0, POLLS_PER_TICK);
