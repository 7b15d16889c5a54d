/**
 * The kinds of problems that a cluster can have, as seen by one node, in a table. `quorate status`, `/readyz`, rejected
 * requests and `/v1/cluster/health` all use its texts. Problems contain no figures, so that equal ones can be counted.
 */

import type { Member } from '../../core/cluster/cluster-state.ts';
import { byEntry } from '../../core/cluster/processes.ts';
import { withChanges } from '../../core/cluster/staged-changes.ts';
import type { NodeId } from '../../core/ids.ts';
import { formatList } from '../../core/lists.ts';
import { readableDuration } from '../../core/text/readable-duration.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { SKEW_MS_MAX } from '../../replication/membership/failure-detection/peer-clocks.ts';
import type { Membership } from '../../replication/membership/membership.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { CATCHING_UP } from '../../replication/membership/serving-state.ts';
import { expiresLate } from '../../replication/replica/expiry/late-expiry.ts';
import type { RequestHistory } from '../request-history.ts';
import type { SeenMember, SeenMembers } from '../seen-members.ts';
import { hasCorruptReplicas, ownersAhead } from '../sync-view.ts';
import { Findings, findingProblem } from './findings.ts';
import { type Outage, outagesOf } from './outages.ts';
import { joinEffects, type Problem } from './problem-text.ts';

export interface HealthContext {
  readonly node: CoordinatorDeps;
  readonly membership: Membership;
  readonly members: SeenMembers;
  readonly requests: Pick<RequestHistory, 'areMissed' | 'throttled'>;
  readonly follower: { readonly lagMs: number };
}

/** A restart of the follower takes less, and whatever stops the backup shows within a minute. */
const FOLLOWER_LAG_MS_MAX = 50_000;

/** A kind of problem. `id`: the affected node. */
interface ProblemKind<Subject> {
  readonly applies: (subject: Subject, view: MembershipView) => boolean;
  readonly problem: (id: NodeId, subject: Subject) => string;
  /** The effect on clients. `requests`: the effect on reads and writes, as text. Default: no other effect. */
  readonly effect?: (requests: string, id: NodeId, view: MembershipView, subject: Subject) => string;
  readonly action: (id: NodeId, subject: Subject, view: MembershipView) => string;
}

type ProblemKinds<Subject> = Readonly<Record<string, ProblemKind<Subject>>>;

const GROUP: ProblemKinds<HealthContext> = {
  'skipped-release': {
    applies: ({ membership }) => membership.upgradeObstacle !== undefined,
    problem: (_, { membership }) => membership.upgradeObstacle?.problem ?? '',
    effect: () => 'this node accepts no writes',
    action: (_, { membership }) => membership.upgradeObstacle?.action ?? '',
  },
  leaderless: {
    applies: ({ membership }) => membership.metadata?.whyNoLeader !== undefined,
    problem: (_, { membership }) => membership.metadata?.whyNoLeader ?? '',
    effect: (requests) => joinEffects(requests, 'members, settings and tokens cannot be changed'),
    action: (_, { membership }) => membership.leaderAdvice,
  },
  'old-tokens': {
    applies: ({ membership }, { state }) =>
      membership.metadata?.whyNoLeader !== undefined && state.access.tokens.length > 0,
    problem: () => 'a token that was removed meanwhile may still be accepted',
    effect: () => 'clients with such a token may still have access here',
    action: () => 'Bring back the leader of the metadata group: then this node learns of the removal',
  },
};

type JudgedMember = SeenMember & {
  /** A finding or a misconfiguration tells why it seems down, silent or stalled. */
  readonly isExplained: boolean;
  /** The cause and the remedy, if it seems down because of a wrong address or secret. */
  readonly misconfiguration: string | undefined;
  /** The metadata group has the majority that a replacement needs. */
  readonly canReplace: boolean;
  readonly all: readonly SeenMember[];
};

const WITHOUT_MAJORITY = 'Use `quorate recover` only if at least half of the voting nodes are lost for good';

const REPLACE_EACH = 'Replace each one that is lost for good: `quorate replace --dead ID --with ID`';

const ifLost = (id: NodeId, { canReplace }: JudgedMember): string =>
  canReplace ? `If it is lost for good, replace it: \`quorate replace --dead ${id} --with ID\`` : WITHOUT_MAJORITY;

