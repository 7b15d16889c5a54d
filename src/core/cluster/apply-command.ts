/**
 * The transition function of the replicated state machine: the only one that changes the cluster state. It is pure, and
 * defined for every command and state.
 *
 * 1. Every node applies the same commands in the same order, so all hold the same state.
 * 2. A rejected command changes nothing but the record of its proposal. A command that is applied twice has no second
 *    effect, and the same result (rule apply-commands-once).
 * 3. `create` takes effect once.
 * 4. The epoch grows by one with every change that requests can notice: not with a retirement or a change of the
 *    metadata group, and with an incarnation only if an address changes.
 * 5. The floor below which a member's actors are retired only rises, and stays below its latest incarnation.
 */

import { isValidRetirement, mergeRetirements } from '../causality/retirement.ts';
import { type Epoch, epoch, type LogIndex, type MemberNumber, memberNumber } from '../ids.ts';
import { unreachable } from '../invariant.ts';
import { isWithin } from '../quorum/quorum-spec.ts';
import { isPartitionCount } from '../ring/partitioner.ts';
import type { OwnershipTable } from '../ring/planner.ts';
import { changedAccess, UNSECURED } from './access.ts';
import { isSameAddress, withoutAnnouncement } from './announcement.ts';
import { deletionOf, RUNNING_DELETIONS_MAX, withDeletion, withPurge } from './bucket-deletion.ts';
import {
  type BucketProperties,
  type BucketRecord,
  consistencyOf,
  mergedProperties,
  mergedRecord,
  nextRecord,
  staysLinearizable,
} from './bucket-properties.ts';
import {
  type ClusterState,
  type CommandRejection,
  type CommandResult,
  firstRaftId,
  type Member,
  type Origin,
  STARTS_KEPT,
  WAITING_MAX,
} from './cluster-state.ts';
import type {
  AccessCommand,
  AnnounceCommand,
  ApplyCommand,
  BucketCommand,
  Command,
  CreateCommand,
  DeleteBucketCommand,
  DiscardCommand,
  IncarnationCommand,
  IntroduceCommand,
  LocateCommand,
  PurgedCommand,
  ReadmitCommand,
  ReconfigureCommand,
  RetireCommand,
  SettingsCommand,
  StageCommand,
  TouchedCommand,
} from './command.ts';
import { nextIncarnation } from './incarnations.ts';
import { hasEnded } from './member-status.ts';
import { foundingConfiguration, laterRaftId, sameConfiguration, stepProblem } from './metadata-configuration.ts';
import { advanceOwnership, isOwnershipStable, withoutSteps, withStep } from './ownership-change.ts';
import { type ChangedMembers, isSameChange, mayOwn, withChanges, withStaged } from './staged-changes.ts';
import { withEntry } from './with-entry.ts';

/** The maximum number of buckets with properties of their own. */
export const BUCKETS_MAX = 10_000;
const STAGED_MAX = 100;

interface Applied {
  readonly state: ClusterState | undefined;
  readonly result: CommandResult;
}

export function applyCommand(state: ClusterState | undefined, command: Command, index: LogIndex): Applied {
  if (command.kind === 'create')
    return state === undefined ? create(command) : rejected(state, 'exists', state.clusterId);
  if (state === undefined) return rejected(state, 'no-cluster', 'the cluster has not been created');
  switch (command.kind) {
    case 'grant':
      return newIncarnation(state, command, index);
    case 'readmit':
      return readmit(state, command, index);
    case 'reconfigure':
      return reconfigure(state, command);
    case 'introduce':
      return introduce(state, command);
    case 'unreachable':
      return done(advanceOwnership({ ...state, unreachable: command.members }));
    default:
      return once(state, command);
  }
}

/** A command that a member proposes in its own name. Its origin tells a retry from a new command. */
type Proposal = Extract<Command, { readonly origin: Origin }>;

