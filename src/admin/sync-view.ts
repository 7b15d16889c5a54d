import { dotCount, EMPTY_DOTS, subtract } from '../core/causality/dot-set.ts';
import type { NodeId, Partition } from '../core/ids.ts';
import { isConfirmed } from '../replication/repair/anti-entropy/content-checks.ts';
import type { RepairDeps } from '../replication/repair/repair-deps.ts';

/** The divergence between this node and the other owners of its partitions. */
export interface SyncView {
  readonly node: NodeId;
  /** The age of the oldest difference, in ms; null when all owners agree, as far as this node knows. */
  readonly oldestMs: number | null;
  /** Pairs of a partition and an owner that this process has not compared yet. */
  readonly unheard: number;
  readonly partitions: readonly PartitionDivergence[];
}

/** Counted in writes that one has and the other lacks. If both are 0, the clocks agree, but the values differ. */
export interface PartitionDivergence {
  readonly partition: Partition;
  readonly peer: NodeId;
  readonly missingHere: number;
  readonly missingThere: number;
  readonly forMs: number;
}

type SyncViewDeps = RepairDeps<'self' | 'replicas' | 'clock' | 'currentView'>;

/** Normally a node gets all writes of a connected owner within seconds. */
const BEHIND_MS_MAX = 300_000;

export function syncView({ self, replicas, clock, currentView }: SyncViewDeps): SyncView {
  const partitions = [...replicas.all()].flatMap(({ partition, sync }) =>
    [...sync.peers].flatMap(([peer, { mine = EMPTY_DOTS, theirs = EMPTY_DOTS, divergedSinceMs, mismatch }]) => {
      const found: PartitionDivergence[] = [];
      const forMs = (sinceMs: number) => Math.round(clock.monotonicMs() - sinceMs);
      if (divergedSinceMs !== undefined) {
        const missingHere = dotCount(subtract(theirs, mine));
        const missingThere = dotCount(subtract(mine, theirs));
        found.push({ partition, peer, missingHere, missingThere, forMs: forMs(divergedSinceMs) });
      }
      // The values differ, although the clocks agree.
      if (isConfirmed(mismatch))
        found.push({ partition, peer, missingHere: 0, missingThere: 0, forMs: forMs(mismatch.sinceMs) });
      return found;
    }),
  );
  partitions.sort((a, b) => b.forMs - a.forMs);
  return { node: self, oldestMs: partitions[0]?.forMs ?? null, unheard: unheard(), partitions };

  /** The number of replicas on other owners of which this node has no clock yet. */
  function unheard(): number {
    const view = currentView();
    if (view === undefined) return 0;
    const unheardOf = (partition: Partition) =>
      view
        .allOwnersOf(partition)
        .filter(({ id }) => id !== self && replicas.of(partition).sync.peer(id).theirs === undefined);
    return view.partitionsOf(self).flatMap(unheardOf).length;
  }
}

export function hasCorruptReplicas({ replicas }: Pick<SyncViewDeps, 'replicas'>): boolean {
  return [...replicas.all()].some(({ sync }) => [...sync.peers.values()].some(({ mismatch }) => mismatch?.isCorrupt));
}

/**
 * The reachable owners from which this node has not completed anti-entropy for a while, although they differ. Both
 * conditions are needed: under load two owners always differ by some writes in flight, and a node that has learned that
 * nothing differs does not start a sync itself.
 */
export function ownersAhead(deps: SyncViewDeps & RepairDeps<'detector'>): readonly NodeId[] {
  const { self, clock, replicas, detector, currentView } = deps;
  const view = currentView();
  const nowMs = clock.monotonicMs();
  const isLongAgo = (atMs: number | undefined): boolean => atMs !== undefined && nowMs - atMs > BEHIND_MS_MAX;
  const ahead = new Set<NodeId>();
  for (const { partition, sync } of view === undefined ? [] : replicas.all()) {
    if (view?.owns(self, partition) !== true) continue;
    for (const [peer, { completedSync, divergedSinceMs }] of sync.peers) {
      const isBehind = isLongAgo(divergedSinceMs) && isLongAgo(completedSync?.startedMs);
      if (isBehind && view.owns(peer, partition) && detector.isSteady(peer, nowMs)) ahead.add(peer);
    }
  }
  return [...ahead].sort();
}
