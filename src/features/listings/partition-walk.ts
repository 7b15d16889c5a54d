import type { ObjectKey, Partition } from '../../core/ids.ts';
import { ASCENDING } from '../../core/key-order.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { SPREAD } from './key-source.ts';
import { type ListRequest, type OwnedPage, type Position, rangeIn, witnessedIn } from './list-request.ts';
import type { PagePace } from './page-pace.ts';
import { PageValues } from './page-values.ts';
import { PartitionScan } from './partition-scan.ts';

/** Fills an owner's page with one partition after another. It does not touch those beyond the end of the page. */
export class PartitionWalk {
  private readonly values: PageValues;
  private readonly scans = new Map<Partition, PartitionScan>();

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly request: ListRequest,
    private readonly pace: PagePace,
  ) {
    this.values = new PageValues(deps, request.listed, pace.endMs);
  }

  /** Errors: as `scanOwned`. */
  async pageFrom(start: Position): Promise<OwnedPage> {
    const { deps, request, scans } = this;
    const isWitnessed = witnessedIn(request);
    for (const partition of request.partitions) {
      const range = rangeIn(partition, request.range, start);
      if (scans.size > 0 && this.mustEnd) return this.pageUntil({ partition, boundary: range.from });
      const scan = new PartitionScan(deps, partition, { ...request, range }, isWitnessed(partition));
      scans.set(partition, scan);
      const boundary = await this.addKeysOf(scan);
      if (boundary !== undefined) return this.pageUntil({ partition, boundary });
    }
    return this.pageUntil(undefined);
  }

  private get room(): number {
    return this.request.limit - this.values.entries.length;
  }

  private get mustEnd(): boolean {
    return this.room === 0 || this.pace.isOver;
  }

  /** The store does not stop at the end of the range, so a scan first reads about as many keys as the others had. */
  private get firstStep(): number {
    const { limit, partitions } = this.request;
    const scanned = this.scans.size - 1;
    return 1 + Math.ceil(SPREAD * (scanned === 0 ? limit / partitions.length : this.values.entries.length / scanned));
  }

  /** Returns the boundary at which the page ends, if that is within the partition. */
  private async addKeysOf(scan: PartitionScan): Promise<ObjectKey | undefined> {
    for (let step = this.firstStep; ; step *= 2) {
      scan.verify();
      if (scan.partitions.length === 0) return undefined;
      const { room } = this;
      const work = scan.advance(Math.min(step, room));
      const found = scan.drain();
      const unfitting =
        found.length === 0 ? undefined : ((await this.values.add(found.slice(0, room))) ?? found[room]?.key);
      if (unfitting !== undefined) return ASCENDING.before(unfitting);
      if (this.pace.mustYieldAfter(work)) await this.deps.tickBudget.nextStep();
      if (scan.next === undefined || this.mustEnd) return scan.next;
    }
  }

  /** Leaves out the partitions of which a scan may have missed a key. */
  private pageUntil(end: Position | undefined): OwnedPage {
    const { scans } = this;
    for (const scan of scans.values()) scan.verify();
    const isServed = (partition: Partition): boolean => scans.get(partition)?.partitions.length !== 0;
    return {
      partitions: this.request.partitions.filter(isServed),
      entries: this.values.entries.filter(({ partition }) => isServed(partition)),
      next: end?.boundary,
      nextPartition: end?.partition,
    };
  }
}