function applyProposal(state: ClusterState, command: Proposal, proposer: Member): Applied {
  switch (command.kind) {
    case 'settings':
      return changeSettings(state, command);
    case 'bucket':
      return changeBucket(state, command);
    case 'touched':
      return markTouched(state, command);
    case 'deleteBucket':
      return deleteBucket(state, command);
    case 'purged':
      return notePurge(state, command, proposer);
    case 'retire':
      return retire(state, command);
    case 'stage':
      return stage(state, command);
    case 'discard':
      return discard(state, command);
    case 'apply':
      return applyStaged(state, command);
    case 'step':
      return done(withStep(state, proposer.number, command));
    case 'access':
      return changeAccess(state, command);
    case 'follow':
      return done({ ...state, follower: command.follower });
    case 'announce':
      return announce(state, command, proposer);
    case 'locate':
      return locate(state, command, proposer);
    default:
      return unreachable(command);
  }
}

function create(command: CreateCommand): Applied {
  const problem = creationProblem(command);
  if (problem !== undefined) return rejected(undefined, 'invalid', problem);
  const first = epoch(1);
  const { cluster, clusterId, secret, n, settings } = command;
  const members = command.members.map((member) => ({
    ...member,
    state: 'active' as const,
    store: '',
    grant: 0 as LogIndex,
    starts: [],
    protocol: 0,
    raft: firstRaftId(member.number),
  }));
  const ownership = command.ownership.map((owners) => ({ owners, since: first }));
  const state = {
    cluster,
    clusterId,
    secret,
    epoch: first,
    n,
    settings,
    members,
    lastNumber: memberNumber(Math.max(...members.map(({ number }) => number))),
    ownership,
    target: undefined,
    waiting: [],
    staged: [],
    metadata: foundingConfiguration(members.map(({ raft }) => raft)),
    buckets: new Map(),
    proposals: new Map(),
    retirements: new Map(),
    access: { ...UNSECURED, isClosed: command.isClosed === true },
  };
  return { state, result: { kind: 'done', epoch: first } };
}

/**
 * Gives a start of a member its incarnation, which is above all its earlier ones. The folder must know the
 * start that got the previous one: otherwise it is an old copy, which has forgotten writes and votes.
 */
function newIncarnation(state: ClusterState, command: IncarnationCommand, index: LogIndex): Applied {
  const member = state.members.find(({ id }) => id === command.member);
  if (member === undefined) return rejected(state, 'unknown-member', `${command.member} is not a member`);
  if (member.state === 'down') return rejected(state, 'removed', `${member.id} was removed as lost by an operator`);
  if (member.store !== '' && member.store !== command.store) {
    return rejected(state, 'other-store', `${member.id} is registered with data folder ${member.store}`);
  }
  const previousStart = member.starts.at(-1);
  if (previousStart === command.start) {
    return { state, result: { kind: 'granted', grant: member.grant, previousStart: member.starts.at(-2) } };
  }
  if (member.starts.includes(command.start))
    return rejected(state, 'superseded', 'a later start of this node holds the grant');
  if (previousStart !== undefined && !command.attempts.includes(previousStart)) {
    const detail = `the latest grant of ${member.id} went to a start that this data folder does not know`;
    return rejected(state, 'restored', detail);
  }
  const incarnation = nextIncarnation(member, index, command.time);
  const starts = [...member.starts, command.start].slice(-STARTS_KEPT);
  const { store, protocol } = command;
  const { host, http, rpc } = command.addresses;
  const isMoved = host !== member.host || http !== member.http || rpc !== member.rpc;
  const granted = withMember(state, { ...member, host, http, rpc, store, ...incarnation, starts, protocol });
  const next = isMoved ? { ...granted, epoch: nextEpoch(state) } : granted;
  return { state: advanceOwnership(next), result: { kind: 'granted', grant: incarnation.grant, previousStart } };
}