/** A sentence on undoing the join of those that are still joining. Empty if there are none, or `n` needs them. */
function orLeave(ids: readonly NodeId[], hasMajority: boolean, view: MembershipView): string {
  const joining = ids.filter((id) => view.member(id)?.state === 'joining');
  const changes = joining.map((id) => ({ kind: 'leave', id }) as const);
  if (!hasMajority || joining.length === 0 || typeof withChanges(view.state, changes) === 'string') return '';
  return `Or undo the join: ${formatList([...joining.map((id) => `\`quorate leave ${id}\``), '`quorate apply`'])}. `;
}

const seemsStopped = ({ seen, misconfiguration }: JudgedMember): boolean =>
  seen === 'down' && misconfiguration === undefined;

const isUnreachable = ({ seen, member, neededRelease, isExplained }: JudgedMember): boolean =>
  seen === 'down' && !isExplained && member.grant !== 0 && !isRestored(member) && neededRelease === undefined;

const MEMBERS: ProblemKinds<JudgedMember> = {
  'too-old': {
    applies: ({ neededRelease }) => neededRelease !== undefined,
    problem: (id, { neededRelease }) =>
      `${id} runs a release before ${neededRelease}, which is incompatible with this one`,
    action: (id, { neededRelease }) =>
      `Upgrade ${id} to ${neededRelease} first. If this node cannot serve until then, return it to ${neededRelease}`,
  },
  misconfigured: {
    applies: ({ misconfiguration }) => misconfiguration !== undefined,
    problem: (id) => `${id} is unreachable`,
    effect: (requests, id, view) => withTransfers(requests, [id], view),
    action: (_, { misconfiguration = '' }) => misconfiguration,
  },
  'not-started': {
    applies: (one) => seemsStopped(one) && one.member.grant === 0 && one.neededRelease === undefined,
    problem: (id) => `${id} was admitted, but has not started yet`,
    action: (id, { canReplace }) =>
      canReplace
        ? `Start ${id}, or put another node in its place: \`quorate replace --dead ${id} --with ID\``
        : `Start ${id}`,
  },
  'not-restored': {
    applies: (one) => seemsStopped(one) && isRestored(one.member),
    problem: (id) => `${id} has not started since the cluster was restored`,
    action: (id, one) =>
      `Start ${id}, with the folder that \`quorate restore\` has made for it, or an empty one. ${ifLost(id, one)}`,
  },
  down: {
    applies: isUnreachable,
    problem: (id) => `${id} is unreachable`,
    effect: (requests, id, view) => withTransfers(requests, [id], view),
    action: (id, one, view) =>
      isOneOfSeveral(id, view)
        ? `See the log of its machine, which restarts ${id} after a crash. If ${id} was drained and stopped, restart \`quorate start\` there. If \`processes\` was lowered, raise it again until \`quorate leave ${id}\` has finished`
        : `Start ${id} again, even if its data is lost. ${orLeave([id], one.canReplace, view)}${ifLost(id, one)}`,
  },
  'lost-folder': {
    applies: ({ hasLostFolder }) => hasLostFolder,
    problem: (id) => `${id} has lost its data folder`,
    action: () => 'Wait. Once the metadata group has a leader, the node fetches its data from the others',
  },
  silent: {
    applies: ({ seen, hasLostFolder, isExplained }) => seen === 'suspect' && !hasLostFolder && !isExplained,
    problem: (id) => `${id} is connected but not responding: it hangs or is still starting`,
    action: (id, _, view) =>
      isOneOfSeveral(id, view)
        ? `Wait a minute: its machine restarts ${id} if it hangs. If that does not happen, see the log there`
        : `Wait a moment if ${id} has just been started. If it responds to \`quorate status --node ${id}\`, check its network. If not, restart it`,
  },
  'disk-hangs': {
    applies: ({ seen, condition, isExplained }) => seen === 'stalled' && condition.isStalled === true && !isExplained,
    problem: (id) => `the disk of ${id} hangs`,
    action: (id) => `Check the disk of ${id}`,
  },
  slow: {
    applies: ({ seen, condition, isExplained }) => seen === 'stalled' && condition.isStalled !== true && !isExplained,
    problem: (id) => `${id} does not respond to requests`,
    action: (id) => `Check the load and the disk of ${id}`,
  },
  'disk-full': {
    applies: ({ isUp, condition }) => isUp && condition.isFull === true,
    problem: (id) => `the disk of ${id} is full: it accepts only deletes`,
    action: (id) => `Free some space on the disk of ${id}, or delete keys`,
  },
  'moves-lack-space': {
    applies: ({ isUp, condition, member: { id } }, view) =>
      isUp && condition.movesLackSpace === true && view.partitionsOf(id).some((one) => view.mayPostponeFetch(id, one)),
    problem: (id) => `copies that move to ${id} wait for space on its disk`,
    action: (id) => `Free some space on the disk of ${id}, add a node, or undo the change`,
  },
  'wrong-clock': {
    applies: ({ isUp, clockSkewMs }) => isUp && Math.abs(clockSkewMs) > SKEW_MS_MAX,
    problem: (id) => `the clock of ${id} disagrees with those of most nodes`,
    effect: (requests, id, _, { clockSkewMs }) =>
      joinEffects(
        requests,
        `it is ${readableDuration(Math.abs(clockSkewMs))} ${clockSkewMs > 0 ? 'ahead' : 'behind'}, and ${id} uses the time of the others`,
      ),
    action: (id) => `Synchronise the clock of ${id} (NTP)`,
  },
  'repair-waits': {
    applies: (one) => repairWaitsFor(one, one.all).length > 0,
    problem: (id, one) =>
      `the repair of damaged records on ${id} waits for ${formatList(repairWaitsFor(one, one.all))}`,
    effect: (requests, id) => joinEffects(requests, `no node can finish copying their partitions from ${id}`),
    action: (_, one) => {
      const [first, ...others] = repairWaitsFor(one, one.all);
      return first !== undefined && others.length === 0
        ? `Start ${first}, which may have copies of them. ${ifLost(first, one)}`
        : `Start them: each may have copies of the records. ${one.canReplace ? REPLACE_EACH : WITHOUT_MAJORITY}`;
    },
  },
  'catching-up': {
    applies: ({ isUp, condition }) => isUp && condition.isCatchingUp === true,
    problem: (id) => `${id} ${CATCHING_UP}`,
    action: () => 'Wait. If it takes minutes, start the nodes that `quorate catch-up` names',
  },
};

