/** The health of the cluster as seen by one node, with the effect and the remedy of each problem. */
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { olderMember } from '../../core/cluster/member-status.ts';
import { concentratedVotes } from '../../core/cluster/voter-spread.ts';
import { type Epoch, epoch, type NodeId } from '../../core/ids.ts';
import { PROTOCOL_VERSION } from '../../platform/rpc/protocol.ts';
import { Availability, type DefaultQuorum, type Share } from './availability.ts';
import { describeFailures } from './failing-requests.ts';
import { capitalised, type Problem } from './problem-text.ts';
import { groupProblems, type HealthContext, memberProblems, ownProblems, transientProblems } from './problems.ts';
import { describeShared, sharedMachines } from './shared-machines.ts';

export interface HealthView {
  readonly node: NodeId;
  /** 0 until the node has the cluster state. */
  readonly epoch: Epoch;
  /** `degraded`: clients are served, but an operator should act. `failing`: some default quorums are missing. */
  readonly status: 'ok' | 'degraded' | 'failing';
  /** A short human-readable summary. Of several problems, it describes the most severe. */
  readonly summary: string;
  /** The most severe first. */
  readonly problems: readonly HealthProblem[];
}

export interface HealthProblem {
  readonly problem: string;
  /** The effect on clients. */
  readonly effect: string;
  /** The remedy. */
  readonly action: string;
}

/** `failing`: some requests with the default quorums fail. `at-risk`: some would fail after one more loss. */
type Severity = 'failing' | 'at-risk' | 'harmless';

interface GradedProblem extends HealthProblem {
  readonly severity: Severity;
  /** The effect without that on reads and writes. May be empty. */
  readonly otherEffect: string;
}

const SEVERITIES: readonly Severity[] = ['failing', 'at-risk', 'harmless'];
const UNAFFECTED = 'reads and writes continue';

export function healthOf(context: HealthContext): HealthView {
  const { node, membership, members } = context;
  const { self } = node;
  const view = node.currentView();
  if (view === undefined) {
    const isWaiting = membership.admission !== undefined;
    const start = 'Start the other nodes, and look at the log of this one if it takes longer than a minute';
    const action = isWaiting ? 'Admit it, or stop it' : (membership.joinProblem?.action ?? start);
    const effect = 'this node serves no requests yet';
    const overall = summarize([
      { severity: 'failing', problem: membership.whyNoView, effect, otherEffect: '', action },
    ]);
    return { node: self, epoch: epoch(0), ...overall };
  }
  const availability = new Availability(view, members);
  const ofMembers = [...memberProblems(context, view), ...transientProblems(context, view)].map((found) => {
    const effects = found.ids.map((id) => impactOf(availability, id));
    const { severity, requests } = bySeverity(effects)[0] ?? { severity: 'harmless', requests: UNAFFECTED };
    return graded(found, severity, requests);
  });
  const isServing = ofMembers.every(({ severity }) => severity !== 'failing');
  // If a majority of the voters' data is lost, that is the cause of all other problems.
  const [lost] = membership.metadata?.lostVoters ?? [];
  const onGroup = lost === undefined ? undefined : impactOf(availability, lost);
  const problems = [
    ...groupProblems(context, view).map((found) =>
      graded(found, onGroup?.severity ?? 'harmless', onGroup?.requests ?? (isServing ? UNAFFECTED : '')),
    ),
    ...ofMembers,
    ...ownProblems(context, view).map((found) => graded(found, 'harmless', '')),
  ];
  const overall = summarize(problems, activityIn(view.state, members), describeFailures(availability, self));
  const shared = sharedMachines(view);
  const advice = shared === undefined ? '' : ` ${describeShared(shared, view.state.ownership.length)}`;
  return {
    node: self,
    epoch: view.epoch,
    ...overall,
    summary: `${overall.summary}${noticeOfThrottling(context)}${advice}${warningOfVotes(view.state)}`,
  };
}

/**
 * Throttling alone is not a problem: a bulk load is queued even on a healthy node. Does not name the buckets, because
 * the reader may have no right to see them.
 */
function noticeOfThrottling({ node: { self }, requests }: HealthContext): string {
  if (!requests.throttled.isOngoing) return '';
  return ` Some requests were throttled in the last minute: \`/v1/cluster/requests\` of ${self} names their buckets.`;
}

function warningOfVotes(state: ClusterState): string {
  const found = concentratedVotes(state);
  if (found === undefined) return '';
  const { domain, name, votes } = found;
  const problem = `The ${domain} ${name} has ${votes} of the ${state.metadata.voters.length} votes`;
  const action = 'The votes spread once all members are up, if the nodes of each machine have the same zone';
  return ` ${problem}, so its loss would stop the metadata group. ${action}.`;
}

