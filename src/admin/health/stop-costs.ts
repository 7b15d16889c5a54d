/** The quorums that a stop would cost, so that an operator can wait for other nodes first. */

import type { ClusterState, Member } from '../../core/cluster/cluster-state.ts';
import type { NodeId } from '../../core/ids.ts';
import { byNumber, defaultLevels, hasQuorum, named, type Reachability } from '../seen-members.ts';

export interface Stop {
  readonly self: NodeId;
  /** This node, and the processes that stop together with it. */
  readonly stopping: readonly Member[];
  readonly state: ClusterState;
}

/** Both members serve, but no message of `from` arrives at `to`. Neither can call the other: a reply is lost too. */
export interface BrokenLink {
  readonly from: Member;
  readonly to: Member;
}

export interface StopCosts {
  /** Unreachable members and broken links that could keep a quorum, with what depends on them, as text. */
  readonly waitsFor: readonly string[];
  /**
   * Partitions with too few owners to keep the cluster's own levels without this node, whichever nodes are back. Of the
   * processes that stop together, only one counts a partition.
   */
  readonly withoutQuorum: number;
}

/** The owners of a partition on each side of an ownership change. Each side needs a quorum. */
type Sides = readonly (readonly Member[])[];

const NO_MAJORITY = 'the metadata group has no majority';
/** With a faulty switch there may be hundreds. */
const NAMED_LINKS_MAX = 4;

/** `reach`: as seen by this node. */
export function costsOfStop(stop: Stop, reach: Reachability, links: readonly BrokenLink[]): StopCosts {
  const { self, stopping, state } = stop;
  const stops = (member: Member): boolean => stopping.includes(member);
  const atBest: Reachability = { zone: reach.zone, isUnavailable: stops };
  const now = without(reach, stopping);
  const partitions = ownedSides(stop);
  const lacksQuorum = (owners: readonly Member[]): boolean =>
    [state.settings.r, state.settings.w].some((level) => !hasQuorum(level, owners, atBest));
  return {
    waitsFor: [...awaitedMembers(stop, partitions, atBest, now), ...awaitedLinks(stop, partitions, now, links)],
    withoutQuorum: partitions.filter((sides) => sides.some(lacksQuorum) && sides.flat().find(stops)?.id === self)
      .length,
  };
}

function awaitedMembers(
  { self, state }: Stop,
  partitions: readonly Sides[],
  atBest: Reachability,
  now: Reachability,
): readonly string[] {
  const losesQuorum = quorumLoss(state, atBest, now);
  const lost = partitions.map((sides) => sides.filter(losesQuorum)).filter((sides) => sides.length > 0);
  const voters = votersOf(state);
  const waitFor = (those: readonly Member[], what: string): string => {
    const ids = those.filter((one) => !atBest.isUnavailable(one) && now.isUnavailable(one)).map(({ id }) => id);
    return `${[...new Set(ids)].join(' and ')} to be back: without ${self}, ${what} until then`;
  };
  return [
    ...(lost.length === 0 ? [] : [waitFor(lost.flat(2), `${lost.length} partitions have no quorum`)]),
    ...(hasMajority(voters, atBest) && !hasMajority(voters, now) ? [waitFor(voters, NO_MAJORITY)] : []),
  ];
}

/**
 * That this node reaches the others does not mean that they reach each other: a DNS cache may still hide the new address
 * of one from another. Any node coordinates requests, so the quorums are judged from both ends of each broken link.
 */
function awaitedLinks(
  { self, state }: Stop,
  partitions: readonly Sides[],
  now: Reachability,
  links: readonly BrokenLink[],
): readonly string[] {
  const voters = votersOf(state);
  const isVoter = voters.some(({ id }) => id === self);
  const lost = new Set<Sides>();
  const awaited = new Set<BrokenLink>();
  for (const member of new Set(links.flatMap(({ from, to }) => [from, to]))) {
    const own = links.filter(({ from, to }) => from === member || to === member);
    const farEnd = ({ from, to }: BrokenLink): Member => (from === member ? to : from);
    const mended = { ...now, zone: member.zone };
    const broken = without(mended, own.map(farEnd));
    const losesQuorum = quorumLoss(state, mended, broken);
    const lostHere = partitions.filter((sides) => sides.some(losesQuorum));
    const losesMajority =
      isVoter && voters.includes(member) && hasMajority(voters, mended) && !hasMajority(voters, broken);
    const needed = new Set([...lostHere.flat(2), ...(losesMajority ? voters : [])]);
    for (const sides of lostHere) lost.add(sides);
    for (const link of own) if (needed.has(farEnd(link))) awaited.add(link);
  }
  if (awaited.size === 0) return [];
  const what = lost.size === 0 ? NO_MAJORITY : `${lost.size} partitions have no quorum`;
  return [`${describeLinks([...awaited])}: without ${self}, ${what} on some nodes until then`];
}

function describeLinks(links: readonly BrokenLink[]): string {
  const texts = links.slice(0, NAMED_LINKS_MAX).map(({ from, to }) => `${from.id} to reach ${to.id}`);
  return [...texts, ...(links.length > texts.length ? [`${links.length - texts.length} more`] : [])].join(', and ');
}

function without({ zone, isUnavailable }: Reachability, members: readonly Member[]): Reachability {
  return { zone, isUnavailable: (member) => members.includes(member) || isUnavailable(member) };
}

/** Returns a test of whether owners have one of the default quorums in the `better` case, but not in the `worse`. */
function quorumLoss(state: ClusterState, better: Reachability, worse: Reachability) {
  const levels = [...defaultLevels(state)];
  return (owners: readonly Member[]): boolean =>
    levels.some((level) => hasQuorum(level, owners, better) && !hasQuorum(level, owners, worse));
}

/** For each partition, the sides on which this node is an owner. */
function ownedSides({ self, state: { ownership, members } }: Stop): readonly Sides[] {
  const known = new Map(members.map(byNumber));
  return ownership.map(({ owners, change }) =>
    [owners, change?.others ?? []]
      .map((side) => named(side, known))
      .filter((side) => side.some(({ id }) => id === self)),
  );
}

function votersOf({ members, metadata }: ClusterState): readonly Member[] {
  return members.filter(({ raft }) => metadata.voters.includes(raft));
}

function hasMajority(voters: readonly Member[], { isUnavailable }: Reachability): boolean {
  return voters.filter((voter) => !isUnavailable(voter)).length > voters.length / 2;
}
