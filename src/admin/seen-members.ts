import type { ClusterState, Member } from '../core/cluster/cluster-state.ts';
import type { MemberNumber, NodeId } from '../core/ids.ts';
import type { QuorumLevel } from '../core/quorum/quorum-spec.ts';
import {
  type ClusterDeps,
  localZone,
  requireView,
  type StorageDeps,
} from '../replication/coordinator/coordinator-deps.ts';
import { requirementsOf } from '../replication/coordinator/routing/request-plan.ts';
import type { Condition, PeerState } from '../replication/membership/failure-detection/failure-detector.ts';
import type { Membership } from '../replication/membership/membership.ts';

export type SeenAs = 'up' | 'suspect' | 'down';

/** A member as seen by this node. For the node itself, what it reports to the others. */
export interface SeenMember {
  readonly member: Member;
  readonly seen: PeerState;
  readonly isUp: boolean;
  /** Whether any heartbeat has arrived over the current connection. */
  readonly wasHeard: boolean;
  readonly condition: Condition;
  /** Whether it has an incarnation, without which it cannot coordinate writes. */
  readonly hasIncarnation: boolean;
  /** The first release that this node is compatible with, if the member runs an older one. */
  readonly neededRelease?: string | undefined;
  /** Whether it runs without its last data folder, and has not rejoined the cluster. */
  readonly hasLostFolder: boolean;
  /** Its clock minus that of most nodes. */
  readonly clockSkewMs: number;
}

export interface Reachability {
  /** Whether the member is unreachable, or lacks data that others have. */
  readonly isUnavailable: (member: Member) => boolean;
  readonly zone: string;
}

/** All members as seen by this node: the basis of reported problems, quorums and plans. */
export class SeenMembers implements Reachability {
  constructor(
    private readonly deps: ClusterDeps & StorageDeps,
    private readonly membership: Membership,
  ) {}

  all(): readonly SeenMember[] {
    return (this.deps.currentView()?.state.members ?? []).map((member) => this.see(member));
  }

  see(member: Member): SeenMember {
    const { self, detector, clock, store, servingState, peerClocks } = this.deps;
    if (member.id === self) {
      // A draining node still coordinates requests that it receives.
      const condition = { ...this.membership.condition, mayCoordinate: servingState.mayCoordinate };
      const seen = store.stalled ? 'stalled' : 'up';
      const hasIncarnation = servingState.actor !== undefined;
      const clockSkewMs = peerClocks.provenSkewMs;
      return { member, seen, isUp: true, wasHeard: true, condition, hasIncarnation, hasLostFolder: false, clockSkewMs };
    }
    const seen = detector.seenAs(member.id, clock.monotonicMs());
    const condition = detector.conditionOf(member.id);
    const isUp = seen === 'up' || seen === 'stalled';
    const neededRelease = this.membership.releaseNeededBy(member.id);
    const hasLostFolder = !isUp && this.membership.hasLostFolder(member.id);
    const clockSkewMs = peerClocks.skewOf(member.id);
    const hasIncarnation = !condition.awaitsIncarnation;
    const wasHeard = detector.heardMs(member.id) !== undefined;
    return { member, seen, isUp, wasHeard, condition, hasIncarnation, neededRelease, hasLostFolder, clockSkewMs };
  }

  /** `seenAs` in `/v1/cluster`. Stricter than {@link SeenMember.seen}: a stalled or flapping node is suspect. */
  statusOf(id: NodeId): SeenAs {
    const { self, detector, clock } = this.deps;
    const nowMs = clock.monotonicMs();
    if (id === self || detector.isSteady(id, nowMs)) return 'up';
    return detector.seenAs(id, nowMs) === 'down' ? 'down' : 'suspect';
  }

  mayRead(id: NodeId): boolean {
    const { self, detector, clock, servingState } = this.deps;
    if (id === self) return servingState.mayRead;
    return detector.isUp(id, clock.monotonicMs()) && detector.conditionOf(id).awaitsIncarnation !== true;
  }

  mayCoordinate(id: NodeId): boolean {
    const { self, detector, clock, servingState } = this.deps;
    return id === self ? servingState.mayCoordinate : detector.mayCoordinate(id, clock.monotonicMs());
  }

  /** Whether the member is unreachable, or lacks data that others have. False if it has not started yet. */
  readonly isUnavailable = ({ id, grant: incarnation }: Member): boolean =>
    !this.mayCoordinate(id) && (incarnation !== 0 || id === this.deps.self);

  get zone(): string {
    return localZone(this.deps, requireView(this.deps));
  }
}

const LONG_SILENCE_MS = 3000;

/** Whether a connected member has been silent for so long that an operator's query should not wait for it. */
export function isLongSilent({ detector, clock }: Pick<ClusterDeps, 'detector' | 'clock'>, id: NodeId): boolean {
  const heardMs = detector.heardMs(id);
  return heardMs !== undefined && clock.monotonicMs() - heardMs >= LONG_SILENCE_MS;
}

export function hasQuorum(
  total: QuorumLevel,
  owners: readonly Member[],
  { isUnavailable, zone }: Reachability,
): boolean {
  return requirementsOf({ total, owners: 0 }, owners, zone).every(
    (requirement) => requirement.of.filter((owner) => !isUnavailable(owner)).length >= requirement.total,
  );
}

export function defaultLevels({ settings, buckets }: ClusterState): ReadonlySet<QuorumLevel> {
  return new Set([settings, ...buckets.values()].flatMap(({ r = settings.r, w = settings.w }) => [r, w]));
}

export const byNumber = (member: Member): readonly [MemberNumber, Member] => [member.number, member];

export const named = (owners: readonly MemberNumber[], members: ReadonlyMap<MemberNumber, Member>): readonly Member[] =>
  owners.flatMap((owner) => members.get(owner) ?? []);
