import { defaultLevel } from '../../../core/cluster/bucket-properties.ts';
import type { Member } from '../../../core/cluster/cluster-state.ts';
import type { MemberNumber, NodeId, Partition } from '../../../core/ids.ts';
import { formatList } from '../../../core/lists.ts';
import { memoized } from '../../../core/memoized.ts';
import {
  isByZone,
  type Quorum,
  type QuorumLevel,
  type QuorumRequirement,
  quorumProblem,
  requirementsOn,
} from '../../../core/quorum/quorum-spec.ts';
import type { ReplyTally } from '../../../core/quorum/reply-tally.ts';
import { uncoveredFirst } from '../../../core/ring/preference-list.ts';
import { type ErrorDetails, StoreError } from '../../../platform/contracts/errors.ts';
import type { Clock, Store } from '../../../platform/contracts/ports.ts';
import type { FailureDetector, PeerState } from '../../membership/failure-detection/failure-detector.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { ServingState } from '../../membership/serving-state.ts';
import type { ForwardedWrite } from '../../replica/writes/client-write.ts';
import type { FailureReason } from '../node-failures.ts';
import type { NodeDistances } from './node-distances.ts';

/** Counts the replies of members, and keeps what clients are told of those that have failed. */
export type MemberTally = ReplyTally<Member, FailureReason>;

type PlannedWrite = Pick<ForwardedWrite, 'change'>;

/** A node in its role for one request: an owner, or a fallback for one. */
export interface Contact {
  readonly node: Member;
  /** The node itself, or the owner that it replaces. */
  readonly owner: Member;
  /** The owner's state; `full`: it has no space for the write. Unless it is `up`, it gets a fallback from the start. */
  readonly status: PeerState | 'full';
}

export const isOwner = ({ node, owner }: Contact): boolean => node === owner;

const ownerOf = ({ owner }: Contact): Member => owner;

const isUnreachable = ({ status }: Contact): boolean => status === 'suspect' || status === 'down';

/**
 * The quorum of the request, else of its bucket or the cluster (rule exact-quorums). Errors: bad-parameter if it
 * exceeds N.
 */
export function requireQuorum(
  { state }: MembershipView,
  kind: 'r' | 'w',
  bucket: string,
  total: QuorumLevel | undefined,
  owners: QuorumLevel = 0,
): Quorum {
  const quorum = { total: total ?? defaultLevel(state, bucket, kind), owners };
  const problem = quorumProblem(quorum, state.n);
  if (problem === undefined) return quorum;
  const field = problem.part === 'total' ? kind : `p${kind}`;
  throw new StoreError('bad-parameter', `${field}: ${problem.reason}`, { field });
}

/**
 * Checks the quorum of a forwarded request. Errors: conflict if one of the two nodes has an outdated `n`. Otherwise
 * fewer replicas than requested would pass for all of them.
 */
export function requireKnownQuorum({ state }: MembershipView, quorum: Quorum): void {
  if (quorumProblem(quorum, state.n) === undefined) return;
  throw new StoreError('conflict', `this node knows of ${state.n} replicas, but the request asks for more`);
}

/** `zone` is that of the node that received the client's request. */
export function requirementsOf(
  quorum: Quorum,
  owners: readonly Member[],
  zone: string,
): readonly QuorumRequirement<Member>[] {
  return requirementsOn(quorum, owners, zoneOf, zone);
}

const zoneOf = ({ zone }: Member): string => zone;

interface ResolvedQuorum extends Quorum {
  readonly zone: string;
  readonly requirements: readonly QuorumRequirement<Member>[];
}

/** Most plans serve three quorums: those of reads, of writes, and of the read before a write. */
const RESOLVED_MAX = 4;

export interface PlanDeps {
  readonly self: NodeId;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly store: Pick<Store, 'stalled'>;
  readonly servingState: Pick<ServingState, 'actor' | 'actorOf' | 'isReadable'>;
  readonly detector: FailureDetector;
  readonly distances: Pick<NodeDistances, 'of'>;
}

