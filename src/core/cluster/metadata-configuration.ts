/**
 * Which members vote in the metadata group, and how the group gets there. All other members learn the log.
 *
 * Up to {@link VOTERS_MAX} members vote, and an odd number of them: an even number has larger majorities, but tolerates
 * no further failure. So of two members one votes, and the second only together with a third. etcd and CockroachDB
 * advise and do the same; Consul lets every server vote.
 *
 * Laws, for any number of steps from {@link nextConfiguration}:
 * 1. A step adds or removes at most one voter, so that majorities before and after it share a voter (Raft dissertation
 *    4.1).
 * 2. A new voter had the whole log before, as a learner (rule vote-by-log).
 * 3. A voter is removed only if a majority of the others can be reached. A voter that is to be replaced goes after its
 *    replacement has come, unless its Raft id is obsolete: then its vote is lost anyway.
 * 4. The steps come to an end. Then the voters are spread over zones as evenly as possible, and so over the machines of
 *    each zone. None of them is leaving, unless all members are: whoever is gone cannot vote.
 * 5. A live voter stays unless it leaves, there are too many, or another one improves the spread while all voters can
 *    be reached. So members that join or come back do not reshuffle the group.
 * 6. An id that a member has relinquished is never reused.
 * 7. A dead voter becomes a learner once a live learner has replaced it (rule
 *    replace-dead-voters). Neither step lowers the number of further failures that the group tolerates. The other order
 *    would: of three voters two are left in between, and if one of them is lost, the return of the third does not help.
 * 8. If the group survives the loss of any one machine, or of any one zone, a dead voter is replaced only where the
 *    group still does after both steps. Otherwise it keeps its vote: if its machine only reboots, that vote is needed
 *    when another machine is lost. A begun replacement is finished, and changes of members are exempt.
 */
import type { LogIndex } from '../ids.ts';
import { type RaftId, raftId } from '../raft/types.ts';
import { machineIn } from '../ring/location.ts';
import type { ClusterState, Member, MetadataConfiguration } from './cluster-state.ts';
import { locationOf } from './member-location.ts';
import { survivedDomains } from './voter-spread.ts';

export const VOTERS_MAX = 5;

/** Member numbers, which are the first Raft ids, are below this. */
const LATER_IDS = 2 ** 20;

/** The Raft id that the command at this log index gives. It is unique, because indexes are. */
export const laterRaftId = (index: LogIndex): RaftId => raftId(LATER_IDS + index);

/** Whether the id was assigned before this member number and log index. */
export function isAssignedBefore(
  id: RaftId,
  { lastNumber }: Pick<ClusterState, 'lastNumber'>,
  index: LogIndex,
): boolean {
  return id < LATER_IDS ? id <= lastNumber : id <= laterRaftId(index);
}

/**
 * The first members vote, whatever their number and zones: {@link nextConfiguration} improves on that. It must not
 * change, because the logs of earlier releases are applied with it.
 */
export function foundingConfiguration(ids: readonly RaftId[]): MetadataConfiguration {
  return { voters: ids.slice(0, VOTERS_MAX), learners: ids.slice(VOTERS_MAX) };
}

/**
 * The next step, or undefined if none is due. `isCaughtUp`: the node was heard from lately, and has the log. `isDead`:
 * it has long been silent. A node that lags or restarts is neither.
 */
export function nextConfiguration(
  { members: all, metadata }: Pick<ClusterState, 'members' | 'metadata'>,
  isCaughtUp: (id: RaftId) => boolean,
  isDead: (id: RaftId) => boolean = () => false,
): MetadataConfiguration | undefined {
  const { voters, learners } = metadata;
  const members = all.filter(({ state }) => state !== 'down');
  const staying = members.filter(({ state }) => state !== 'leaving');
  const size = largestOdd(Math.min(VOTERS_MAX, Math.max(1, staying.length)));
  const votes = ({ raft }: Member): boolean => voters.includes(raft);
  const voting = members.filter(votes);
  const departed = voters.filter((id) => !voting.some(({ raft }) => raft === id));
  const promotable = members.filter(
    ({ raft, state }) => learners.includes(raft) && state !== 'leaving' && isCaughtUp(raft),
  );
  const dead = voters.filter(isDead);
  const live = voting.filter(({ raft }) => !isDead(raft));
  const bestOf = (candidates: readonly Member[]): readonly Member[] =>
    best([...live, ...candidates], size, votes).filter((member) => !votes(member));
  const newcomers = bestOf(promotable);
  const withVoters = (next: readonly RaftId[]): MetadataConfiguration => ({
    voters: ascending(next),
    learners: ascending(members.map(({ raft }) => raft).filter((id) => !next.includes(id))),
  });

  const hasLeaving = voting.some(({ state }) => state === 'leaving');
  const isEven = voters.length % 2 === 0;
  const hasLiveLearner = staying.some((member) => !votes(member) && !isDead(member.raft));
  const shrinks = hasLiveLearner
    ? isEven && hasLeaving && newcomers.length === 0
    : hasLeaving || (isEven && dead.length > 0);
  const spare = voters.length > size || shrinks ? spareVoters(voting, dead, isCaughtUp) : [];
  const removed = [...departed, ...spare].find((id) => hasMajority(without(voters, id), isCaughtUp));
  if (removed !== undefined) return withVoters(without(voters, removed));

  const isImprovement = voters.length === size ? voters.every(isCaughtUp) : newcomers.length > 1;
  const [newcomer] =
    isEven || hasLeaving || departed.length > 0 || isImprovement
      ? newcomers
      : bestOf(promotable.filter((learner) => dead.length > 0 && mayReplaceDead(learner, voting, dead)));
  if (newcomer !== undefined && voters.length <= size) return withVoters([...voters, newcomer.raft]);
  const next = withVoters(voters);
  return sameConfiguration(next, metadata) ? undefined : next;
}

