/** Whether the metadata group keeps a majority of its voters if one whole machine or zone is lost. */
import { occurrences, sum } from '../lists.ts';
import type { Location } from '../ring/location.ts';
import type { ClusterState, Member } from './cluster-state.ts';
import { locationOf } from './member-location.ts';

type FailureDomain = keyof Location;
const DOMAINS: readonly FailureDomain[] = ['machine', 'zone'];

/** The kinds of failure domain of which these voters can lose any one. */
export function survivedDomains(voters: readonly Member[]): readonly FailureDomain[] {
  return DOMAINS.filter((domain) => Math.max(...countsBy(domain, voters).values()) < voters.length / 2);
}

export interface ConcentratedVotes {
  readonly domain: FailureDomain;
  readonly name: string;
  readonly votes: number;
}

/** A machine or zone with a majority of the votes, although the active members could share them so that none has. */
export function concentratedVotes({
  members,
  metadata,
}: Pick<ClusterState, 'members' | 'metadata'>): ConcentratedVotes | undefined {
  const size = metadata.voters.length;
  const minority = Math.ceil(size / 2) - 1;
  const voters = members.filter(({ raft }) => metadata.voters.includes(raft));
  const active = members.filter(({ state }) => state === 'active');
  for (const domain of DOMAINS) {
    const seats = sum([...countsBy(domain, active).values()].map((count) => Math.min(count, minority)));
    for (const [name, votes] of countsBy(domain, voters))
      if (votes > size / 2 && seats >= size) return { domain, name, votes };
  }
  return undefined;
}

const countsBy = (domain: FailureDomain, members: readonly Member[]) =>
  occurrences(members.map((member) => locationOf(member)[domain]));