function graded({ problem, effect, action }: Problem, severity: Severity, requests: string): GradedProblem {
  return { severity, problem, effect: effect(requests), otherEffect: effect(''), action };
}

/** `work`: the activity to mention when all is well. `failures`: what works and what does not, in an outage. */
function summarize(
  found: readonly GradedProblem[],
  work = '',
  failures?: string,
): Pick<HealthView, 'status' | 'summary' | 'problems'> {
  const inOrder = bySeverity(found);
  const problems = inOrder.map(({ problem, effect, action }) => ({ problem, effect, action }));
  const [worst] = inOrder;
  if (worst === undefined) return { status: 'ok', summary: `All is well${work}.`, problems };
  const others = inOrder.length - 1;
  const more = others === 0 ? '' : ` There ${others === 1 ? 'is 1 more problem' : `are ${others} more problems`}.`;
  const status = worst.severity === 'failing' ? 'failing' : 'degraded';
  const isOutage = status === 'failing' && failures !== undefined;
  const headline = isOutage ? `${failures} ${sentences({ ...worst, effect: worst.otherEffect })}` : sentences(worst);
  return { status, summary: `${headline}${more}`, problems };
}

const bySeverity = <Item extends { readonly severity: Severity }>(items: readonly Item[]): readonly Item[] =>
  SEVERITIES.flatMap((severity) => items.filter((item) => item.severity === severity));

/** A problem that contains a colon becomes a sentence of its own. */
function sentences({ problem, effect, action }: HealthProblem): string {
  const isLong = problem.includes(':');
  // Names of nodes are not capitalized.
  const begin = problem.startsWith('the ') ? capitalised(problem) : problem;
  if (effect === '') return `${begin}. ${action}.`;
  return `${begin}${isLong ? `. ${capitalised(effect)}` : `: ${effect}`}. ${action}.`;
}

function activityIn(state: ClusterState, members: HealthContext['members']): string {
  const { ownership, target, staged, waiting } = state;
  if (target !== undefined || ownership.some(({ change }) => change !== undefined))
    return ', and copies are on their way to other owners';
  if (staged.length > 0) return ', and staged changes wait for `quorate apply`';
  const newcomer = waiting.find(({ id }) => members.statusOf(id) !== 'down');
  if (newcomer !== undefined) return `, and ${newcomer.id} waits to be admitted: \`quorate join ${newcomer.id}\``;
  const older = olderMember(state, PROTOCOL_VERSION);
  return older === undefined ? '' : `, and ${older.id} has yet to be upgraded`;
}

/** The effect on requests for the member's partitions. */
function impactOf(
  availability: Availability,
  owner: NodeId,
): { readonly severity: Severity; readonly requests: string } {
  const failing = availability.quorums
    .map((quorum) => ({ quorum, share: availability.failing(quorum, owner) }))
    .filter(({ share }) => share !== 'none');
  const own = failing.filter(({ quorum }) => quorum.isOwn);
  if (own.length > 0) return { severity: 'failing', requests: failure(own) };
  if (failing.length > 0) {
    const [first, ...others] = failing.map(({ quorum }) => inBuckets(quorum));
    const more = others.length === 0 ? '' : ', and others';
    return { severity: 'failing', requests: `${UNAFFECTED}, except ${first}${more}` };
  }
  const atRisk = availability.quorums.filter((quorum) => quorum.isOwn && availability.isAtRisk(quorum, owner));
  if (atRisk.length === 0) return { severity: 'harmless', requests: UNAFFECTED };
  const [first, second] = atRisk;
  const stopped = second === undefined ? `some ${first?.kind}` : 'some of them';
  return { severity: 'at-risk', requests: `${UNAFFECTED}, but the loss of one more node would stop ${stopped}` };
}

function failure(own: readonly { readonly quorum: DefaultQuorum; readonly share: Share }[]): string {
  const [first, second] = own;
  if (first === undefined) return UNAFFECTED;
  const { kind } = first.quorum;
  const failing = 'with the default quorums fail';
  if (second === undefined)
    return `${first.share} ${kind} ${failing}, and ${kind === 'reads' ? 'writes' : 'reads'} continue`;
  const isSame = first.share === second.share;
  return `${first.share} ${kind} and ${isSame ? '' : `${second.share} `}${second.quorum.kind} ${failing}`;
}

/** Does not name the buckets, because the reader may have no right to see them. */
function inBuckets({ kind, level, isLinearizable, isSloppy }: DefaultQuorum): string {
  if (isLinearizable) return `${kind} in buckets that are linearizable`;
  return `${kind} in buckets with ${kind === 'reads' ? `r=${level}` : `w=${level}${isSloppy ? ' and sloppy=true' : ''}`}`;
}
