/**
 * Majorities of a configuration.
 *
 * - A majority of n voters is floor(n / 2) + 1 of them, so any two majorities share a voter.
 * - A joint configuration decides only with a majority of `voters` and one of `outgoing` (joint consensus, Raft 6).
 * - An empty set agrees to everything. So a configuration without `outgoing` needs just the majority of its voters.
 */
import type { Configuration, RaftId } from './types.ts';

type VoterSets = Pick<Configuration, 'voters' | 'outgoing'>;

export type VoteResult = 'won' | 'pending' | 'lost';

/** The highest number that a majority of each set has reached; Infinity if both sets are empty. */
export function reachedByQuorum({ voters, outgoing }: VoterSets, reached: (id: RaftId) => number): number {
  return Math.min(reachedByMajority(voters, reached), reachedByMajority(outgoing, reached));
}

/** `vote` returns a voter's vote, undefined if there is none yet. */
export function voteOfQuorum({ voters, outgoing }: VoterSets, vote: (id: RaftId) => boolean | undefined): VoteResult {
  const results = [voteOfMajority(voters, vote), voteOfMajority(outgoing, vote)];
  if (results.includes('lost')) return 'lost';
  return results.includes('pending') ? 'pending' : 'won';
}

/** The voters of both sets, each once, in ascending order. */
export const votersOf = ({ voters, outgoing }: VoterSets): readonly RaftId[] => ascending([...voters, ...outgoing]);

/** Voters and learners, each once, in ascending order. */
export const membersOf = (configuration: Configuration): readonly RaftId[] =>
  ascending([...votersOf(configuration), ...configuration.learners]);

/** No list repeats an id, and no learner is a voter. */
export function isWellFormed(configuration: Configuration): boolean {
  const { voters, outgoing, learners } = configuration;
  const hasRepeats = [voters, outgoing].some((ids) => new Set(ids).size < ids.length);
  return !hasRepeats && membersOf(configuration).length === votersOf(configuration).length + learners.length;
}

function reachedByMajority(voters: readonly RaftId[], reached: (id: RaftId) => number): number {
  const descending = voters.map(reached).sort((a, b) => b - a);
  return descending[majority(voters) - 1] ?? Number.POSITIVE_INFINITY;
}

function voteOfMajority(voters: readonly RaftId[], vote: (id: RaftId) => boolean | undefined): VoteResult {
  if (voters.length === 0) return 'won';
  const votes = voters.map(vote);
  const granted = votes.filter((reply) => reply === true).length;
  const missing = votes.filter((reply) => reply === undefined).length;
  if (granted >= majority(voters)) return 'won';
  return granted + missing >= majority(voters) ? 'pending' : 'lost';
}

const majority = (voters: readonly RaftId[]): number => Math.floor(voters.length / 2) + 1;
const ascending = (ids: readonly RaftId[]): readonly RaftId[] => [...new Set(ids)].sort((a, b) => a - b);
