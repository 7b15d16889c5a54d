import type { AccessToken } from '../core/cluster/access.ts';
import { machineAddresses } from '../core/cluster/announcement.ts';
import {
  type BucketProperties,
  type Consistency,
  consistencyOf,
  type PropertyChanges,
} from '../core/cluster/bucket-properties.ts';
import type { ClusterSettings, PartitionOwners } from '../core/cluster/cluster-state.ts';
import { locationOf } from '../core/cluster/member-location.ts';
import type { Finding } from '../core/health/diagnosis.ts';
import {
  type Epoch,
  type MemberNumber,
  type NodeId,
  nodeId,
  objectKey,
  type Partition,
  partition,
} from '../core/ids.ts';
import type { ChangeSource } from '../features/backups/changes/change-source.ts';
import type { Buckets } from '../features/buckets/buckets.ts';
import { StoreError } from '../platform/contracts/errors.ts';
import type { PeerSecurity, ProcessPort } from '../platform/contracts/ports.ts';
import { countdown } from '../platform/scheduling/countdown.ts';
import type { KeyApi } from '../replication/coordinator/api.ts';
import { type CoordinatorDeps, requireView } from '../replication/coordinator/coordinator-deps.ts';
import { requireClientView, whyNoCoordinator } from '../replication/coordinator/outdated-view.ts';
import type { SlowBulkRequests, SlowRequest } from '../replication/coordinator/slow-log.ts';
import type { Membership } from '../replication/membership/membership.ts';
import type { MembershipView } from '../replication/membership/membership-view.ts';
import { mayBeDeleted } from '../replication/replica/deleted-buckets.ts';
import type {
  AccessView,
  BucketsView,
  CatchUpView,
  ClientNode,
  ClusterView,
  DrainView,
  EffectiveProperties,
  HintsView,
  KeyPlacement,
  NodeApi,
  RingView,
} from './api.ts';
import { type HealthView, healthOf } from './health/health.ts';
import { findingsOf, type HealthContext, problemTexts } from './health/problems.ts';
import { Readiness } from './health/readiness.ts';
import { sharedMachines } from './health/shared-machines.ts';
import { type NodesView, queryStates, REPORT_STATE, type StateSources, stateHandler } from './node-states.ts';
import { LocalChanges } from './plans/local-changes.ts';
import { asStaged } from './plans/plan-view.ts';
import { type IncomingTransfer, REPORT_TRANSFERS, reportHandler } from './plans/transfers.ts';
import { latencyHandler, QuorumPredictions, REPORT_LATENCIES } from './quorum-predictions.ts';
import type { QuorumAim, QuorumsView } from './quorums-view.ts';
import { RequestHistory } from './request-history.ts';
import { SeenMembers } from './seen-members.ts';
import { type SyncView, syncView } from './sync-view.ts';
import { LoadSummary } from './top/load-summary.ts';
import { loadHandler, queryTop, REPORT_LOAD, type TopQuery, type TopView } from './top/top-view.ts';

/** The API of this node. Queries about the cluster are served from the node's own view. */
export class LocalApi implements NodeApi {
  readonly changes: LocalChanges;
  readonly requests: RequestHistory;
  readonly load: LoadSummary;
  readonly slowBulk: SlowBulkRequests;
  private readonly sources: StateSources;
  private readonly predictions: QuorumPredictions;
  private readonly members: SeenMembers;
  private readonly context: HealthContext;
  private readonly readiness: Readiness;

  constructor(
    readonly keys: KeyApi,
    private readonly deps: CoordinatorDeps,
    private readonly membership: Membership,
    private readonly management: Buckets,
    private readonly incoming: () => readonly IncomingTransfer[],
    readonly feeds: NodeApi['feeds'],
    readonly watch: NodeApi['watch'],
    follower: Pick<ChangeSource, 'lagMs'>,
    private readonly security?: PeerSecurity,
    program?: ProcessPort,
  ) {
    this.requests = new RequestHistory(deps.clock);
    this.load = new LoadSummary(deps.clock, deps.random);
    this.slowBulk = deps.slowLog.bulk;
    const requestsPerS = (): number => this.requests.perSecond();
    this.sources = { node: deps, membership, requestsPerS, startedMs: deps.clock.monotonicMs(), program };
    this.predictions = new QuorumPredictions(deps);
    this.members = new SeenMembers(deps, membership);
    this.context = { node: deps, membership, members: this.members, requests: this.requests, follower };
    this.readiness = new Readiness(this.context);
    this.changes = new LocalChanges(deps, membership, this.members, incoming);
  }

  /** Registers the messages with which other members collect this node's part of their views. */
  serve(): void {
    const { deps, incoming } = this;
    deps.calls.serve(REPORT_TRANSFERS, reportHandler({ store: deps.store, incoming }));
    deps.calls.serve(REPORT_STATE, stateHandler(this.sources));
    deps.calls.serve(REPORT_LOAD, loadHandler(this.load));
    deps.calls.serve(REPORT_LATENCIES, latencyHandler(deps));
  }

