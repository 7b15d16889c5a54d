import { tryDecode } from '../../../core/bytes.ts';
import { decodeContainer } from '../../../core/causality/container.ts';
import type { Dot } from '../../../core/causality/dot.ts';
import { compareKeys, type ObjectKey, type Partition } from '../../../core/ids.ts';
import { keyRange } from '../../../core/key-range.ts';
import { isTombstoneRecord } from '../../../core/versions/tombstone.ts';
import { tryStore } from '../../../platform/contracts/errors.ts';
import type { PacedJob, Pacer } from '../../../platform/scheduling/pacer.ts';
import { TICK_BUDGET_MS } from '../../../platform/scheduling/tick-budget.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import { isIntact, SCAN_BYTES } from '../key-source.ts';
import { witnessDot } from '../witness.ts';
import type { BucketIndex } from './bucket-index.ts';

/** The share of the node's time that a build takes. */
const SHARE = 1 / 4;
/** The first scan of a partition is short: it does not end at the last key of the bucket, which may be a small one. */
const FIRST_SCAN_KEYS = 16;

export interface BuildDeps extends CoordinatorDeps {
  readonly pacer: Pacer;
}

export interface BuildPace {
  /** The most keys in one step, and the least pause after it. */
  readonly stepKeys: number;
  readonly pauseMs: number;
}

/** Scans the incomplete partitions of an index. Keys that change meanwhile reach the index with their commits. */
export class IndexBuild {
  /** The work since the last pause, in keys. The partitions of a small bucket share a step. */
  private work = 0;

  constructor(
    private readonly deps: BuildDeps,
    private readonly pace: BuildPace,
    private readonly index: BucketIndex,
    private readonly add: (key: ObjectKey, partition: Partition, dot: Dot | undefined) => void,
  ) {}

  async run(): Promise<void> {
    const { self, pacer, currentView } = this.deps;
    const job = pacer.job({ share: SHARE, pauseMs: this.pace.pauseMs });
    for (const partition of currentView()?.partitionsOf(self) ?? []) await this.addPartition(partition, job);
    this.index.isBuilding = false;
  }

  /** Leaves the partition incomplete if its owners change meanwhile, or if any of its records cannot be read. */
  private async addPartition(partition: Partition, job: PacedJob): Promise<void> {
    const { index, deps } = this;
    const { stepKeys } = this.pace;
    const since = deps.currentView()?.since(partition) ?? 0;
    const { damaged } = deps.replicas.of(partition);
    const { failedReads } = damaged;
    if (index.isComplete(partition, since, failedReads)) return;
    const mayGoOn = (): boolean =>
      !index.isDropped &&
      isIntact(deps, partition) &&
      deps.currentView()?.since(partition) === since &&
      damaged.failedReads === failedReads;
    const { from, to } = keyRange(index.bucket, {});
    let after = from;
    for (let limit = Math.min(FIRST_SCAN_KEYS, stepKeys); mayGoOn(); limit = Math.min(2 * limit, stepKeys)) {
      const found = tryStore(() => deps.store.scanOutlines(partition, after, { limit, bytesMax: SCAN_BYTES }));
      if (found === undefined) return;
      const inBucket = found.filter(({ key }) => compareKeys(key, to) < 0);
      for (const { key, object, isOutline } of inBucket) {
        if (object === undefined) damaged.note(key);
        else if (!index.isDropped && !isTombstoneRecord(object))
          this.add(key, partition, isOutline ? undefined : dotIn(object));
        after = key;
      }
      const isDone = found.length === 0 || inBucket.length < found.length;
      if (isDone && mayGoOn()) index.stamp(partition, { since, failedReads });
      await this.restAfter(found.length, job);
      if (isDone) return;
    }
  }

  private async restAfter(keys: number, job: PacedJob): Promise<void> {
    this.work += FIRST_SCAN_KEYS + keys;
    if (this.work < this.pace.stepKeys && job.stepMs < TICK_BUDGET_MS) return;
    this.work = 0;
    await job.rest();
  }
}

const dotIn = (object: Uint8Array): Dot | undefined => tryDecode(() => witnessDot(decodeContainer(object).siblings));
