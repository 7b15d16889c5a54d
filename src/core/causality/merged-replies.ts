import { invariant } from '../invariant.ts';
import { filtered } from '../lists.ts';
import { type Container, EMPTY_CONTAINER, hasSibling, merge, sameSiblings } from './container.ts';
import type { Dot } from './dot.ts';
import { type DotSet, dotSetOf, dotsIn, EMPTY_DOTS, hasDot, isSubset, union } from './dot-set.ts';
import { addVersions, omittedDot } from './partial-container.ts';
import { dotsOfSiblings, NO_SIBLINGS, type Sibling, type Siblings } from './sibling-list.ts';

/** Writes that a reply's context covers but its siblings do not show, and that other replicas may lack. */
export interface HiddenWrites {
  /** Recent deletions that the replica remembers. Usually empty. */
  readonly deletions: DotSet;
  /** All writes in a fallback's hints. */
  readonly hinted: DotSet;
  /** Stands for the rank of a sibling whose version the reply omits. */
  readonly winner?: Sibling | undefined;
}

export const NO_HIDDEN_WRITES: HiddenWrites = { deletions: EMPTY_DOTS, hinted: EMPTY_DOTS };

interface ReplicaReply<N> {
  readonly by: N;
  /** The replica's container, as far as it is known. */
  container: Container;
}

/**
 * Merges the filled containers of several replicas into the result of one read, and finds the replicas that need read
 * repair. `N` names a replica.
 *
 * Laws, with `m` = {@link MergedReplies.container}, `D` = {@link MergedReplies.keyDots}, for replies of one key:
 * 1. `m` is the merge of all replies.
 * 2. A reply is *behind* iff its siblings differ from those of `m`, or its context lacks a dot of `D` or `K`. `D` are
 *    dots known to be writes to this key: those of siblings on which the replies differ, and reported deletions. `K`
 *    are the dots of hints.
 * 3. Once `m` is merged into the replicas that are behind, none is.
 * 4. A sibling of `m` has a version that some reply contained. If none did, {@link MergedReplies.holderOfOmitted} is a
 *    replica with that sibling. After that replica's full reply, the version is known or the sibling is gone.
 *
 * Why not compare whole contexts: a filled context has the dots of every key of the partition. Two replicas differ in
 * it while a write to any key is in flight, so every read would start a needless repair.
 *
 * Why report deletions: if one replica has seen a delete and the next has never seen the value, both show nothing. A
 * third one that still has the value would show it again (rule monotonic-reads). `K` is reported for the same reason.
 *
 * The dots of `D` may be named to a replica that merges `m`, because `m` shows their siblings or covers them (rule
 * clock-matches-data). Those of `K` are not named, since there may be thousands. `m` covers them, so they reach the
 * key's context now and the clock with the hint.
 */
export class MergedReplies<N> {
  private replies: readonly ReplicaReply<N>[] = [];
  private dots: readonly Dot[] = NO_DOTS;
  private hinted = EMPTY_DOTS;
  private merged = EMPTY_CONTAINER;
  /** Siblings that another reply may have replaced. */
  private candidates = NO_SIBLINGS;

  get container(): Container {
    return this.merged;
  }

  /** The dots known to be writes to this key: `D` above. */
  get keyDots(): readonly Dot[] {
    return this.dots;
  }

  /** The siblings that a reply has shown, and that {@link container} lacks, since another reply has replaced them. */
  get replaced(): Siblings {
    return filtered(this.candidates, ({ dot }) => !hasSibling(this.merged, dot));
  }

  /** In the order of the replies. */
  get all(): readonly Readonly<ReplicaReply<N>>[] {
    return this.replies;
  }

  /** Each replica replies once, possibly with dots only. Equal replies, the usual case, allocate nothing new. */
  add(by: N, container: Container, { deletions, hinted, winner } = NO_HIDDEN_WRITES): void {
    this.merged = this.replies.length === 0 ? container : this.mergedWith(container);
    this.replies = [...this.replies, { by, container }];
    if (winner !== undefined) this.candidates = [...this.candidates, winner];
    if (deletions.length > 0) this.noteDots([...dotsIn(deletions)]);
    if (hinted.length > 0) this.hinted = union(this.hinted, hinted);
  }

  /** The replicas that are behind, in the order of their replies. */
  stale(): readonly N[] {
    if (this.dots.length + this.hinted.length === 0) return NOBODY;
    return this.replies.filter(({ container }) => this.isStale(container)).map(({ by }) => by);
  }

  holderOfOmitted(except: readonly N[] = NOBODY): N | undefined {
    const unknown = omittedDot(this.merged);
    if (unknown === undefined) return undefined;
    return this.replies.find(({ by, container }) => !except.includes(by) && hasSibling(container, unknown))?.by;
  }

  /** Whether {@link container} may be returned and sent on: every version in it is known. */
  get isComplete(): boolean {
    return omittedDot(this.merged) === undefined;
  }

  /** Replaces the replica's dots-only reply by its full one. */
  replace(by: N, container: Container): void {
    this.merged = this.mergedWith(container);
    this.replyOf(by).container = container;
  }

  /** The replica was sent everything merged so far. */
  markRepaired(to: N): void {
    const reply = this.replyOf(to);
    reply.container = merge(reply.container, this.merged);
  }

  private replyOf(replica: N): ReplicaReply<N> {
    const reply = this.replies.find(({ by }) => by === replica);
    invariant(reply !== undefined, 'only replicas that have answered are known');
    return reply;
  }

  private mergedWith(reply: Container): Container {
    const { merged } = this;
    if (!sameSiblings(merged, reply)) {
      this.noteDots(dotsOfSiblings(merged.siblings));
      this.noteDots(dotsOfSiblings(reply.siblings));
      this.candidates = [...this.candidates, ...merged.siblings, ...reply.siblings];
      return addVersions(merge(merged, reply), reply);
    }
    // The siblings are equal, so only the context can grow.
    const context = union(merged.context, reply.context);
    return addVersions(context === merged.context ? merged : { siblings: merged.siblings, context }, reply);
  }

  private noteDots(dots: readonly Dot[]): void {
    const known = dotSetOf(this.dots);
    this.dots = [...this.dots, ...dots.filter((dot) => !hasDot(known, dot))];
  }

  private isStale(container: Container): boolean {
    if (!sameSiblings(container, this.merged) || !isSubset(this.hinted, container.context)) return true;
    return this.dots.some((dot) => !hasDot(container.context, dot));
  }
}

const NO_DOTS: readonly Dot[] = [];
const NOBODY: readonly never[] = [];