  sync(): SyncView {
    return syncView(this.deps);
  }

  catchUp(): CatchUpView {
    return this.readiness.catchUp();
  }

  exceptOwner(owner: string): Promise<CatchUpView> {
    return this.readiness.exceptOwner(owner);
  }

  clusterId(): string {
    return requireView(this.deps).state.clusterId;
  }

  cluster(): ClusterView {
    const view = requireView(this.deps);
    const { state } = view;
    const { cluster, epoch, n, settings, staged } = state;
    const access = this.access();
    const shared = sharedMachines(view);
    const isLocal = [...state.buckets.values()].some(({ r, w, writeR }) => [r, w, writeR].includes('local_quorum'));
    const findings = findingsOf(this.context);
    const troubleOf = (id: NodeId) => {
      const trouble = findings.about(id);
      return trouble && { trouble };
    };
    const waiting = state.waiting.map((node) => ({ ...node, number: null, state: 'waiting' as const }));
    return {
      cluster,
      epoch,
      leader: this.membership.leader ?? null,
      n,
      partitions: state.ownership.length,
      settings,
      ...(isLocal && { localQuorums: isLocal }),
      members: [...state.members, ...waiting].map(({ id, number, weight, host, http, rpc, state, ...location }) => ({
        id,
        number,
        ...locationOf({ id, host, ...location }),
        weight,
        host,
        http,
        rpc,
        ...('announced' in location && { announced: location.announced }),
        state,
        // A node that waits for admission sends no heartbeats.
        seenAs: state === 'waiting' && this.members.statusOf(id) !== 'down' ? 'up' : this.members.statusOf(id),
        ...troubleOf(id),
      })),
      staged: staged.map(asStaged),
      ...(shared && { sharedMachines: shared }),
      ...(access && { access }),
      problems: problemTexts(this.context),
    };
  }

  clientNodes(): readonly ClientNode[] {
    const members = requireView(this.deps).state.members.filter(({ state }) => state !== 'down');
    // A member with weight 0 only votes, and may be far away.
    const owning = members.filter(({ weight }) => weight > 0);
    // The peers that a cut-off node still reaches are usually cut off with it.
    const { isCutOff } = this.membership;
    return (owning.length === 0 ? members : owning).map((member) => {
      const { id, number, rpc, grant: incarnation } = member;
      const isStopping = id === this.deps.self && this.isDraining;
      const isReady =
        this.members.mayCoordinate(id) && !isStopping && !isCutOff && !this.deps.detector.conditionOf(id).isCutOff;
      return { id, number, ...machineAddresses(member), rpc, incarnation, isReady };
    });
  }

  health(): HealthView {
    return healthOf(this.context);
  }

  findings(): readonly Finding[] {
    return findingsOf(this.context).all;
  }

  nodes(): Promise<NodesView> {
    return queryStates(this.sources, requireView(this.deps).state.members);
  }

  top(query: TopQuery): Promise<TopView> {
    const members = requireView(this.deps).state.members.filter(({ state }) => state !== 'down');
    return queryTop(this.deps, this.load, members, query);
  }

  slowest(): readonly SlowRequest[] {
    return this.deps.slowLog.slowestRequests();
  }

  ring(): RingView {
    const view = requireView(this.deps);
    const { ownership, target } = view.state;
    const partitions = ownership.map((owners, index) => ({
      partition: partition(index),
      owners: ownersOf(view, partition(index)),
      next: nextOwners(owners, target?.ownership[index])?.map((number) => view.withNumber(number).id) ?? null,
    }));
    return { epoch: view.epoch, partitions };
  }

  partitionCount(): number {
    return requireView(this.deps).state.ownership.length;
  }

  ringOf(bucket: string, key: string): KeyPlacement {
    const view = requireView(this.deps);
    const partitionId = this.deps.partitionOf(objectKey(bucket, key));
    const owners = ownersOf(view, partitionId);
    const fallbacks = view.preferenceOf(partitionId).fallbacks.map((number) => view.withNumber(number).id);
    return { epoch: view.epoch, partition: partitionId, owners, preferenceList: [...owners, ...fallbacks] };
  }

  hints(): HintsView {
    const view = requireView(this.deps);
    const { hints, clock } = this.deps;
    const { bytes, bytesMax, rejected, damaged } = hints;
    const targets = hints.totals().map(({ target, oldestMs, ...totals }) => ({
      target: view.state.members.find(({ number }) => number === target)?.id ?? nodeId(String(target)),
      ...totals,
      oldestMs: Math.max(0, clock.wallMs() - oldestMs),
    }));
    return { bytes, bytesMax, refused: rejected, damaged: damaged.count, targets };
  }

  quorums(aim: QuorumAim): Promise<QuorumsView> {
    return this.predictions.view(aim);
  }

