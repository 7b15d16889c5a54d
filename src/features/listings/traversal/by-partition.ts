import { compareKeys, type ObjectKey, partition as partitionAt } from '../../../core/ids.ts';
import { invariant } from '../../../core/invariant.ts';
import { ASCENDING } from '../../../core/key-order.ts';
import { inKeyOrder } from '../../../core/key-page.ts';
import type { KeyRange } from '../../../core/key-range.ts';
import { groupedBy } from '../../../core/lists.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import {
  endOfPage,
  inPartitionOrder,
  type OwnedPage,
  type Position,
  type PositionInPartition,
} from '../list-request.ts';
import { type Group, partitionsFrom } from '../partition-groups.ts';
import type { PartitionWindow } from './partition-window.ts';
import type { MergedPage, Round, Traversal } from './traversal.ts';

/** The partitions from `first` on, and before `end`. */
export interface PartitionSpan {
  readonly first: number;
  readonly end: number;
}

/** Lists one partition after another, each in byte order. So a page costs only as much as the partitions that it has. */
export class ByPartition implements Traversal {
  private asked: PartitionSpan | undefined;

  constructor(
    private readonly deps: Pick<CoordinatorDeps, 'partitionOf'>,
    private readonly range: KeyRange,
    private readonly span: PartitionSpan,
    private readonly window: PartitionWindow,
  ) {}

  get partitionCount(): number {
    return this.asked === undefined ? 0 : this.asked.end - this.asked.first;
  }

  startAt(position: Position | undefined): Position | undefined {
    const { first, end } = this.span;
    if (position?.keysPerPartition !== undefined) this.window.keysPerPartition = position.keysPerPartition;
    if (position?.partition === undefined || position.partition < first) return this.startOf(first);
    return position.partition < end ? position : undefined;
  }

  roundFrom({ partition, boundary }: Position, limit: number): Round {
    invariant(partition !== undefined, 'each position of this order has a partition');
    const { range, window } = this;
    const start = { partition, boundary };
    const partitions = partitionsFrom(partition, Math.min(window.sizeFor(limit), this.span.end - partition));
    const end = partition + partitions.length;
    this.asked = { first: this.asked?.first ?? partition, end: Math.max(end, this.asked?.end ?? end) };
    return {
      partitions,
      scopeOf: (own) => inPartitionOrder(own, range, start, limit),
      merge: (pages) => this.merge(pages, start, partitions, limit),
    };
  }

  /** Beside an owner that hangs, a request has only one round. So each would have a window as small as the first. */
  forCursor(position: Position): Position {
    return { ...position, keysPerPartition: this.window.keysPerPartition };
  }

  after(key: ObjectKey): PositionInPartition {
    return { partition: this.deps.partitionOf(key), boundary: ASCENDING.after(key) };
  }

  private merge(pages: readonly OwnedPage[], start: PositionInPartition, partitions: Group, limit: number): MergedPage {
    // Beyond the end of any page, its owner may have keys that it has not sent.
    const [cut] = pages.flatMap((page) => endOfPage(page) ?? []).sort(comparePositions);
    const entries = this.keysBefore(cut, pages, partitions);
    const last = entries.length > limit ? entries[limit - 1] : undefined;
    if (last !== undefined) return { entries: entries.slice(0, limit), next: this.after(last.key) };
    // The rest of one partition says nothing about the size of the others.
    const isTelling = cut === undefined && (partitions.length > 1 || start.boundary === this.range.from);
    if (isTelling) this.window.note(partitions.length, entries.length);
    return { entries, next: cut ?? this.startOf(start.partition + partitions.length) };
  }

  private keysBefore(cut: PositionInPartition | undefined, pages: readonly OwnedPage[], partitions: Group) {
    const byPartition = pages.map(({ entries }) => groupedBy(entries, ({ key }) => this.deps.partitionOf(key)));
    return partitions.flatMap((partition) => {
      if (cut !== undefined && partition > cut.partition) return [];
      const lists = byPartition.map((ofOwner) => ofOwner.get(partition) ?? []);
      const keys = inKeyOrder(lists, ASCENDING);
      return partition === cut?.partition ? keys.filter(({ key }) => ASCENDING.isBefore(key, cut.boundary)) : keys;
    });
  }

  private startOf(partition: number): PositionInPartition | undefined {
    return partition < this.span.end ? { partition: partitionAt(partition), boundary: this.range.from } : undefined;
  }
}

const comparePositions = (a: PositionInPartition, b: PositionInPartition): number =>
  a.partition - b.partition || compareKeys(a.boundary, b.boundary);