/** Transient states of members. They are not reported as problems, although requests may fail meanwhile. */
const TRANSIENT: ProblemKinds<SeenMember> = {
  'given-up': {
    applies: ({ member }, view) => member.state === 'down' && view.partitionsOf(member.id).length > 0,
    problem: (id) => `${id} was removed as lost; other nodes are still copying its partitions`,
    action: () => 'Wait. `quorate status --wait` shows the progress',
  },
  'without-grant': {
    applies: ({ member, isUp, hasIncarnation }) => member.state !== 'down' && isUp && !hasIncarnation,
    problem: (id) => `${id} has started, and may not coordinate writes yet`,
    action: () => 'Wait. The leader of the metadata group allows it, as soon as there is a leader',
  },
};

/** Problems of this node's data, its clients, its hints and its hybrid clock, which no other node can see. */
const OWN: ProblemKinds<HealthContext> = {
  'damaged-hints': {
    applies: ({ node }) => node.hints.damaged.count > 0,
    problem: (id) => `${id} cannot read some writes that it keeps for other nodes`,
    effect: () => 'each may be the only copy of an acknowledged write',
    action: (id) =>
      `Check the disk of ${id}. If that lasts, replace its data folder once \`/v1/cluster/hints\` has no targets`,
  },
  'corrupt-copies': {
    applies: ({ node }) => hasCorruptReplicas(node),
    problem: (id) => `values on ${id} differ from those of another owner, and repairs do not help`,
    effect: () => 'reads may show either value',
    action: (id) => `Look at the log of ${id}, check the disks of both, and replace the data folder on the bad one`,
  },
  'damaged-records': {
    applies: ({ node }) => node.replicas.damaged.count > 0,
    problem: (id) => `the disk of ${id} has damaged records`,
    effect: () => 'other owners serve these keys until they are restored',
    action: (id) => `Start all members, and check the disk of ${id}`,
  },
  unfollowed: {
    applies: ({ follower }) => follower.lagMs > FOLLOWER_LAG_MS_MAX,
    problem: (id) => `${id} knows of no recent moment that can be restored from the continuous backup`,
    effect: () => 'mistakes that happen now may be impossible to undo',
    action: () =>
      'Start `quorate backup FOLDER --follow`, or look at its output. If it is not wanted, run `quorate backup --unfollow`',
  },
  'hints-full': {
    applies: ({ node: { hints } }) => hints.bytes >= 0.9 * hints.bytesMax,
    problem: (id) => `${id} has almost no room left for hints for unreachable nodes`,
    effect: () => 'writes that need it as a fallback will be refused',
    action: () => 'Start the nodes that are down, or raise `limits.hintBytes`',
  },
  'missed-requests': {
    applies: ({ requests }) => requests.areMissed,
    problem: (id) => `${id} refuses many requests, or times out`,
    effect: () => 'in the last minute, at least one in ten of its requests ended with the status 429 or 504',
    action: (id) =>
      `Have clients use all nodes, and add nodes if all are busy. \`/v1/cluster/requests\` of ${id} names the buckets`,
  },
  behind: {
    applies: ({ node }) => ownersAhead(node).length > 0,
    problem: (id, { node }) => `${id} has lacked data of ${ownersAhead(node).join(', ')} for minutes`,
    effect: () => 'reads with r=1 may show old values',
    action: (id) => `Look at the log, the load and the network of ${id}`,
  },
  'late-expiry': {
    applies: ({ node }) => expiresLate(node.hlc),
    problem: (id) => `the time of ${id} was set back`,
    effect: (_, __, ___, { node }) => {
      const lead = readableDuration(node.hlc.leadMs);
      return `new values and locks expire ${lead} late; the delay shrinks, and ends in about ${lead}`;
    },
    action: () =>
      "Check the clocks, and wait: a restart does not help. For a step of years, see the package's docs/troubleshooting.md#the-time-was-set-back",
  },
  draining: {
    applies: ({ membership }) => membership.isDraining,
    problem: (id) => `${id} is about to stop`,
    effect: () => 'it still serves, but load balancers send it no more requests',
    action: () => 'Stop it, or keep it with `quorate drain --cancel`',
  },
};