function readmit(state: ClusterState, command: ReadmitCommand, index: LogIndex): Applied {
  const { member: id, replaces, store, lostEpoch = 0 } = command;
  const member = state.members.find((other) => other.id === id);
  if (member === undefined) return rejected(state, 'unknown-member', `${id} is not a member`);
  if (member.state === 'down') return rejected(state, 'removed', `${id} was removed as lost by an operator`);
  if (member.store === store) return done(state);
  if (member.store !== replaces && member.store !== '') {
    return rejected(state, 'other-store', `${id} is registered with data folder ${member.store}`);
  }
  const isFirst = member.store === '' && replaces === '';
  if (isFirst) return done(withMember(state, { ...member, store }));
  const later = lostEpoch < state.epoch ? state : { ...state, epoch: epoch(lostEpoch + 1) };
  const next = withoutSteps(later, member.number);
  return done(withMember(next, { ...member, store, starts: [], raft: laterRaftId(index) }));
}

function reconfigure(state: ClusterState, { from, to }: ReconfigureCommand): Applied {
  if (!sameConfiguration(state.metadata, from)) return rejected(state, 'moved', 'the metadata group has been replaced');
  const problem = stepProblem(from, to);
  return problem === undefined ? done({ ...state, metadata: to }) : rejected(state, 'invalid', problem);
}

function changeSettings(state: ClusterState, command: SettingsCommand): Applied {
  const settings = { ...state.settings, ...command.settings };
  const problem = levelProblem(settings, leastN(state));
  if (problem !== undefined) return rejected(state, 'invalid', problem);
  return done({ ...state, settings, epoch: nextEpoch(state) });
}

function changeBucket(state: ClusterState, command: BucketCommand): Applied {
  const { bucket, properties: changes, merges, stamp: timestamp, stage } = command;
  const properties = mergedProperties({}, changes);
  const problem = levelProblem(properties, leastN(state));
  if (problem !== undefined) return rejected(state, 'invalid', problem);
  if (deletionOf(state, bucket) !== undefined) return rejected(state, 'moved', `${bucket} is being deleted`);
  const before = state.buckets.get(bucket);
  // Only a bucket that is converting or linearizable may be set to `refuse` directly. If it is neither, the command was
  // made for a bucket that has been deleted since. It would make a new bucket of that name linearizable, without the
  // check that it is empty (rule convert-when-empty).
  const skipsConversion = properties.conflict === 'refuse' && stage !== 'closed' && before?.conflict !== 'refuse';
  if (skipsConversion && state.deletions?.ended.some((one) => one.bucket === bucket))
    return rejected(state, 'moved', `${bucket} was deleted meanwhile`);
  if (!merges) return setBucket(state, bucket, nextRecord(before, properties, timestamp, stage));
  if (
    consistencyOf(state, bucket) === 'linearizable' &&
    changes.conflict !== undefined &&
    changes.conflict !== 'refuse'
  )
    return rejected(state, 'moved', staysLinearizable(bucket));
  return setBucket(state, bucket, mergedRecord(before, changes, timestamp, stage));
}

function markTouched(state: ClusterState, { bucket, since }: TouchedCommand): Applied {
  const before = state.buckets.get(bucket);
  return before?.touchedSince === undefined
    ? setBucket(state, bucket, { ...before, touchedSince: since })
    : done(state);
}

function setBucket(state: ClusterState, bucket: string, record: BucketRecord | undefined): Applied {
  const buckets = withEntry(state.buckets, bucket, record);
  if (buckets.size > BUCKETS_MAX) return rejected(state, 'invalid', `at most ${BUCKETS_MAX} buckets have properties`);
  return done({ ...state, buckets, epoch: nextEpoch(state) });
}

function deleteBucket(state: ClusterState, { bucket }: DeleteBucketCommand): Applied {
  if (deletionOf(state, bucket) !== undefined) return done(state);
  if (state.deletions?.running.length === RUNNING_DELETIONS_MAX)
    return rejected(state, 'invalid', `at most ${RUNNING_DELETIONS_MAX} buckets can be deleted at a time`);
  return done(withDeletion(state, bucket));
}

function notePurge(state: ClusterState, { bucket, since }: PurgedCommand, member: Member): Applied {
  const deletion = deletionOf(state, bucket);
  return done(deletion?.since === since ? withPurge(state, deletion, member.number) : state);
}

