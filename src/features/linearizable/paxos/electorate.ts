import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { type Quorum, type QuorumRequirement, requirementsOn } from '../../../core/quorum/quorum-spec.ts';
import { type PromiseReply, sameVersion } from './acceptor.ts';
import { ballotOf, compareBallots, NO_BALLOT } from './ballot.ts';

/**
 * The acceptors of a key and their quorum: a majority of the owners, or more if the request requires it. While the
 * partition changes its owners, a majority on each side (joint consensus). Fallbacks have no vote.
 */
export class Electorate<N> {
  readonly owners: readonly N[];
  /** The minimum size of a quorum. */
  readonly required: number;
  private readonly requirements: readonly QuorumRequirement<N>[];

  /** `sides`: the owners; while they change, also the next or the previous ones. */
  constructor(sides: readonly (readonly N[])[], { total }: Quorum, zoneOf: (owner: N) => string, localZone: string) {
    this.owners = [...new Set(sides.flat())];
    const quorums: readonly Quorum[] = [
      { total: 0, owners: 'quorum' },
      { total: 0, owners: total },
    ];
    this.requirements = sides.flatMap((side) =>
      quorums.flatMap((quorum) => requirementsOn(quorum, side, zoneOf, localZone)),
    );
    this.required = Math.max(...this.requirements.map(({ owners }) => owners));
  }

  isQuorum(voters: readonly N[]): boolean {
    for (const { of, owners } of this.requirements) {
      let count = 0;
      for (const owner of of) if (voters.includes(owner)) count++;
      if (count < owners) return false;
    }
    return true;
  }

  /**
   * The accepted version with the highest ballot. It is known to be chosen if a quorum has it without having promised a
   * higher ballot: then every later ballot finds it, and no version can turn up that was proposed without seeing it.
   */
  highestAccepted(promises: ReadonlyMap<N, PromiseReply>): {
    readonly current: Sibling | undefined;
    readonly isChosen: boolean;
  } {
    let current: Sibling | undefined;
    let ballot = NO_BALLOT;
    for (const { accepted } of promises.values()) {
      const acceptedBallot = ballotOf(accepted);
      if (compareBallots(acceptedBallot, ballot) <= 0) continue;
      current = accepted;
      ballot = acceptedBallot;
    }
    const voters: N[] = [];
    for (const [owner, { promised, accepted }] of promises)
      if (sameVersion(accepted, current) && compareBallots(promised, ballot) <= 0) voters.push(owner);
    return { current, isChosen: this.isQuorum(voters) };
  }

  /**
   * Whether a read may report a key as missing, although acceptors may have forgotten promises (rule
   * misses-store-nothing). A version that was chosen before the read began would be in one of these replies. One that
   * turns up later had no effect on any response, so its write is still pending, and takes effect after the read.
   *
   * That does not hold for a version that they all have: repair may have copied it past a forgotten promise. A promise
   * that names its proposer is resolved by a ballot, once. So is any promise if all owners must reply: doubts then end
   * within seconds, and `PromiseResolver` relies on it.
   */
  showsMissing(replies: ReadonlyMap<N, PromiseReply>): boolean {
    const isEmpty = ({ promised, accepted }: PromiseReply) =>
      accepted === undefined && promised.actor === NO_BALLOT.actor;
    return (
      this.required < this.owners.length && [...replies.values()].every(isEmpty) && this.isQuorum([...replies.keys()])
    );
  }
}
