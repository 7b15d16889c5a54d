import { invariant } from '../invariant.ts';
import type { QuorumRequirement } from './quorum-spec.ts';

export type QuorumOutcome = 'pending' | 'met' | 'failed';

/** Each queried node is in one of the lists. */
export interface TallyReport<N, Reason> {
  readonly acked: readonly N[];
  readonly failed: readonly { readonly node: N; readonly why: Reason }[];
  readonly pending: readonly N[];
}

/** An `unqueried` node counts as able to reply. An object says why the node has failed. */
type ReplyState<Reason = unknown> = 'unqueried' | 'queried' | 'acked' | { readonly why: Reason };

/**
 * Counts the replies to one read or write, and decides whether its quorum is met or has become impossible.
 *
 * Each owner has a *slot*. It is taken once the owner or one of its fallbacks has acked, and lost once all of these
 * have failed. Laws:
 * 1. `met` iff each requirement has `total` of its slots taken, at least `owners` of them by the owners themselves
 *    (rule fallback-is-no-owner).
 * 2. `failed` iff for some requirement too few slots, or too few owners, are left.
 * 3. `met` and `failed` are final and mutually exclusive.
 * 4. Only the first reply of a node counts.
 * 5. The outcome after a set of replies does not depend on their order.
 * 6. Once every node has replied, the outcome is not `pending`.
 * 7. Without fallbacks, a met write and a met read with `r + w > n` have an owner in common (rule quorums-intersect).
 *
 * Law 3 constrains the caller: a fallback for an owner is named before that owner's failure is added.
 */
export class ReplyTally<N, Reason = unknown> {
  private readonly ownerCount: number;
  /** The owners, then the fallbacks. There are so few that a linear search is fastest. */
  private nodes: readonly N[];
  private readonly states: ReplyState<Reason>[];
  /** The i-th fallback replaces the i-th of these owners. */
  private replaced: readonly N[] = NOBODY;
  /** How many of the counted owners have acked themselves. */
  owners = 0;
  /** How many of the counted owners have acked only through a fallback. */
  fallbacks = 0;
  outcome: QuorumOutcome;

  /**
   * `state` is `unqueried` if the caller uses {@link markQueried}. Responses report only the first `counted` owners:
   * while the partition changes its owners, those that serve reads.
   */
  constructor(
    owners: readonly N[],
    private readonly requirements: readonly QuorumRequirement<N>[],
    state: 'unqueried' | 'queried',
    private readonly counted: number = owners.length,
  ) {
    this.ownerCount = owners.length;
    this.nodes = owners;
    this.states = new Array<ReplyState<Reason>>(owners.length).fill(state);
    this.outcome = this.evaluate();
  }

  /** A tally with the same replies, which counts later ones on its own. */
  copy(): ReplyTally<N, Reason> {
    const copy = new ReplyTally<N, Reason>(NOBODY, NOBODY, 'queried');
    Object.assign(copy, this, { states: [...this.states] });
    return copy;
  }

  markQueried(node: N): void {
    const index = this.indexOf(node);
    if (this.states[index] === 'unqueried') this.states[index] = 'queried';
  }

  addFallback(fallback: N, owner: N, state: 'unqueried' | 'queried' = 'queried'): void {
    invariant(!this.nodes.includes(fallback), 'a fallback is no owner, and is asked once');
    invariant(this.indexOf(owner) < this.ownerCount, 'a fallback stands in for an owner');
    this.nodes = [...this.nodes, fallback];
    this.replaced = [...this.replaced, owner];
    this.states.push(state);
  }

  get substitutions(): readonly { readonly owner: N; readonly fallback: N }[] {
    return this.replaced.map((owner, index) => ({ owner, fallback: this.nodes[this.ownerCount + index] ?? owner }));
  }

  isUnqueried(node: N): boolean {
    return this.states[this.indexOf(node)] === 'unqueried';
  }

