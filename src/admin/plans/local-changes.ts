import type { ClusterState, Member, StagedChange } from '../../core/cluster/cluster-state.ts';
import { isSameChange, plannedOwnership, unknownNodeIn, withChanges } from '../../core/cluster/staged-changes.ts';
import type { Epoch, MemberNumber, Partition } from '../../core/ids.ts';
import { type ErrorDetails, StoreError } from '../../platform/contracts/errors.ts';
import { countdown } from '../../platform/scheduling/countdown.ts';
import { type CoordinatorDeps, requireView } from '../../replication/coordinator/coordinator-deps.ts';
import type { Membership } from '../../replication/membership/membership.ts';
import type { ClusterChanges, PlanView, PlanWarning, TransfersView } from '../api.ts';
import { isLongSilent, type SeenMembers } from '../seen-members.ts';
import { changeWarnings, type PlannedCluster, planView, planWarnings } from './plan-view.ts';
import { type IncomingTransfer, type NodeReports, queryReports, sizesIn, transfersOf } from './transfers.ts';

/** How long a query waits for the metadata leader. Without one it is answered from this node's own state. */
const REFRESH_MS = 1000;
/** The maximum age of the sizes used by metrics. */
const SIZES_MS = 10_000;

/** Membership and ownership changes, as this node offers them to operators. */
export class LocalChanges implements ClusterChanges {
  /** Cached, because planning takes a second with thousands of partitions, and applying needs the plan again. */
  private last: { state: ClusterState; unavailable: MemberNumber[]; planned: PlannedCluster | string } | undefined;
  /** The sizes of replicas that nodes reported at `sizesAtMs`, for metrics. */
  private sizeOf: (partition: Partition) => number | undefined = () => undefined;
  private sizesAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly membership: Membership,
    private readonly members: SeenMembers,
    private readonly incoming: () => readonly IncomingTransfer[],
  ) {}

  async stage(change: StagedChange, timeoutMs: number): Promise<void> {
    const { membership } = this;
    const leftMs = countdown(this.deps.clock, timeoutMs);
    // The meaning of the change depends on the members' states, and this node may be behind.
    await membership.refresh(timeoutMs);
    const field = unknownNodeIn(this.state, change);
    if (field !== undefined) {
      const name = new Map<string, unknown>(Object.entries(change)).get(field);
      const waiting = this.state.waiting.map(({ id }) => id).join(', ') || 'none';
      const detail = `${field}: ${name} is neither a member nor a node that waits to be admitted (waiting: ${waiting})`;
      throw new StoreError('bad-body', detail, { field });
    }
    const leave = this.stagedLeave(change);
    if (leave !== undefined) return membership.proposals.discard(leftMs(), leave);
    const blockers = changeWarnings(this.state, change, this.members).filter(({ prevents }) => prevents);
    if (blockers.length > 0) throw conflict(detailsOf(blockers));
    await membership.proposals.stage(this.normalized(change), leftMs());
  }

  async discard(timeoutMs: number, change?: StagedChange): Promise<void> {
    const { membership } = this;
    if (change === undefined) return membership.proposals.discard(timeoutMs);
    const leftMs = countdown(this.deps.clock, timeoutMs);
    const find = (): StagedChange | undefined => this.state.staged.find((one) => isSameChange(change, one));
    if (find() === undefined) await membership.refresh(timeoutMs);
    await membership.proposals.discard(leftMs(), find() ?? change);
  }

  async plan(): Promise<PlanView> {
    await this.membership.refresh(REFRESH_MS);
    const { state } = this;
    const changed = withChanges(state, state.staged);
    // Nodes that are to join are asked for their space too.
    const reports = await this.reports(typeof changed === 'string' ? state : changed);
    return planView(state, this.planned(state), reports, this.members);
  }

  async apply(planned: Epoch, timeoutMs: number, acceptsQuorumLoss = false): Promise<void> {
    const { membership } = this;
    const leftMs = countdown(this.deps.clock, timeoutMs);
    if (planned > this.state.epoch) await membership.refresh(timeoutMs);
    const { state } = this;
    const { epoch } = state;
    if (planned !== epoch)
      throw conflict(`planned in epoch ${planned}, but the epoch is ${epoch} now: plan again`, { epoch });
    const next = this.planned(state);
    if (state.staged.length === 0 && !movesAnything(state, next))
      throw conflict('no changes are staged, and the replicas are already balanced');
    const warnings = planWarnings(state, next, this.members);
    const blockers = warnings.filter(({ prevents }) => prevents);
    if (typeof next === 'string' || blockers.length > 0) throw conflict(detailsOf(blockers));
    const losses = warnings.filter(({ code }) => code === 'quorum-loss');
    if (losses.length > 0 && !acceptsQuorumLoss)
      throw conflict(`${detailsOf(losses)}: accept the quorum loss to apply the plan anyway`);
    await membership.proposals.apply(planned, next.ownership, leftMs());
  }

  async transfers(): Promise<TransfersView> {
    await this.membership.refresh(REFRESH_MS);
    const { state } = this;
    // Usually nothing moves, and then no member needs to be waited for.
    if (transfersOf(state, new Map(), () => undefined).length === 0) return { transfers: [] };
    const reports = await this.reports(state);
    return { transfers: transfersOf(state, reports, sizesIn(state, reports)) };
  }

  /** The estimated number of bytes still to fetch. Owners report the sizes of their replicas every few seconds. */
  missingBytes(): number {
    const arriving = this.incoming();
    if (arriving.length > 0) this.refreshSizes();
    const missing = arriving.map(({ partition, receivedBytes }) => (this.sizeOf(partition) ?? 0) - receivedBytes);
    return missing.reduce((sum, bytes) => sum + Math.max(0, bytes), 0);
  }

  private refreshSizes(): void {
    const { state } = this;
    const nowMs = this.deps.clock.monotonicMs();
    if (nowMs < this.sizesAtMs + SIZES_MS) return;
    this.sizesAtMs = nowMs;
    // Never rejects.
    void this.reports(state).then((reports) => {
      this.sizeOf = sizesIn(state, reports);
    });
  }

  private get state(): ClusterState {
    return requireView(this.deps).state;
  }

  private reports(state: Pick<ClusterState, 'members'>): Promise<NodeReports> {
    const { deps, incoming } = this;
    const members = state.members.filter(({ id }) => !isLongSilent(deps, id));
    return queryReports({ ...deps, incoming }, members);
  }

  /** Admitting a member whose leave is only staged means discarding that change. */
  private stagedLeave(change: StagedChange): StagedChange | undefined {
    return change.kind === 'join'
      ? this.state.staged.find((one) => one.kind === 'leave' && one.id === change.id)
      : undefined;
  }

  /** Admitting a member that is already leaving means that it stays. */
  private normalized(change: StagedChange): StagedChange {
    const isLeaving = ({ id, state }: Member): boolean =>
      change.kind === 'join' && id === change.id && state === 'leaving';
    return change.kind === 'join' && this.state.members.some(isLeaving) ? { ...change, again: true } : change;
  }

  private planned(state: ClusterState): PlannedCluster | string {
    // An unreachable member that an earlier plan admitted must not block this one.
    const isMissing = ({ id, grant: incarnation }: Member): boolean =>
      incarnation === 0 && this.members.statusOf(id) === 'down';
    const unavailable = state.members
      .filter((member) => this.members.isUnavailable(member) || isMissing(member))
      .map(({ number }) => number);
    // An incarnation creates a new state as well, but does not affect the plan.
    const isSame =
      this.last?.state.epoch === state.epoch &&
      this.last.state.waiting === state.waiting &&
      String(this.last.unavailable) === String(unavailable);
    if (this.last === undefined || !isSame)
      this.last = { state, unavailable, planned: plan(state, new Set(unavailable)) };
    return this.last.planned;
  }
}

const detailsOf = (warnings: readonly PlanWarning[]): string => warnings.map(({ detail }) => detail).join('; ');

/** Plans the staged changes. Without any it rebalances, unless an earlier plan is still being applied. */
function plan(state: ClusterState, unavailable: ReadonlySet<MemberNumber>): PlannedCluster | string {
  const changed = withChanges(state, state.staged);
  if (state.staged.length === 0 && (typeof changed === 'string' || state.target !== undefined))
    return { changed: state, ownership: state.ownership.map(({ owners }) => owners) };
  return typeof changed === 'string' ? changed : { changed, ownership: plannedOwnership(state, changed, unavailable) };
}

function movesAnything({ ownership }: ClusterState, planned: PlannedCluster | string): boolean {
  if (typeof planned === 'string') return false;
  return ownership.some(({ owners }, partition) =>
    planned.ownership[partition]?.some((owner) => !owners.includes(owner)),
  );
}

function conflict(detail: string, details: ErrorDetails = {}): StoreError {
  return new StoreError('conflict', detail, { retryable: false, ...details });
}
