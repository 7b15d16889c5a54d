/**
 * Live migration of partitions: their owners change while they are read and written, by joint quorums as in Raft's
 * joint consensus.
 *
 * | stage     | reads go to | write quorums of | it ends when                                                         |
 * |-----------|-------------|------------------|----------------------------------------------------------------------|
 * | stable    | the owners  | the owners       | the target names others                                              |
 * | joint     | old owners  | old and new      | each new owner has all that any old one had when entering this stage |
 * | switched  | new owners  | new and old      | all have entered this stage, so nobody reads from the old ones       |
 * | suspended | old owners  | old owners       | most new owners are reachable, and the old ones have all their data  |
 *
 * An owner has entered a stage once it rejects requests from the views of earlier ones.
 *
 * A switched partition becomes stable again. A former owner keeps its replica until the current ones have all of it,
 * and then drops it. Only a joint partition is suspended, and it then becomes joint again.
 *
 * Laws:
 * 1. Quorums of neighbouring stages intersect, so requests of both views may be in flight concurrently.
 * 2. At most {@link changingMax} partitions change at a time.
 * 3. If the target changes, a joint or suspended partition goes back to its old owners. A switched one completes its
 *    change first.
 * 4. A former owner gets the partition again only after it has dropped its replica.
 * 5. No stage waits for a member that an operator has declared lost.
 * 6. No change begins before all next owners have started. Writes would need them immediately.
 * 7. No partition is joint while it lacks a reachable majority of its next owners (rule joint-steps-back). Stepping
 *    back is safe at any time, even on a false report: until the switch, every request needs a quorum of the old
 *    owners. A switched partition never steps back, because its reads no longer do.
 * 8. The next owners of a suspended partition keep their replicas, but none of their steps: they miss writes. Before it
 *    is joint again, they hand over what only they have to an old owner. The next owners sync only with the old
 *    ones, so a version that Paxos has left on one of them could otherwise turn up after all promises are forgotten.
 */
import { type Epoch, epoch, type MemberNumber, partition as partitionAt } from '../ids.ts';
import type { ClusterState, Member, OwnershipTarget, PartitionOwners } from './cluster-state.ts';
import type { StepCommand } from './command.ts';
import { olderMember } from './member-status.ts';

/**
 * Legacy: while a member spoke an earlier protocol version, fewer partitions changed at a time. Can go when Raft logs
 * from that time need not be replayed.
 */
const FIRST_WITH_MANY_CHANGES = 15;

/** How many partitions change at a time. With more, each takes longer, and an interruption leaves more half moved. */
function changingMax(state: ClusterState): number {
  const least = olderMember(state, FIRST_WITH_MANY_CHANGES) === undefined ? 256 : 64;
  return Math.max(least, Math.ceil(state.ownership.length / 16));
}

/** Takes every step that is due. The epoch grows by one if anything changes. */
export function advanceOwnership(state: ClusterState): ClusterState {
  const { target } = state;
  const next = epoch(state.epoch + 1);
  const lost = new Set(state.members.filter((member) => member.state === 'down').map(({ number }) => number));
  const stepped = state.ownership.map((partition, index) => {
    const wanted = target?.ownership[index] ?? partition.change?.others ?? [];
    const current = completed(partition, wanted, lost, next);
    return lacksMajority(state, wanted) ? steppedBack(current, next) : resumed(current, next);
  });
  const absent = state.members.filter(({ state, grant }) => state === 'joining' && grant === 0);
  const unable = new Set(absent.map(({ number }) => number));
  let slots = changingMax(state) - stepped.filter(isChanging).length;
  const ownership = stepped.map((partition, index): PartitionOwners => {
    const { owners, former = [] } = partition;
    const wanted = target?.ownership[index];
    if (wanted === undefined || isChanging(partition) || String(wanted) === String(owners)) return partition;
    if (sameMembers(wanted, owners)) return { ...partition, owners: wanted };
    if (slots <= 0 || lacksMajority(state, wanted)) return partition;
    if (wanted.some((member) => former.includes(member) || unable.has(member))) return partition;
    slots--;
    return joint(partition, wanted, next);
  });
  const isMoved = ownership.some((partition, index) => partition !== state.ownership[index]);
  const isReached =
    target !== undefined &&
    ownership.every(
      (partition, index) => !isChanging(partition) && String(partition.owners) === String(target.ownership[index]),
    );
  if (!isMoved && !isReached) return state;
  return withMemberStates({ ...state, ownership, epoch: next }, isReached ? target : undefined);
}

export function withStep(state: ClusterState, member: MemberNumber, command: StepCommand): ClusterState {
  const since = new Map(command.partitions);
  const ownership = state.ownership.map((partition, index) =>
    since.get(partitionAt(index)) === partition.since ? withDone(partition, member) : partition,
  );
  const stepped = advanceOwnership({ ...state, ownership });
  return command.hasLeft ? withoutLeft(stepped, member) : stepped;
}

/** Undoes the steps of a member that has lost its data folder: they were about the replicas in that folder. */
export function withoutSteps(state: ClusterState, member: MemberNumber): ClusterState {
  const ownership = state.ownership.map((partition) => {
    const { change, suspended } = partition;
    if (suspended !== undefined)
      return { ...partition, suspended: { ...suspended, done: without(suspended.done, member) } };
    if (change?.stage !== 'joint' || !change.done.includes(member)) return partition;
    return { ...partition, change: { ...change, done: without(change.done, member) } };
  });
  return { ...state, ownership };
}