/**
 * The preference list of one request, as this node sees it. A read takes nodes in order, a write goes to all at once:
 *
 * 1. steady owners. This node comes first, then its zone, then near nodes;
 * 2. owners that are flapping, slow or stalled, the slowest last;
 * 3. fallbacks, one for each owner that is unreachable, stalled or full (Dynamo 4.6, only with a sloppy quorum), and
 *    none that would put the replicas on fewer machines (rule fallback-machine-spread);
 * 4. owners that are suspected, have no incarnation yet, or are resyncing: they may reject or delay the request.
 *
 * While the partition changes its owners, writes go to those of both sides, and one that serves reads coordinates them.
 */
export class RequestPlan {
  /** In order of preference. */
  readonly owners: readonly Member[];
  /** The owners that serve reads. */
  private readonly readers: readonly Member[];
  private resolved: readonly ResolvedQuorum[] = [];
  readonly contacts: readonly Contact[];
  /** This node's own role, if it has one. */
  readonly local: Contact | undefined;
  /**
   * The order for a read of several owners. While the partition changes its owners, steady members of both sides come
   * first: what they have needs no write-back to the other side.
   */
  readonly quorumContacts: readonly Contact[];
  /** Candidates to coordinate a write, best first. A fallback is one only if its owner is unreachable. */
  readonly coordinators: readonly Contact[];
  /** Owners that are down or full. */
  readonly skipped: readonly Contact[];

  constructor(
    private readonly deps: PlanDeps,
    private readonly view: MembershipView,
    partition: Partition,
    private readonly isSloppy: boolean,
    write: PlannedWrite | undefined,
    nowMs: number,
  ) {
    const readers = view.servingOwnersOf(partition);
    this.readers = readers;
    this.owners = write === undefined ? readers : view.allOwnersOf(partition);
    const all = this.owners.map(
      (owner): Contact => ({ node: owner, owner, status: this.statusOf(owner, write, nowMs) }),
    );
    const reachable = all.filter(({ status }) => status !== 'down' && status !== 'full');
    const eligible = reachable.filter(
      ({ owner, status }) => status !== 'suspect' && mayServe(deps, owner, partition, write, nowMs),
    );
    const steady = eligible.filter(({ owner }) => this.isSteady(owner, write, nowMs));
    const { zone, number = 0 } = view.member(deps.self) ?? {};
    const prefersLocal = isLocalFirst(deps, write);
    const inOrder = (contacts: readonly Contact[]): readonly Contact[] => {
      const local = prefersLocal ? contacts.filter(({ node }) => node.id === deps.self) : [];
      return [...local, ...without(contacts, local)];
    };
    const distanceOf = ({ node }: Contact): number => (node.zone === zone ? -1 : deps.distances.of(node.id));
    // Of equally near peers, reads go to the next by member number, whatever the partition. So all requests of one
    // event-loop tick ask the same peer, and share frames and flushes. `coordinators` keeps the partition's order, so
    // that all nodes forward the writes of a key to the same owner.
    const offsetOf = ({ node }: Contact): number => node.number + (node.number < number ? view.state.lastNumber : 0);
    const byNumber = steady.toSorted((a, b) => offsetOf(a) - offsetOf(b));
    const nearestFirst = (contacts: readonly Contact[]): readonly Contact[] =>
      prefersLocal ? inOrder(contacts.toSorted((a, b) => distanceOf(a) - distanceOf(b))) : steady;
    const slownessOf = ({ node, status }: Contact): number =>
      status === 'up' ? deps.detector.peerLateness.slownessOf(node.id, nowMs) : 2;
    const unsteady = without(eligible, steady).toSorted((a, b) => slownessOf(a) - slownessOf(b));
    const eligibleInOrder = [...nearestFirst(byNumber), ...unsteady];
    const fallbacks = inOrder(
      this.assignFallbacks(
        partition,
        all.filter(({ status }) => status !== 'up'),
      ),
    );
    this.contacts = [...eligibleInOrder, ...fallbacks, ...without(reachable, eligible)];
    this.local = this.contacts.find(({ node }) => node.id === deps.self);
    const others = write === undefined ? view.transitionOwnersOf(partition) : [];
    const onBothSides = eligibleInOrder.filter((contact) => steady.includes(contact) && others.includes(contact.owner));
    this.quorumContacts =
      onBothSides.length === 0 ? this.contacts : [...onBothSides, ...without(this.contacts, onBothSides)];
    this.coordinators = [...nearestFirst(steady), ...unsteady, ...fallbacks.filter(isUnreachable)].filter(({ owner }) =>
      readers.includes(owner),
    );
    this.skipped = without(all, reachable);
  }