function retire(state: ClusterState, command: RetireCommand): Applied {
  const { member: number, floor, lives } = command;
  if (number > state.lastNumber) return rejected(state, 'unknown-member', `no member has had the number ${number}`);
  if (!hasEnded(state, number, floor)) return rejected(state, 'invalid', `the start with grant ${floor} has not ended`);
  const earlier = state.retirements.get(number);
  const before = earlier?.floor ?? 0;
  if (floor <= before) return rejected(state, 'invalid', `actors up to grant ${before} are retired already`);
  if (!isOwnershipStable(state)) return rejected(state, 'superseded', 'owners are changing');
  if (!isValidRetirement(command, state.ownership.length)) return rejected(state, 'invalid', 'entries of other actors');
  const incarnations = new Map(lives.map((entry) => [entry.member, entry.grant]));
  const isLate =
    lives.length !== state.members.length || state.members.some((one) => incarnations.get(one.number) !== one.grant);
  if (isLate) return rejected(state, 'superseded', 'a member has started since the owners agreed');
  const retirements = new Map(state.retirements).set(number, mergeRetirements(earlier, command));
  return done({ ...state, retirements });
}

/** A node that introduces itself again replaces what it said before. */
function introduce(state: ClusterState, { node }: IntroduceCommand): Applied {
  if (state.members.some(({ id }) => id === node.id)) return rejected(state, 'exists', `${node.id} is a member`);
  const others = state.waiting.filter(({ id }) => id !== node.id);
  if (others.length >= WAITING_MAX) return rejected(state, 'invalid', `${WAITING_MAX} nodes are waiting already`);
  return done({ ...state, waiting: [...others, node] });
}

function stage(state: ClusterState, { change }: StageCommand): Applied {
  const staged = withStaged(state.staged, change);
  if (staged.length > STAGED_MAX) return rejected(state, 'invalid', `at most ${STAGED_MAX} changes at a time`);
  const changed = withChanges(state, staged);
  return typeof changed === 'string'
    ? rejected(state, 'invalid', changed)
    : done({ ...state, staged, epoch: nextEpoch(state) });
}

/** Rejects discarding a change that other staged ones depend on. They would be invalid, and so block all staging. */
function discard(state: ClusterState, { change }: DiscardCommand): Applied {
  const staged = change === undefined ? [] : state.staged.filter((one) => !isSameChange(one, change));
  if (change !== undefined && staged.length === state.staged.length)
    return rejected(state, 'invalid', 'this change is not staged');
  const left = withChanges(state, staged);
  if (staged.length > 0 && typeof left === 'string' && typeof withChanges(state, state.staged) !== 'string')
    return rejected(state, 'invalid', `another staged change needs this one: without it, ${left}`);
  return done({ ...state, staged, epoch: nextEpoch(state) });
}

function applyStaged(state: ClusterState, command: ApplyCommand): Applied {
  if (command.epoch !== state.epoch)
    return rejected(state, 'moved', `planned for epoch ${command.epoch}, but the current epoch is ${state.epoch}`);
  const changed = withChanges(state, state.staged);
  if (typeof changed === 'string') return rejected(state, 'invalid', changed);
  const problem = ownershipProblem(state, changed, command.ownership);
  if (problem !== undefined) return rejected(state, 'invalid', problem);
  const { members, lastNumber, waiting, n } = changed;
  const target = { n, ownership: command.ownership };
  const next = { ...state, members, lastNumber, waiting, n: Math.max(n, state.n), target, staged: [] };
  return done({ ...advanceOwnership(next), epoch: nextEpoch(state) });
}

function changeAccess(state: ClusterState, { change }: AccessCommand): Applied {
  const access = changedAccess(state.access, change);
  return typeof access === 'string' ? rejected(state, 'invalid', access) : done({ ...state, access });
}

function locate(state: ClusterState, { machine }: LocateCommand, member: Member): Applied {
  if (member.machine === machine) return done(state);
  const { machine: _, ...unlocated } = member;
  const located = machine === undefined ? unlocated : { ...unlocated, machine };
  return done({ ...withMember(state, located), epoch: nextEpoch(state) });
}

