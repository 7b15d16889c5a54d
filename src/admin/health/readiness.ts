/** Whether clients can be served through this node, what it has to catch up with, and the cost of stopping it. */

import type { ClusterState, Member } from '../../core/cluster/cluster-state.ts';
import { byEntry } from '../../core/cluster/processes.ts';
import { partition } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { CATCHING_UP, NO_INCARNATION } from '../../replication/membership/serving-state.ts';
import type { CatchUpView, DrainView, HintsView } from '../api.ts';
import { hasQuorum } from '../seen-members.ts';
import { type HealthContext, problemTexts, repairWaitsFor } from './problems.ts';
import { type BrokenLink, costsOfStop } from './stop-costs.ts';

const DRAINING = 'the node is draining';
const CUT_OFF = 'this node is cut off from a majority of the nodes';
/** The 30 s for which the DNS of Kubernetes caches an address, and the time until the next attempt to connect. */
const REACHED_WITHIN_MS = 40_000;

export class Readiness {
  private hasBeenReady = false;
  private readonly startedMs: number;

  constructor(private readonly context: HealthContext) {
    this.startedMs = context.node.clock.monotonicMs();
  }

  notReady(): string | undefined {
    if (this.context.membership.isDraining) return DRAINING;
    if (this.hasBeenReady) return undefined;
    const missing = this.missing();
    this.hasBeenReady = missing === undefined;
    if (missing === undefined) return undefined;
    return [missing, problemTexts(this.context).join('; ')].filter((text) => text !== '').join(': ');
  }

  /**
   * Why clients should use another node now. It depends on no earlier state, so a restart does not change it. Nor does it
   * ask for the quorums of all partitions: with two nodes down, every other one would fail.
   */
  notServing(): string | undefined {
    const { node, membership } = this.context;
    if (membership.isDraining) return DRAINING;
    const view = node.currentView();
    if (view === undefined) return membership.whyNoView;
    return this.missingHere(view) ?? (membership.isCutOff ? CUT_OFF : undefined);
  }

  private missingHere(view: MembershipView): string | undefined {
    const { node, membership } = this.context;
    if (!membership.servingState.mayRead) return NO_INCARNATION;
    const { catchUp } = membership;
    const lacksData = !catchUp.isDone && view.partitionsOf(node.self).some((partition) => catchUp.isPending(partition));
    return lacksData ? `this node ${CATCHING_UP}` : undefined;
  }

  /**
   * A node becomes ready once it has the cluster state, its incarnation, all data that it had lost, and the default
   * quorums of every partition. A write may be forwarded to any owner, which rejects it unless it sees a quorum itself.
   *
   * Others could serve the data that this node still has to fetch. But a rolling replacement of nodes relies on
   * readiness, and the next node may have the last other replica.
   */
  private missing(): string | undefined {
    const { node, membership, members } = this.context;
    const view = node.currentView();
    if (view === undefined) return membership.whyNoView;
    const missingHere = this.missingHere(view);
    if (missingHere !== undefined) return missingHere;
    const index = this.partitionWithoutQuorum(view);
    if (index !== undefined) return `the default quorum of partition ${index} has not been reachable yet`;
    // With `local_quorum`, a coordinator in another zone reports on that zone's quorums, which this node does not need.
    const isLocal = [view.state.settings.r, view.state.settings.w].includes('local_quorum');
    for (const index of view.state.ownership.keys()) {
      const coordinators = view.servingOwnersOf(partition(index)).filter(({ id }) => members.mayCoordinate(id));
      if (coordinators.length === 0) return `no owner of partition ${index} may coordinate writes yet`;
      const blind = coordinators.find(
        ({ id, zone }) => node.detector.conditionOf(id).lacksQuorums && (!isLocal || zone === members.zone),
      );
      if (blind !== undefined) return `${blind.id} coordinates writes, and has not seen the default quorums yet`;
    }
    const awaited = this.awaitedPeer();
    return awaited && `${awaited.id} runs, but has not reached this node yet`;
  }

  /**
   * A member that has accepted this node's connection, but has sent no heartbeat: it may still dial a former address. A
   * rollout must not stop the next node yet, which may get no drain, or that of an earlier release. The wait is
   * limited, because one broken link must not keep a node from serving.
   */
  private awaitedPeer(): Member | undefined {
    const { node, members } = this.context;
    if (node.clock.monotonicMs() - this.startedMs >= REACHED_WITHIN_MS) return undefined;
    return members
      .all()
      .find(({ member, seen, wasHeard }) => member.state !== 'down' && seen === 'suspect' && !wasHeard)?.member;
  }

  /** Whether every partition has its default quorums now, as seen by this node. */
  get seesQuorums(): boolean {
    const view = this.context.node.currentView();
    return view !== undefined && this.partitionWithoutQuorum(view) === undefined;
  }