  /** The requirements on the readers. */
  requirementsOf(quorum: Quorum, zone: string): readonly QuorumRequirement<Member>[] {
    const { total, owners } = quorum;
    const dependsOnZone = isByZone(total) || isByZone(owners);
    for (const one of this.resolved)
      if (one.total === total && one.owners === owners && (!dependsOnZone || one.zone === zone))
        return one.requirements;
    const requirements = requirementsOf(quorum, this.readers, zone);
    this.resolved = [{ total, owners, zone, requirements }, ...this.resolved].slice(0, RESOLVED_MAX);
    return requirements;
  }

  /**
   * The next fallback for a lost owner or fallback. Call it before the tally learns of the loss. Undefined if none is
   * left, or if the owner had a fallback from the start. Partitions that share a plan have different fallbacks.
   * `state` is `unqueried` if the caller does not send to the fallback at once.
   */
  replacement(
    partition: Partition,
    lost: Contact,
    tally: MemberTally,
    state: 'unqueried' | 'queried' = 'queried',
  ): Contact | undefined {
    if (!this.isSloppy || (isOwner(lost) && lost.status !== 'up')) return undefined;
    const placement = this.view.fallbackPlacementOf(partition);
    const [next] = placement.assign([lost.owner], this.fallbacks(partition), tally.substitutions);
    if (next === undefined) return undefined;
    tally.addFallback(next.fallback, lost.owner, state);
    return { ...lost, node: next.fallback };
  }

  /** Unreachable owners get theirs first. */
  private assignFallbacks(partition: Partition, missed: readonly Contact[]): readonly Contact[] {
    if (!this.isSloppy || missed.length === 0 || this.view.preferenceOf(partition).fallbacks.length === 0) return [];
    const unreachable = missed.filter(isUnreachable);
    const impaired = without(missed, unreachable);
    const fallbacks = this.fallbacks(partition);
    const placement = this.view.fallbackPlacementOf(partition);
    const first = placement.assign(unreachable.map(ownerOf), fallbacks);
    const all = [...first, ...placement.assign(impaired.map(ownerOf), fallbacks, first)];
    return [...unreachable, ...impaired].flatMap((contact) => {
      const node = all.find(({ owner }) => owner === contact.owner)?.fallback;
      return node === undefined ? [] : [{ ...contact, node }];
    });
  }

  /** Best first: those in the zones of unreachable owners, other steady ones, then flapping or stalled ones. */
  private fallbacks(partition: Partition): readonly Member[] {
    const { view } = this;
    const { self, detector, clock, store, servingState } = this.deps;
    const nowMs = clock.monotonicMs();
    const list = view.preferenceOf(partition);
    const nameOf = (number: MemberNumber): NodeId => view.withNumber(number).id;
    // Only nodes with an incarnation keep hints.
    const eligible = list.fallbacks.filter((number) => {
      const id = nameOf(number);
      return id === self ? servingState.actor !== undefined : detector.mayCoordinate(id, nowMs);
    });
    const steady = eligible.filter((number) => {
      const id = nameOf(number);
      return id === self ? !store.stalled : detector.isPreferred(id, nowMs);
    });
    const owners = [...list.owners, ...list.otherSide];
    const reachable = owners.filter((number) => nameOf(number) === self || detector.isUp(nameOf(number), nowMs));
    const nearest = uncoveredFirst(steady.length > 0 ? steady : eligible, reachable, view.ring);
    const inOrder = new Set([...nearest.slice(0, owners.length - reachable.length), ...steady, ...eligible]);
    return Array.from(inOrder, (number) => view.withNumber(number));
  }

  private statusOf({ id, state }: Member, write: PlannedWrite | undefined, nowMs: number): Contact['status'] {
    const { self, store, detector } = this.deps;
    // A read does not wait for this node's disk.
    if (id === self) return write !== undefined && store.stalled ? 'stalled' : 'up';
    const found = detector.seenAs(id, nowMs);
    // A joining member's first heartbeat may be in flight. Writes need it already, and it counts if it replies.
    const status = found === 'suspect' && state === 'joining' ? 'stalled' : found;
    return status !== 'down' && write !== undefined && write.change.kind !== 'delete' && detector.isFull(id)
      ? 'full'
      : status;
  }

