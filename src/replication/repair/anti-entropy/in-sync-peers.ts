import type { Epoch, NodeId } from '../../../core/ids.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { ContentScan } from './content-scan.ts';

/** Everything that the result of a sync depends on. */
export interface SyncPoint {
  readonly view: MembershipView | undefined;
  readonly sequence: Sequence;
  readonly mismatches: number;
}

export interface InSyncPeersDeps {
  readonly store: Pick<Store, 'lastSequence'>;
  readonly replicas: Pick<Replicas, 'all'>;
  readonly scan: Pick<ContentScan, 'mismatches'>;
  readonly currentView: () => MembershipView | undefined;
}

/**
 * The owners that had the same as this node in all partitions, clocks and contents, when the two last compared them.
 *
 * While nothing has changed on either side since, that is still true: one short request confirms it, however many
 * partitions there are. The two may remember different syncs. In each, both had the same, and clocks only grow: so the
 * state that one of them still has is the other's as well.
 */
export class InSyncPeers {
  private readonly since = new Map<NodeId, SyncPoint>();

  constructor(private readonly deps: InSyncPeersDeps) {}

  /** Call it in the same step in which the clocks for a sync are collected. */
  current(): SyncPoint {
    const { store, scan, currentView } = this.deps;
    return { view: currentView(), sequence: store.lastSequence, mismatches: scan.mismatches };
  }

  record(peer: NodeId, point: SyncPoint): void {
    this.since.set(peer, point);
  }

  /** Forgets the peer, because it may come back with an empty or older data folder. */
  disconnected(peer: NodeId): void {
    this.since.delete(peer);
  }

  /** Whether this node is unchanged since the last sync without differences. The peer may have changed. */
  isUnchanged(peer: NodeId, epoch: Epoch): boolean {
    const then = this.since.get(peer);
    return then?.view?.epoch === epoch && isSameSyncPoint(then, this.current()) && !this.seemsToDiffer(peer);
  }

  /** A late message can show an outdated clock of the peer. Only another comparison corrects that. */
  private seemsToDiffer(peer: NodeId): boolean {
    return [...this.deps.replicas.all()].some(({ sync }) => sync.peers.get(peer)?.divergedSinceMs !== undefined);
  }
}

export function isSameSyncPoint(a: SyncPoint | undefined, b: SyncPoint): boolean {
  return a !== undefined && a.view === b.view && a.sequence === b.sequence && a.mismatches === b.mismatches;
}
