/** Compares the copies of each key that several owners have listed. */

import { type DotSet, hasDot } from '../../core/causality/dot-set.ts';
import { touchIn } from '../../core/causality/touch.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { groupedBy } from '../../core/lists.ts';
import type { LocalPartitions } from './clock-exchange.ts';
import type { ListedKey, OwnedPage } from './list-request.ts';
import type { GroupTally } from './listing-quorum.ts';
import { areSameCopies } from './witness.ts';

/** What the owners have sent for one page. */
export interface Replies {
  readonly tallies: readonly GroupTally[];
  /** The pages of the partitions that this node has not listed alone. */
  readonly reported: readonly OwnedPage[];
  /** The other owners' clocks of the partitions that it has. */
  readonly clocks: LocalPartitions['clocks'];
}

export interface DivergentKey {
  readonly key: ObjectKey;
  readonly partition: Partition;
  readonly tally: GroupTally;
}

export interface Compared {
  /** With a witness's copy only where no owner has sent the value. */
  readonly entries: readonly ListedKey[];
  readonly divergent: readonly DivergentKey[];
}

/** `merged` has one copy of each key. A key beyond the end of a reported page counts as divergent. */
export function findDivergent(
  merged: readonly ListedKey[],
  { tallies, reported, clocks }: Replies,
  partitionOf: (key: ObjectKey) => Partition,
): Compared {
  const divergent: DivergentKey[] = [];
  const countMax = Math.max(...tallies.map(({ count }) => count));
  if (countMax < 2) return { entries: merged, divergent };
  const allCopies = ([] as ListedKey[]).concat(...reported.map(({ entries }) => entries));
  const byKey = groupedBy(allCopies, ({ key }) => key);
  const entries = merged.map((first) => {
    const { key } = first;
    const copies = byKey.get(key);
    const entry = first.dot === undefined ? first : (copies?.find(({ dot }) => dot === undefined) ?? first);
    const areEqual = copies?.every((copy) => copy === entry || areSameCopies(copy, entry));
    // The usual cases need no partition.
    if (copies === undefined ? entry.container === undefined : areEqual && copies.length >= countMax) return entry;
    const partition = partitionOf(key);
    const tally = tallies.find(({ partitions }) => partitions.includes(partition));
    if (tally === undefined) return entry;
    const isDivergent =
      copies === undefined
        ? isRecent(entry, [...(clocks.get(partition)?.values() ?? [])])
        : !areEqual || copies.length < tally.count;
    if (isDivergent) divergent.push({ key, partition, tally });
    return entry;
  });
  return { entries, divergent };
}

/** Whether another owner does not have a value yet. Its quorum read sends it there. */
function isRecent({ container }: ListedKey, clocks: readonly DotSet[]): boolean {
  const writes = container?.siblings.map(({ dot, version }) => touchIn(version)?.dot ?? dot) ?? [];
  return writes.some((dot) => clocks.some((clock) => !hasDot(clock, dot)));
}