  private isSteady(owner: Member, write: PlannedWrite | undefined, nowMs: number): boolean {
    const { self, detector } = this.deps;
    if (this.statusOf(owner, write, nowMs) !== 'up') return false;
    if (owner.id === self) return true;
    // A growing share of reads tries whether a slow node has recovered. Writes do not, since some cannot be hedged.
    const isSlow =
      write === undefined
        ? detector.peerLateness.avoids(owner.id, nowMs)
        : detector.peerLateness.isSlow(owner.id, nowMs);
    return !isSlow && !detector.isFlapping(owner.id, nowMs);
  }
}

/** Plans requests. While all its owners are healthy, a request takes the one plan of all requests to these owners. */
export class RequestPlans {
  private view: MembershipView | undefined;
  /** By the view's list of owners. */
  private readonly healthyPlans = new Map<readonly Member[], RequestPlan[]>();

  constructor(private readonly deps: PlanDeps) {}

  /** Call this when the distances of nodes have changed. */
  invalidate(): void {
    this.healthyPlans.clear();
  }

  /** `write` is undefined for a read. */
  plan(view: MembershipView, partition: Partition, isSloppy: boolean, write?: PlannedWrite): RequestPlan {
    const { deps } = this;
    const nowMs = deps.clock.monotonicMs();
    const isHealthy = (owner: Member): boolean =>
      owner.id === deps.self
        ? mayServe(deps, owner, partition, write, nowMs)
        : deps.detector.isHealthy(owner.id, nowMs);
    const owners = view.servingOwnersOf(partition);
    if (view.transitionOwnersOf(partition).length > 0 || !isLocalFirst(deps, write) || !owners.every(isHealthy))
      return new RequestPlan(deps, view, partition, isSloppy, write, nowMs);
    if (view !== this.view) this.invalidate();
    this.view = view;
    const plans = memoized(this.healthyPlans, owners, () => []);
    const index = Number(isSloppy);
    plans[index] ??= new RequestPlan(deps, view, partition, isSloppy, write, nowMs);
    return plans[index];
  }
}

/** Whether the owner has an incarnation, and is not resyncing. */
function mayServe(
  { self, servingState, detector }: PlanDeps,
  { id }: Member,
  partition: Partition,
  write: PlannedWrite | undefined,
  nowMs: number,
): boolean {
  if (id !== self) return detector.mayCoordinate(id, nowMs);
  return write === undefined ? servingState.isReadable(partition) : servingState.actorOf(partition) !== undefined;
}

const isLocalFirst = ({ store }: PlanDeps, write: PlannedWrite | undefined): boolean =>
  write === undefined || !store.stalled;

function without(contacts: readonly Contact[], others: readonly Contact[]): readonly Contact[] {
  return contacts.filter((contact) => !others.includes(contact));
}

/**
 * Explains why a request missed its quorum, without times, so that equal errors can be counted. There may be enough
 * replies in all, but from the wrong zones, from fallbacks, or from one side of a change of owners.
 */
export function describeShortfall(
  tally: MemberTally,
  required: number,
  what: 'responses' | 'acknowledgements',
): string {
  const { acked } = tally.report();
  const { unmet } = tally;
  if (acked.length < required || unmet === undefined) return `${acked.length} of ${required} required ${what}`;
  const { of, total, owners } = unmet;
  const names = of.map(({ id }) => id).join(', ');
  const from =
    owners > 0
      ? `${owners} must come from ${names}, not from fallbacks`
      : `${total} must come from ${names} or their fallbacks`;
  return `${acked.length} ${what}, but ${from}`;
}

export function quorumDetails(view: MembershipView, required: number, tally: MemberTally): ErrorDetails {
  const { acked, failed, pending } = tally.report();
  return {
    required,
    acked: acked.map(({ id }) => id),
    failed: failed.map(({ node, why }) => ({ node: node.id, ...why })),
    pending: pending.map(({ id }) => id),
    epoch: view.epoch,
  };
}

/** Names the nodes that have failed for lack of disk space. Undefined if none has. */
export function describeFullDisks(failed: NonNullable<ErrorDetails['failed']>): string | undefined {
  const full = failed.filter(({ code }) => code === 'disk-full').map(({ node }) => node);
  if (full.length === 0) return undefined;
  return full.length === 1 ? `the disk of ${full[0]} is full` : `the disks of ${formatList(full)} are full`;
}