/** Why `to` does not follow from `from` in one step. */
export function stepProblem(from: MetadataConfiguration, to: MetadataConfiguration): string | undefined {
  const ids = [...to.voters, ...to.learners];
  if (new Set(ids).size !== ids.length) return 'a member of the metadata group named twice';
  if (to.voters.length === 0) return 'no voter left';
  const added = to.voters.filter((id) => !from.voters.includes(id)).length;
  const removed = from.voters.filter((id) => !to.voters.includes(id)).length;
  return added + removed > 1 ? 'more than one voter changed' : undefined;
}

export function sameConfiguration(a: MetadataConfiguration, b: MetadataConfiguration): boolean {
  return String(a.voters) === String(b.voters) && String(a.learners) === String(b.learners);
}

/**
 * The best `count` of the members, as voters. One that leaves is the last choice, then one that joins. Of the others,
 * the next is always from the zone with the fewest so far, and there from the machine with the fewest, which spreads
 * them evenly. `isPreferred` decides between equals.
 */
function best(members: readonly Member[], count: number, isPreferred: (member: Member) => boolean): readonly Member[] {
  const chosen: Member[] = [];
  const left = new Set(members);
  const inZoneOf = ({ zone }: Member): number => chosen.filter((other) => other.zone === zone).length;
  const machines = new Map(members.map((member) => [member, machineIn(locationOf(member))]));
  const onMachineOf = (member: Member): number =>
    chosen.filter((other) => machines.get(other) === machines.get(member)).length;
  const order = (a: Member, b: Member): number =>
    voterPenalty(a, isPreferred) - voterPenalty(b, isPreferred) ||
    inZoneOf(a) - inZoneOf(b) ||
    onMachineOf(a) - onMachineOf(b) ||
    Number(isPreferred(b)) - Number(isPreferred(a)) ||
    a.number - b.number;
  while (chosen.length < count) {
    const [next] = [...left].sort(order);
    if (next === undefined) break;
    chosen.push(next);
    left.delete(next);
  }
  return chosen;
}

/** Higher for a worse voter. A joining member that votes already has none, or the voters would change twice. */
function voterPenalty(member: Member, isPreferred: (member: Member) => boolean): number {
  if (member.state === 'leaving') return 2;
  return member.state === 'joining' && !isPreferred(member) ? 1 : 0;
}

/**
 * Of too many voters, those that may go: one that leaves, else the dead, else the worst for the spread, and between
 * equals an unreachable one. A live one does not go for the spread while another may turn out to be dead.
 */
function spareVoters(
  voting: readonly Member[],
  dead: readonly RaftId[],
  isCaughtUp: (id: RaftId) => boolean,
): readonly RaftId[] {
  const isReached = ({ raft }: Member): boolean => isCaughtUp(raft);
  const kept = best(voting, Math.max(1, voting.length - 1), isReached);
  const worst = voting.find((member) => !kept.includes(member));
  if (worst === undefined) return [];
  if (worst.state === 'leaving') return [worst.raft];
  if (dead.length > 0) return inOrderOfRemoval(voting, dead);
  return !isReached(worst) || voting.every(isReached) ? [worst.raft] : [];
}

/** The dead voters, first those without which the others survive the most. */
function inOrderOfRemoval(voting: readonly Member[], dead: readonly RaftId[]): readonly RaftId[] {
  const survived = (id: RaftId): number => survivedDomains(voting.filter(({ raft }) => raft !== id)).length;
  return dead.toSorted((a, b) => survived(b) - survived(a));
}

/** Law 8. */
function mayReplaceDead(learner: Member, voting: readonly Member[], dead: readonly RaftId[]): boolean {
  const enlarged = [...voting, learner];
  const [removed] = inOrderOfRemoval(enlarged, dead);
  const after = survivedDomains(enlarged.filter(({ raft }) => raft !== removed));
  return survivedDomains(voting).every((domain) => after.includes(domain));
}

function hasMajority(voters: readonly RaftId[], isCaughtUp: (id: RaftId) => boolean): boolean {
  return voters.filter(isCaughtUp).length > voters.length / 2;
}

const largestOdd = (count: number): number => (count % 2 === 0 ? count - 1 : count);
const without = (ids: readonly RaftId[], id: RaftId): readonly RaftId[] => ids.filter((one) => one !== id);
const ascending = (ids: readonly RaftId[]): readonly RaftId[] => ids.toSorted((a, b) => a - b);