  /**
   * What querying this node would add: an `owner` or a `slot` that a requirement still lacks, or only a `spare`.
   * Undefined if it was queried, or counts for no requirement.
   */
  benefitOf(node: N): 'owner' | 'slot' | 'spare' | undefined {
    const index = this.indexOf(node);
    if (this.states[index] !== 'unqueried') return undefined;
    const isOwner = index < this.ownerCount;
    const slot = isOwner ? index : this.nodes.indexOf(this.replaced[index - this.ownerCount] ?? node);
    let benefit: 'slot' | 'spare' | undefined;
    for (const requirement of this.requirements) {
      if (!this.isIn(requirement, slot)) continue;
      if (isOwner && this.ownersOf(requirement, isAckedOrPending) < requirement.owners) return 'owner';
      if (this.slotsOf(requirement, isAckedOrPending) < requirement.total && !this.isTaken(slot, isAckedOrPending))
        benefit = 'slot';
      else benefit ??= 'spare';
    }
    return benefit;
  }

  acked(node: N): QuorumOutcome {
    return this.settle(node, 'acked');
  }

  failed(node: N, why: Reason): QuorumOutcome {
    return this.settle(node, { why });
  }

  report(): TallyReport<N, Reason> {
    const withState = (state: ReplyState): N[] => this.nodes.filter((_, index) => this.states[index] === state);
    const failed = this.nodes.flatMap((node, index) => {
      const state = this.states[index];
      return typeof state === 'object' ? [{ node, why: state.why }] : [];
    });
    return { acked: withState('acked'), failed, pending: withState('queried') };
  }

  get unmet(): QuorumRequirement<N> | undefined {
    return this.requirements.find((requirement) => !this.isMet(requirement));
  }

  private settle(node: N, state: ReplyState<Reason>): QuorumOutcome {
    const index = this.indexOf(node);
    const before = this.states[index];
    if (before !== 'unqueried' && before !== 'queried') return this.outcome;
    this.states[index] = state;
    const outcome = this.evaluate();
    if (this.outcome === 'pending') this.outcome = outcome;
    return this.outcome;
  }

  /** Decides the quorum, by laws 1 and 2. */
  private evaluate(): QuorumOutcome {
    this.owners = 0;
    this.fallbacks = 0;
    for (let slot = 0; slot < this.counted; slot++) {
      if (this.states[slot] === 'acked') this.owners++;
      else if (this.isTaken(slot, isAcked)) this.fallbacks++;
    }
    let outcome: QuorumOutcome = 'met';
    for (const requirement of this.requirements) {
      const { total, owners } = requirement;
      if (this.slotsOf(requirement, isNotFailed) < total || this.ownersOf(requirement, isNotFailed) < owners)
        return 'failed';
      if (!this.isMet(requirement)) outcome = 'pending';
    }
    return outcome;
  }

  private isMet(requirement: QuorumRequirement<N>): boolean {
    return (
      this.slotsOf(requirement, isAcked) >= requirement.total &&
      this.ownersOf(requirement, isAcked) >= requirement.owners
    );
  }

  private slotsOf(requirement: QuorumRequirement<N>, is: (state: ReplyState) => boolean): number {
    let count = 0;
    for (let slot = 0; slot < this.ownerCount; slot++)
      if (this.isIn(requirement, slot) && this.isTaken(slot, is)) count++;
    return count;
  }

  private ownersOf(requirement: QuorumRequirement<N>, is: (state: ReplyState) => boolean): number {
    if (requirement.owners === 0) return 0;
    let count = 0;
    for (let slot = 0; slot < this.ownerCount; slot++)
      if (this.isIn(requirement, slot) && is(this.states[slot] ?? 'unqueried')) count++;
    return count;
  }

  private isTaken(slot: number, is: (state: ReplyState) => boolean): boolean {
    if (is(this.states[slot] ?? 'unqueried')) return true;
    for (let i = 0; i < this.replaced.length; i++)
      if (this.replaced[i] === this.nodes[slot] && is(this.states[this.ownerCount + i] ?? 'unqueried')) return true;
    return false;
  }

  /** Most requirements list all owners in the same order, so the same index is tried first. */
  private isIn({ of }: QuorumRequirement<N>, slot: number): boolean {
    const owner = this.nodes[slot];
    return of[slot] === owner || (owner !== undefined && of.includes(owner));
  }

  private indexOf(node: N): number {
    const index = this.nodes.indexOf(node);
    invariant(index >= 0, 'a reply of a node that was not asked');
    return index;
  }
}

const isAcked = (state: ReplyState): boolean => state === 'acked';
const isAckedOrPending = (state: ReplyState): boolean => state === 'acked' || state === 'queried';
const isNotFailed = (state: ReplyState): boolean => typeof state !== 'object';

const NOBODY: readonly never[] = [];