/** Every member that has a replica of the partition, or is getting one. */
export function holdersOf({ owners, change, suspended, former = [] }: PartitionOwners): readonly MemberNumber[] {
  const others = change?.others ?? suspended?.next;
  return others === undefined && former.length === 0 ? owners : [...new Set([...owners, ...(others ?? []), ...former])];
}

/** The next owners of a suspended partition that are not its current ones. They have a replica, but get no requests. */
export function standbysOf({ owners, suspended }: PartitionOwners): readonly MemberNumber[] {
  return suspended?.next.filter((member) => !owners.includes(member)) ?? [];
}

/** Whether at least half of these owners are unreachable. */
export function lacksMajority({ unreachable = [] }: ClusterState, owners: readonly MemberNumber[]): boolean {
  return 2 * owners.filter((owner) => unreachable.includes(owner)).length >= owners.length;
}

const isChanging = ({ change, suspended }: PartitionOwners): boolean => change !== undefined || suspended !== undefined;

export function isOwnershipStable({ ownership, target }: Pick<ClusterState, 'ownership' | 'target'>): boolean {
  return target === undefined && ownership.every(({ change, former }) => change === undefined && former === undefined);
}

function withDone(partition: PartitionOwners, member: MemberNumber): PartitionOwners {
  const { change, suspended, former = [] } = partition;
  if (former.includes(member)) return withFormer(partition, without(former, member));
  if (suspended !== undefined)
    return { ...partition, suspended: { ...suspended, done: [...without(suspended.done, member), member] } };
  if (change === undefined || change.done.includes(member)) return partition;
  return { ...partition, change: { ...change, done: [...change.done, member] } };
}

/** The partition after its current stage, if that is complete, or was cancelled because other owners are wanted. */
function completed(
  partition: PartitionOwners,
  wanted: readonly MemberNumber[],
  lost: ReadonlySet<MemberNumber>,
  since: Epoch,
): PartitionOwners {
  const { owners, change, suspended, former = [] } = partition;
  const left = former.filter((member) => !lost.has(member));
  if (suspended !== undefined && !sameMembers(wanted, suspended.next))
    return withFormer({ owners, since }, [...left, ...standbysOf(partition).filter((member) => !lost.has(member))]);
  if (change === undefined) return left.length === former.length ? partition : withFormer(partition, left);
  const { stage, others, done } = change;
  const isDone =
    stage === 'joint'
      ? !sameMembers(wanted, others)
      : [...owners, ...others].every((member) => done.includes(member) || lost.has(member));
  if (isDone) {
    const leaving = others.filter((member) => !owners.includes(member) && !lost.has(member));
    return withFormer({ owners, since }, [...left, ...leaving]);
  }
  if (stage === 'switched' || !others.every((member) => done.includes(member))) return partition;
  return withFormer({ owners: others, since, change: { stage: 'switched', others: owners, done: [] } }, left);
}

function joint(
  { owners, former = [] }: PartitionOwners,
  others: readonly MemberNumber[],
  since: Epoch,
): PartitionOwners {
  return withFormer({ owners, since, change: { stage: 'joint', others, done: [] } }, former);
}

/** Law 7. */
function steppedBack(partition: PartitionOwners, since: Epoch): PartitionOwners {
  const { owners, change, former = [] } = partition;
  if (change?.stage !== 'joint') return partition;
  return withFormer({ owners, since, suspended: { next: change.others, done: [] } }, former);
}

/** Law 8. */
function resumed(partition: PartitionOwners, since: Epoch): PartitionOwners {
  const { suspended } = partition;
  if (suspended === undefined || !standbysOf(partition).every((member) => suspended.done.includes(member)))
    return partition;
  return joint(partition, suspended.next, since);
}

function withFormer({ former: _, ...partition }: PartitionOwners, former: readonly MemberNumber[]): PartitionOwners {
  return former.length === 0 ? partition : { ...partition, former };
}

/** Removes lost members that own nothing. Once the target is reached, joining members become active. */
function withMemberStates(state: ClusterState, reached: OwnershipTarget | undefined): ClusterState {
  const holders = new Set(state.ownership.flatMap(holdersOf));
  const members = state.members.filter((member) => member.state !== 'down' || holders.has(member.number));
  if (reached === undefined) return { ...state, members };
  const joined = members.map(
    (member): Member => (member.state === 'joining' ? { ...member, state: 'active' } : member),
  );
  return { ...state, members: joined, n: reached.n, target: undefined };
}

/** Whether the member holds a replica, or a vote without which the others may have no majority. */
export function isNeeded(
  { ownership, metadata }: Pick<ClusterState, 'ownership' | 'metadata'>,
  { number, raft }: Pick<Member, 'number' | 'raft'>,
): boolean {
  return metadata.voters.includes(raft) || ownership.some((partition) => holdersOf(partition).includes(number));
}

function withoutLeft(state: ClusterState, number: MemberNumber): ClusterState {
  const member = state.members.find((one) => one.number === number);
  if (member?.state !== 'leaving' || isNeeded(state, member)) return state;
  return { ...state, members: state.members.filter((one) => one !== member), epoch: epoch(state.epoch + 1) };
}

const without = (members: readonly MemberNumber[], member: MemberNumber): readonly MemberNumber[] =>
  members.filter((one) => one !== member);

function sameMembers(a: readonly MemberNumber[], b: readonly MemberNumber[]): boolean {
  return a.length === b.length && a.every((member) => b.includes(member));
}