/** The problems of the cluster. Empty when all is well, and until the node has the cluster state. */
export function problemTexts(context: HealthContext): readonly string[] {
  const view = context.node.currentView();
  if (view === undefined) return [];
  return [...groupProblems(context, view), ...memberProblems(context, view)].map(({ problem }) => problem);
}

export function groupProblems(context: HealthContext, view: MembershipView): readonly Problem[] {
  return findProblems(GROUP, context.node.self, context, view);
}

export function findingsOf({ node, membership, members }: HealthContext): Findings {
  return new Findings(node.self, remainingOf(members), membership.vitals.reports());
}

export function memberProblems(context: HealthContext, view: MembershipView): readonly Problem[] {
  const findings = findingsOf(context);
  const canReplace = hasMajority(context);
  const all = remainingOf(context.members);
  const judged = all.map((one) => {
    const isDown = one.seen === 'down' && one.neededRelease === undefined;
    const misconfiguration = isDown ? context.membership.misconfigurationOf(one.member.id) : undefined;
    return {
      ...one,
      isExplained: misconfiguration !== undefined || findings.explains(one),
      misconfiguration,
      canReplace,
      all,
    };
  });
  // A member that is known to run shows that its zone and its machine are not lost.
  const outages = outagesOf(judged.filter(hasServed).map((one) => ({ ...one, isUp: one.isUp || one.isExplained })));
  const others = judged.filter(({ member }) => !outages.some(({ nodes }) => nodes.includes(member.id)));
  const down = others.filter((one) => isUnreachable(one) && hasServed(one) && !isOneOfSeveral(one.member.id, view));
  const together = down.length > 1 ? down : [];
  return [
    ...outages.map((outage) => outageProblem(outage, canReplace, view)),
    ...(together.length > 0 ? [unreachableProblem(together, canReplace, view)] : []),
    ...others
      .filter((one) => !together.includes(one))
      .flatMap((one) => findProblems(MEMBERS, one.member.id, one, view)),
    ...findings.all.map(findingProblem),
  ];
}