  buckets(): BucketsView['buckets'] {
    return this.management.configured();
  }

  deletingBuckets(): readonly string[] {
    return this.management.deleting();
  }

  convertingBuckets(): readonly string[] {
    return this.management.unconverted();
  }

  bucket(bucket: string): EffectiveProperties {
    return this.management.effectiveProperties(bucket);
  }

  lastWriteWins(bucket: string): boolean {
    return this.management.lastWriteWins(bucket);
  }

  ownProperties(bucket: string): BucketProperties {
    return this.management.ownProperties(bucket);
  }

  nowMs(): number {
    return Math.floor(this.deps.peerClocks.nowMs());
  }

  mayBeDeleted(bucket: string, since: Epoch): boolean {
    return mayBeDeleted(requireView(this.deps), { epoch: since, key: objectKey(bucket, '') });
  }

  consistency(bucket: string): Consistency {
    return consistencyOf(requireClientView(this.deps).state, bucket);
  }

  deleteBucket(bucket: string, timeoutMs: number): Promise<readonly NodeId[]> {
    return this.management.delete(bucket, timeoutMs);
  }

  putBucket(bucket: string, properties: BucketProperties, timeoutMs: number): Promise<readonly NodeId[]> {
    return this.management.put(bucket, properties, timeoutMs);
  }

  changeBucket(bucket: string, changes: PropertyChanges, timeoutMs: number): Promise<readonly NodeId[]> {
    return this.management.change(bucket, changes, timeoutMs);
  }

  putSettings(settings: Partial<ClusterSettings>, timeoutMs: number): Promise<readonly NodeId[]> {
    return this.membership.proposals.putSettings(settings, timeoutMs);
  }

  tokens(): readonly AccessToken[] {
    return requireView(this.deps).state.access.tokens;
  }

  addToken(token: AccessToken, timeoutMs: number): Promise<void> {
    return this.membership.proposals.changeAccess({ kind: 'add', token }, timeoutMs);
  }

  removeToken(name: string, timeoutMs: number): Promise<void> {
    return this.membership.proposals.changeAccess({ kind: 'remove', name }, timeoutMs);
  }

  async secureCluster(timeoutMs: number): Promise<void> {
    const leftMs = countdown(this.deps.clock, timeoutMs);
    // A member may have been admitted just now.
    await this.membership.refresh(timeoutMs);
    const access = this.access();
    if (access === undefined) {
      const detail = `${this.deps.self} has no secret: set \`secret\` in its configuration, and restart every member`;
      throw new StoreError('conflict', detail, { retryable: false });
    }
    if (access.waitsFor.length > 0) {
      const advice = 'start them with the secret; replace one that is lost for good with `quorate replace`';
      const detail = `these members would be locked out: ${access.waitsFor.join('; ')}. First ${advice}`;
      throw new StoreError('conflict', detail, { retryable: false });
    }
    if (!access.closed) await this.membership.proposals.changeAccess({ kind: 'close' }, leftMs());
  }

  /**
   * Whether the cluster is secured, or which members prevent that. The secret is rolled out with a rolling restart.
   * Every member must be connected to this node with the secret in use: this shows that all have it, and can still
   * communicate when nothing else is allowed.
   */
  private access(): AccessView | undefined {
    const { security, members } = this;
    const { state } = requireView(this.deps);
    if (security === undefined) return undefined;
    if (state.access.isClosed) return { closed: true, waitsFor: [] };
    const others = state.members.filter(
      ({ id, state }) => id !== this.deps.self && state !== 'down' && !security.isEncrypted(id),
    );
    const why = (id: NodeId): string => (members.statusOf(id) === 'down' ? 'is down' : 'does not use the secret');
    return { closed: false, waitsFor: others.map(({ id }) => `${id}, which ${why(id)}`) };
  }

  notReady(): string | undefined {
    return this.readiness.notReady();
  }

  notServing(): string | undefined {
    return this.readiness.notServing();
  }

  whyNoCoordinator(): string | undefined {
    return whyNoCoordinator(this.deps);
  }

  get isDraining(): boolean {
    return this.membership.isDraining;
  }

  draining(): DrainView {
    return this.readiness.draining(this.hints());
  }

  drain(isDraining: boolean): DrainView {
    requireView(this.deps);
    this.membership.drain(isDraining);
    return this.draining();
  }

  get seesQuorums(): boolean {
    return this.readiness.seesQuorums;
  }
}

/** Undefined if the partition keeps its owners. */
function nextOwners(
  { owners, change }: PartitionOwners,
  wanted: readonly MemberNumber[] = owners,
): readonly MemberNumber[] | undefined {
  if (change?.stage === 'joint') return change.others;
  return String(wanted) === String(owners) ? undefined : wanted;
}

function ownersOf(view: MembershipView, partitionId: Partition): readonly NodeId[] {
  return view.servingOwnersOf(partitionId).map(({ id }) => id);
}
