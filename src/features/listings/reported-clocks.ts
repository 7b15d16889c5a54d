import { type DotSet, isSubset } from '../../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../../core/ids.ts';

/**
 * The causal clocks that owners have reported during one listing.
 *
 * An owner's first clock has all writes that it acknowledged before the listing began. So it suffices that another
 * one's last clock includes that. Clocks of the same moment would rarely include each other in a busy partition.
 */
export class ReportedClocks {
  private readonly clocks = new Map<string, { readonly first: DotSet; readonly last: DotSet }>();

  get isEmpty(): boolean {
    return this.clocks.size === 0;
  }

  note(partition: Partition, owner: NodeId, clock: DotSet): void {
    const name = `${partition}/${owner}`;
    this.clocks.set(name, { first: this.clocks.get(name)?.first ?? clock, last: clock });
  }

  /** An owner that has responded, and is known to have the writes of all that have. */
  upToDate(partition: Partition, responded: ReadonlySet<NodeId>): NodeId | undefined {
    const owners = [...responded];
    const known = owners.flatMap((owner) => this.clocks.get(`${partition}/${owner}`) ?? []);
    if (known.length < owners.length) return undefined;
    return owners[known.findIndex(({ last }) => known.every(({ first }) => isSubset(first, last)))];
  }
}