  private partitionWithoutQuorum(view: MembershipView): number | undefined {
    const { members } = this.context;
    const { settings, ownership } = view.state;
    const { zone } = members;
    const isUnavailable = ({ id }: Member): boolean => !members.mayRead(id);
    // Owners that have lost data accept writes, but do not answer reads yet.
    const lacksData = ({ id }: Member): boolean => this.context.node.detector.conditionOf(id).isCatchingUp === true;
    const isWithout = (_: unknown, index: number): boolean => {
      const owners = view.servingOwnersOf(partition(index));
      return (
        !hasQuorum(settings.w, owners, { zone, isUnavailable }) ||
        !hasQuorum(settings.r, owners, { zone, isUnavailable: (owner) => isUnavailable(owner) || lacksData(owner) })
      );
    };
    const index = ownership.findIndex(isWithout);
    return index < 0 ? undefined : index;
  }

  catchUp(): CatchUpView {
    const { node, membership } = this.context;
    const view = requireView(node);
    const { catchUp } = membership;
    const { self } = node;
    const partitions = view
      .partitionsOf(self)
      .filter((partition) => catchUp.isPending(partition))
      .map((partition) => ({
        partition,
        waitsFor: membership.waitsFor(view, partition).map(({ id }) => id),
      }));
    const numbers = new Set([...catchUp.excepted, ...node.replicas.damaged.excepted]);
    // Some may have been removed from the cluster.
    const excepted = view.state.members.filter(({ number }) => numbers.has(number)).map(({ id }) => id);
    const all = this.context.members.all();
    const repairs = all
      .filter(({ member }) => partitions.some(({ waitsFor }) => waitsFor.includes(member.id)))
      .map((owner) => ({ node: owner.member.id, waitsFor: repairWaitsFor(owner, all) }))
      .filter(({ waitsFor }) => waitsFor.length > 0);
    return { node: self, partitions, ...(repairs.length > 0 && { repairs }), excepted };
  }

  /** Stops waiting for an owner that will never come back. Errors: bad-body, conflict. */
  async exceptOwner(owner: string): Promise<CatchUpView> {
    const { node, membership, members } = this.context;
    const { catchUp } = membership;
    const { damaged } = node.replicas;
    const member = requireView(node).state.members.find(({ id }) => id === owner);
    if (member === undefined || member.id === node.self)
      throw new StoreError('bad-body', `except: expected another member's id, got ${owner}`, { field: 'except' });
    if (catchUp.isDone && damaged.count === 0) {
      const detail = 'this node is not catching up, and no record of it is damaged';
      throw new StoreError('conflict', detail, { retryable: false });
    }
    if (members.statusOf(member.id) !== 'down')
      throw new StoreError('conflict', `${owner} is connected, so this node resyncs with it`, { retryable: false });
    membership.logger.warn(
      { owner },
      'an operator stopped the wait for an owner: reads may miss writes that only this owner holds',
    );
    if (damaged.count > 0) damaged.excepted.add(member.number);
    if (!catchUp.isDone) await node.store.durable(catchUp.except(member.number), 'flush');
    return this.catchUp();
  }

  draining({ targets }: HintsView): DrainView {
    const { node, membership, members } = this.context;
    const { self } = node;
    const { state } = requireView(node);
    const isLeader = membership.leader === self && state.metadata.voters.length > 1;
    const stop = { self, stopping: this.drainingProcesses(state), state };
    const { waitsFor, withoutQuorum } = costsOfStop(stop, members, this.brokenLinks(state));
    const hints = targets.map(({ target, count }) => {
      const why = members.statusOf(target) === 'down' ? ', which is down' : '';
      return `${target}${why}, to accept ${count} ${count === 1 ? 'hint' : 'hints'}`;
    });
    return {
      node: self,
      draining: membership.isDraining,
      waitsFor: [...(isLeader ? ['another node to lead the metadata group'] : []), ...waitsFor, ...hints],
      ...(withoutQuorum === 0 ? {} : { withoutQuorum }),
    };
  }

  /** The links between other serving members that lose all messages, by the reports in their heartbeats. */
  private brokenLinks(state: ClusterState): readonly BrokenLink[] {
    const { node, membership, members } = this.context;
    const serving = state.members.filter(({ id }) => id !== node.self && members.mayCoordinate(id));
    const unheard = new Map(membership.vitals.reports().map(({ id, report }) => [id, report.unheard]));
    return serving.flatMap((to) =>
      serving.filter(({ id }) => unheard.get(to.id)?.includes(id)).map((from) => ({ from, to })),
    );
  }

  /** This node, and the other processes of its entry that are draining too. They stop together. */
  private drainingProcesses(state: ClusterState): readonly Member[] {
    const { node, members } = this.context;
    const entry = byEntry(state.members).find((processes) => processes.some(({ id }) => id === node.self)) ?? [];
    return entry.filter((member) => {
      const { isUp, hasIncarnation, condition } = members.see(member);
      return member.id === node.self || (isUp && hasIncarnation && !condition.isCatchingUp && !condition.mayCoordinate);
    });
  }
}
