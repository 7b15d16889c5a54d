/** The health of the cluster as seen by one node, and for each problem its effect on clients and the remedy. */
import type { ClusterState } from '../core/cluster/cluster-state.ts';
import { olderMember } from '../core/cluster/standing.ts';
import { type Epoch, epoch, type NodeId } from '../core/ids.ts';
import { PROTOCOL_VERSION } from '../protocol.ts';
import { type DefaultQuorum, ServedRequests, type Share } from './served-requests.ts';
import { describeShared, sharedMachines } from './shared-machines.ts';
import {
  groupTroubles,
  memberTroubles,
  ownTroubles,
  passingTroubles,
  type Trouble,
  type Viewpoint,
} from './troubles.ts';

export interface HealthView {
  readonly node: NodeId;
  /** 0 until the node has the cluster state. */
  readonly epoch: Epoch;
  /** `degraded`: clients are served, but an operator should act. `failing`: some requests with the default quorums fail. */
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

/** `failing`: some requests with the default quorums fail. `tight`: some would fail after one more loss. */
type Gravity = 'failing' | 'tight' | 'calm';

interface GradedProblem extends HealthProblem {
  readonly gravity: Gravity;
}

const GRAVITIES: readonly Gravity[] = ['failing', 'tight', 'calm'];
const GO_ON = 'reads and writes continue';

export function healthOf(here: Viewpoint): HealthView {
  const { node, membership, members } = here;
  const { self } = node;
  const view = node.currentView();
  if (view === undefined) {
    const isWaiting = membership.admission !== undefined;
    const start = 'Start the other nodes, and look at the log of this one if it takes longer than a minute';
    const action = isWaiting ? 'Admit it, or stop it' : (membership.obstacle?.action ?? start);
    const effect = 'this node serves no requests yet';
    return {
      node: self,
      epoch: epoch(0),
      ...judged([{ gravity: 'failing', problem: membership.whyNoView, effect, action }]),
    };
  }
  const served = new ServedRequests(view, members);
  const ofMembers = [...memberTroubles(here, view), ...passingTroubles(here, view)].map((trouble) => {
    const effects = trouble.ids.map((id) => onRequests(served, id));
    const { gravity, requests } = byGravity(effects)[0] ?? { gravity: 'calm', requests: GO_ON };
    return graded(trouble, gravity, requests);
  });
  const isServing = ofMembers.every(({ gravity }) => gravity !== 'failing');
  // If a majority of the voters' data is lost, that is the cause of all other problems.
  const [lost] = membership.metadata?.lostVoters ?? [];
  const onGroup = lost === undefined ? undefined : onRequests(served, lost);
  const problems = [
    ...groupTroubles(here, view).map((trouble) =>
      graded(trouble, onGroup?.gravity ?? 'calm', onGroup?.requests ?? (isServing ? GO_ON : '')),
    ),
    ...ofMembers,
    ...ownTroubles(here, view).map((trouble) => graded(trouble, 'calm', '')),
  ];
  const judgement = judged(problems, workIn(view.state, members));
  const shared = sharedMachines(view);
  const advice = shared === undefined ? '' : ` ${describeShared(shared, view.state.ownership.length)}`;
  return { node: self, epoch: view.epoch, ...judgement, summary: `${judgement.summary}${advice}` };
}

function graded({ problem, effect, action }: Trouble, gravity: Gravity, requests: string): GradedProblem {
  return { gravity, problem, effect: effect(requests), action };
}

/** `work`: the activity to mention when all is well. */
function judged(found: readonly GradedProblem[], work = ''): Pick<HealthView, 'status' | 'summary' | 'problems'> {
  const inOrder = byGravity(found);
  const problems = inOrder.map(({ problem, effect, action }) => ({ problem, effect, action }));
  const [gravest] = inOrder;
  if (gravest === undefined) return { status: 'ok', summary: `All is well${work}.`, problems };
  const others = inOrder.length - 1;
  const more = others === 0 ? '' : ` There ${others === 1 ? 'is 1 more problem' : `are ${others} more problems`}.`;
  const status = gravest.gravity === 'failing' ? 'failing' : 'degraded';
  return { status, summary: `${sentences(gravest)}${more}`, problems };
}

const byGravity = <Item extends { readonly gravity: Gravity }>(items: readonly Item[]): readonly Item[] =>
  GRAVITIES.flatMap((gravity) => items.filter((item) => item.gravity === gravity));

/** A problem that contains a colon becomes a sentence of its own. */
function sentences({ problem, effect, action }: HealthProblem): string {
  const isLong = problem.includes(':');
  // Names of nodes are not capitalized.
  const begin = problem.startsWith('the ') ? capitalised(problem) : problem;
  return `${begin}${isLong ? `. ${capitalised(effect)}` : `: ${effect}`}. ${action}.`;
}

const capitalised = (text: string): string => `${text.slice(0, 1).toUpperCase()}${text.slice(1)}`;

function workIn(state: ClusterState, members: Viewpoint['members']): string {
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
function onRequests(served: ServedRequests, owner: NodeId): { readonly gravity: Gravity; readonly requests: string } {
  const failing = served.quorums
    .map((quorum) => ({ quorum, share: served.failing(quorum, owner) }))
    .filter(({ share }) => share !== 'none');
  const own = failing.filter(({ quorum }) => quorum.isOwn);
  if (own.length > 0) return { gravity: 'failing', requests: failure(own) };
  if (failing.length > 0) {
    const [first, ...others] = failing.map(({ quorum }) => inBuckets(quorum));
    const more = others.length === 0 ? '' : ', and others';
    return { gravity: 'failing', requests: `${GO_ON}, except ${first}${more}` };
  }
  const tight = served.quorums.filter((quorum) => quorum.isOwn && served.hangsByOne(quorum, owner));
  if (tight.length === 0) return { gravity: 'calm', requests: GO_ON };
  const [first, second] = tight;
  const stopped = second === undefined ? `some ${first?.kind}` : 'some of them';
  return { gravity: 'tight', requests: `${GO_ON}, but the loss of one more node would stop ${stopped}` };
}

function failure(own: readonly { readonly quorum: DefaultQuorum; readonly share: Share }[]): string {
  const [first, second] = own;
  if (first === undefined) return GO_ON;
  const { kind } = first.quorum;
  const failing = 'with the default quorums fail';
  if (second === undefined)
    return `${first.share} ${kind} ${failing}, and ${kind === 'reads' ? 'writes' : 'reads'} continue`;
  const isSame = first.share === second.share;
  return `${first.share} ${kind} and ${isSame ? '' : `${second.share} `}${second.quorum.kind} ${failing}`;
}

/** Does not name the buckets, because the reader may have no right to see them. */
const inBuckets = ({ kind, level, isLinearizable }: DefaultQuorum): string =>
  `${kind} in buckets ${isLinearizable ? 'that are linearizable' : `with ${kind === 'reads' ? 'r' : 'w'}=${level}`}`;
