import type { ObjectKey } from '../../../core/ids.ts';
import type { KeyOrder } from '../../../core/key-order.ts';
import { mergePages } from '../../../core/key-page.ts';
import type { KeyRange } from '../../../core/key-range.ts';
import type { Position } from '../list-request.ts';
import type { Group } from '../partition-groups.ts';
import type { Round, Traversal } from './traversal.ts';

/** Lists keys in byte order or its reverse, so each round asks for all partitions of the listing. */
export class ByKey implements Traversal {
  /** `only`: the listing's partitions, unless it has all. */
  constructor(
    private readonly range: KeyRange,
    private readonly order: KeyOrder,
    private readonly only: Group | undefined,
    readonly partitionCount: number,
  ) {}

  startAt(position: Position | undefined): Position {
    return position ?? { boundary: this.order.startOf(this.range) };
  }

  roundFrom({ boundary }: Position, limit: number): Round {
    const { order, partitionCount } = this;
    const range = order.rest(this.range, boundary);
    return {
      partitions: this.only,
      scopeOf: (partitions) => ({
        partitions,
        range,
        order,
        limit: shareOf(limit, partitions.length / partitionCount),
      }),
      merge(pages) {
        const { entries, next } = mergePages(pages, { limit, order });
        return { entries, next: next && { boundary: next } };
      },
    };
  }

  forCursor(position: Position): Position {
    return position;
  }

  after(key: ObjectKey): Position {
    return { boundary: this.order.after(key) };
  }
}

const DEVIATIONS = 4;

/**
 * A likely upper bound for how many of the first `limit` keys are in this fraction of the partitions: the binomial mean
 * plus some standard deviations. If there are more after all, another round finds them.
 */
function shareOf(limit: number, fraction: number): number {
  return Math.min(limit, Math.ceil(limit * fraction + DEVIATIONS * Math.sqrt(limit * fraction * (1 - fraction))));
}