function announce(state: ClusterState, { announcement }: AnnounceCommand, member: Member): Applied {
  const next = withMember(state, { ...withoutAnnouncement(member), ...announcement });
  // HTTP clients fetch the addresses again when the epoch grows. They do not use the shared port.
  return done(isSameAddress(member.announced, announcement.announced) ? next : { ...next, epoch: nextEpoch(state) });
}

function ownershipProblem(
  state: ClusterState,
  { members, n }: ChangedMembers,
  ownership: OwnershipTable,
): string | undefined {
  if (ownership.length !== state.ownership.length) return `${ownership.length} partitions`;
  const numbers = new Set(members.filter(mayOwn).map(({ number }) => number));
  const areValidOwners = (owners: readonly MemberNumber[]) =>
    owners.length === n && new Set(owners).size === n && owners.every((owner) => numbers.has(owner));
  if (!ownership.every(areValidOwners)) return `owners must be ${n} distinct members that stay`;
  return [state.settings, ...state.buckets.values()].map((levels) => levelProblem(levels, n)).find(Boolean);
}

/** Deduplication: applies a proposal unless it, or a later one of its member, was applied before. */
function once(state: ClusterState, command: Proposal): Applied {
  const { origin } = command;
  const member = state.members.find(({ id }) => id === origin.member);
  if (member === undefined) return rejected(state, 'unknown-member', `${origin.member} is not a member`);
  if (member.starts.at(-1) !== origin.start)
    return rejected(state, 'superseded', 'another start of the member has the grant');
  const last = state.proposals.get(origin.member);
  if (last !== undefined && last.start === origin.start && last.sequence >= origin.sequence) {
    return last.sequence === origin.sequence
      ? { state, result: last.result }
      : rejected(state, 'superseded', 'a later proposal of the member was applied');
  }
  const applied = applyProposal(state, command, member);
  const { start, sequence } = origin;
  const next = applied.state ?? state;
  if (!next.members.some(({ id }) => id === origin.member)) return applied;
  const proposals = new Map(next.proposals).set(origin.member, { start, sequence, result: applied.result });
  return { state: { ...next, proposals }, result: applied.result };
}

function creationProblem({ members, ownership, settings, n }: CreateCommand): string | undefined {
  const numbers = new Set(members.map((member) => member.number));
  const names = new Set(members.map((member) => member.id));
  if (numbers.size !== members.length || names.size !== members.length) return 'members must be distinct';
  if (!isPartitionCount(ownership.length)) return `${ownership.length} partitions`;
  const areValidOwners = (owners: readonly MemberNumber[]) =>
    owners.length > 0 && new Set(owners).size === owners.length && owners.every((owner) => numbers.has(owner));
  return ownership.every(areValidOwners) ? levelProblem(settings, n) : 'owners must be distinct members';
}

/** The lowest N during a change of it: quorums must be possible before and after. */
const leastN = ({ n, target }: ClusterState): number => Math.min(n, target?.n ?? n);

function levelProblem(levels: Pick<BucketProperties, 'r' | 'w' | 'writeR'>, n: number): string | undefined {
  for (const name of ['r', 'w', 'writeR'] as const) {
    const level = levels[name];
    if (level !== undefined && !isWithin(level, n)) return `${name}: expected at most n = ${n}, got ${level}`;
  }
  return undefined;
}

const done = (state: ClusterState): Applied => ({ state, result: { kind: 'done', epoch: state.epoch } });
const withMember = (state: ClusterState, changed: Member): ClusterState => ({
  ...state,
  members: state.members.map((member) => (member.number === changed.number ? changed : member)),
});
const nextEpoch = (state: ClusterState): Epoch => epoch(state.epoch + 1);

function rejected(state: ClusterState | undefined, reason: CommandRejection, detail: string): Applied {
  return { state, result: { kind: 'refused', reason, detail } };
}
