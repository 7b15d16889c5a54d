import { type DotSet, EMPTY_DOTS, isSubset } from '../../core/causality/dot-set.ts';
import type { Epoch, NodeId, Partition } from '../../core/ids.ts';
import { ALL_KEYS } from '../../core/key-range.ts';
import { tryStore } from '../../platform/contracts/errors.ts';
import { type CoordinatorDeps, requireView } from '../../replication/coordinator/coordinator-deps.ts';
import type { OwnerQueries } from '../../replication/coordinator/queries/owner-queries.ts';
import type { PartitionQuery } from '../../replication/coordinator/queries/query-machine.ts';
import { type ChangesRequest, LIST_CHANGES } from './changed-keys.ts';
import { readableClock } from './key-source.ts';
import type { OwnedPage } from './list-request.ts';
import type { GroupTally } from './listing-quorum.ts';
import { byService, type Group, type OfGroup, partitionsIn, takeFrom } from './partition-groups.ts';
import { ReportedClocks } from './reported-clocks.ts';

export interface ReportedPage extends OwnedPage {
  readonly owner: NodeId;
}

/** The causal clocks of one partition, by the other owners that count. */
export type OwnersClocks = ReadonlyMap<NodeId, DotSet>;

/** Partitions in which this node has all writes of the owners that have sent their clocks. */
export interface LocalPartitions {
  readonly tallies: GroupTally[];
  readonly clocks: ReadonlyMap<Partition, OwnersClocks>;
}

class ClockQuery implements PartitionQuery, OfGroup<ClockQuery> {
  constructor(
    readonly tally: GroupTally,
    public partitions: Group,
    readonly owners: readonly NodeId[],
    public missing: number,
    readonly received = new Map<NodeId, ReadonlyMap<Partition, DotSet>>(),
  ) {}

  copyFor(partitions: Group): ClockQuery {
    return new ClockQuery(this.tally, partitions, this.owners, this.missing, new Map(this.received));
  }
}

/** Without a clock of this node, the owners only send theirs, and no keys. */
const clocksOf = (epoch: Epoch, queries: readonly { readonly partitions: Group }[]): ChangesRequest => ({
  epoch,
  range: ALL_KEYS,
  positions: partitionsIn(queries).map((partition) => ({ partition, clock: undefined })),
});

/** Compares the causal clocks of owners for one listing, which costs less than comparing large pages or many keys. */
export class ClockExchange {
  private readonly reported = new ReportedClocks();

  constructor(private readonly deps: CoordinatorDeps & { readonly ownerQueries: OwnerQueries }) {}

  /** Whether {@link withoutOutdated} may discard an owner's page. */
  get mayDiscard(): boolean {
    return !this.reported.isEmpty;
  }

  /** Takes the partitions that this node can list alone out of the tallies. */
  async takeLocal(
    epoch: Epoch,
    tallies: readonly GroupTally[],
    asking: { readonly timeoutMs: number; readonly isSmall: boolean; isLive(owner: NodeId): boolean },
  ): Promise<LocalPartitions> {
    const { self, ownerQueries } = this.deps;
    const queries = tallies.flatMap((tally) => {
      const [first, ...others] = tally.awaited.filter(asking.isLive);
      const missing = tally.missing - 1;
      return first === self && others.length >= missing ? new ClockQuery(tally, tally.partitions, others, missing) : [];
    });
    await ownerQueries.ask(LIST_CHANGES, {
      ...asking,
      queries,
      requestFor: (batch) => clocksOf(epoch, batch),
      accept(owner, batch, changes, onSplit) {
        const clocks = new Map(changes.map(({ partition, clock }) => [partition, clock]));
        const { served } = byService(batch, [...clocks.keys()], (query, part) => {
          queries.push(part);
          onSplit(query, part);
        });
        for (const query of served.filter(({ missing }) => missing > 0)) {
          query.missing--;
          query.received.set(owner, clocks);
        }
      },
    });
    const clocks = new Map<Partition, OwnersClocks>();
    const local = queries.flatMap(({ tally, partitions, missing, received }) => {
      for (const partition of missing === 0 ? partitions : []) {
        const others = new Map<NodeId, DotSet>();
        for (const [owner, byPartition] of received) others.set(owner, byPartition.get(partition) ?? EMPTY_DOTS);
        if (this.isUpToDate(epoch, partition, others)) clocks.set(partition, others);
      }
      // Those of earlier queries are gone, so each local tally has partitions that the same owners vouch for.
      return takeFrom(tally, (one) => clocks.has(one)) ?? [];
    });
    return { tallies: local, clocks };
  }

  private isUpToDate(epoch: Epoch, partition: Partition, others: OwnersClocks): boolean {
    const own = tryStore(() => readableClock(this.deps, epoch, partition));
    if (own === undefined) return false;
    if ([...others.values()].every((clock) => isSubset(clock, own))) return true;
    for (const [owner, clock] of [...others, [this.deps.self, own] as const])
      this.reported.note(partition, owner, clock);
    return false;
  }

  /** An owner may have missed thousands of deletes. The clocks show that, where a read of each key would take seconds. */
  async fetch(differing: ReadonlyMap<Partition, GroupTally>, timeoutMs: number): Promise<void> {
    const { epoch } = requireView(this.deps);
    const queries = [...differing].flatMap(([partition, { owners, responded }]) =>
      owners.map((id) => ({ partitions: [partition], owners: [id], missing: 1, isOptional: !responded.has(id) })),
    );
    await this.deps.ownerQueries.ask(LIST_CHANGES, {
      queries,
      timeoutMs,
      requestFor: (batch) => clocksOf(epoch, batch),
      accept: (owner, _batch, changes) => {
        for (const { partition, clock } of changes) this.reported.note(partition, owner, clock);
      },
      isOptional: ({ isOptional }) => isOptional,
    });
  }

  /** Where one owner has the writes of all that have responded, keys that only the others have are deleted. */
  withoutOutdated(pages: readonly ReportedPage[], tallies: readonly GroupTally[]): readonly OwnedPage[] {
    if (!this.mayDiscard) return pages;
    const best = new Map<Partition, NodeId | undefined>();
    for (const { partitions, responded } of tallies)
      for (const partition of partitions) best.set(partition, this.reported.upToDate(partition, responded));
    return pages.flatMap(({ owner, ...page }) => {
      const counts = (one: Partition): boolean => (best.get(one) ?? owner) === owner;
      if (page.partitions.every(counts)) return page;
      if (!page.partitions.some(counts)) return [];
      return { ...page, entries: page.entries.filter(({ key }) => counts(this.deps.partitionOf(key))) };
    });
  }
}