/**
 * Whether this node reaches a leader, or enough voters to elect one. That it leads itself proves nothing, because a
 * leader steps down only an election timeout after it has lost its majority.
 */
function hasMajority({ node, membership, members }: HealthContext): boolean {
  const up = members.all().flatMap(({ member, isUp }) => (isUp ? [member.id] : []));
  if (up.some((id) => id === membership.leader && id !== node.self)) return true;
  const voters = membership.metadata?.voters ?? [];
  return voters.filter((id) => up.includes(id)).length > voters.length / 2;
}

/** The unreachable members for which the member's repair of damaged records waits. Even a non-owner may have hints. */
export function repairWaitsFor({ isUp, condition }: SeenMember, all: readonly SeenMember[]): readonly NodeId[] {
  if (!isUp || condition.repairAwaitsMembers !== true) return [];
  return all.filter((one) => !one.isUp && one.member.state !== 'down').map(({ member }) => member.id);
}

const remainingOf = (members: SeenMembers): readonly SeenMember[] =>
  members.all().filter(({ member }) => member.state !== 'down');

/** Whether no other cause is known for the member's silence. */
const hasServed = ({ member, neededRelease, hasLostFolder }: SeenMember): boolean =>
  member.grant !== 0 && !isRestored(member) && neededRelease === undefined && !hasLostFolder;

/** Several unreachable nodes are one problem, because requests fail for their joint absence. */
function unreachableProblem(down: readonly SeenMember[], canReplace: boolean, view: MembershipView): Problem {
  const ids = down.map(({ member }) => member.id);
  return {
    ids,
    problem: `${formatList(ids)} are unreachable`,
    effect: (requests) => withTransfers(requests, ids, view),
    action: `Start them again, or repair the link to them. ${orLeave(ids, canReplace, view)}${canReplace ? REPLACE_EACH : WITHOUT_MAJORITY}`,
  };
}

function outageProblem({ name, nodes, members }: Outage, canReplace: boolean, view: MembershipView): Problem {
  const replace = 'Replace the nodes only if they are lost for good';
  return {
    ids: nodes,
    problem: `${name} cannot be reached (${members})`,
    effect: (requests) => requests,
    action: `Repair the link, or start the nodes there. Waiting loses no data: both sides catch up afterwards. ${orLeave(nodes, canReplace, view)}${canReplace ? replace : WITHOUT_MAJORITY}`,
  };
}

export function transientProblems({ members }: HealthContext, view: MembershipView): readonly Problem[] {
  return members.all().flatMap((one) => findProblems(TRANSIENT, one.member.id, one, view));
}

export function ownProblems(context: HealthContext, view: MembershipView): readonly Problem[] {
  return findProblems(OWN, context.node.self, context, view);
}

function findProblems<Subject>(
  kinds: ProblemKinds<Subject>,
  id: NodeId,
  subject: Subject,
  view: MembershipView,
): readonly Problem[] {
  return Object.values(kinds)
    .filter(({ applies }) => applies(subject, view))
    .map(({ problem, effect = (requests) => requests, action }) => ({
      ids: [id],
      problem: problem(id, subject),
      effect: (requests) => effect(requests, id, view, subject),
      action: action(id, subject, view),
    }));
}

/** Whether the member is one of several processes of a machine that are members. */
const isOneOfSeveral = (id: NodeId, { state }: MembershipView): boolean =>
  byEntry(state.members).some((nodes) => nodes.length > 1 && nodes.some((node) => node.id === id));

/** Whether the member comes from a backup of the cluster, and has not started with a data folder yet. */
const isRestored = ({ grant: incarnation, store }: Member): boolean => incarnation !== 0 && store === '';

function withTransfers(requests: string, ids: readonly NodeId[], view: MembershipView): string {
  const awaited = ids.filter((id) => isMoving(id, view));
  return awaited.length === 0 ? requests : joinEffects(requests, `pending transfers wait for ${formatList(awaited)}`);
}

function isMoving(id: NodeId, view: MembershipView): boolean {
  const { ownership, target } = view.state;
  const number = view.member(id)?.number;
  return ownership.some(({ owners, change }, index) => {
    const next = change?.others ?? target?.ownership[index] ?? owners;
    return String(next) !== String(owners) && [...owners, ...next].some((owner) => owner === number);
  });
}
