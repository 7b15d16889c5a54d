/**
 * Disaster recovery: after a majority of the metadata group is lost for good, one member bootstraps a new group from
 * its data folder.
 *
 * The folder may lack the end of the lost log, which may have given incarnations, epochs and Raft ids that nobody left
 * knows. None of them may be given again, or two writes could get the same dot (rule unique-dots). They all grow with
 * the log. So the new log starts far above any of these numbers that the lost one can have reached, and no other
 * code has to know about recoveries.
 *
 * Laws, for a state that was recovered with a number from {@link newRecoveryId}:
 * 1. Every later epoch, incarnation, Raft id and term is above all those of the lost group, if its log had less than a
 *    million entries that the folder lacks.
 * 2. Cluster id, secret, members, owners, settings, buckets and retirements stay, and partitions that were to get other
 *    owners still are. Requests with an epoch from before are rejected.
 * 3. Earlier starts are forgotten, so that every other folder counts as an old copy: it keeps its objects and catches
 *    up (rule catch-up-after-loss).
 * 4. Two recoveries from folders of one group get different numbers, except in one of 2^43 cases.
 */

import { epoch, type LogIndex, logIndex, type NodeId, term } from '../ids.ts';
import { invariant } from '../invariant.ts';
import type { EntryId } from '../raft/types.ts';
import { withoutPurges } from './bucket-deletion.ts';
import type { ClusterState } from './cluster-state.ts';
import { foundingConfiguration, laterRaftId } from './metadata-configuration.ts';
import { advanceOwnership } from './ownership-change.ts';

/** Log indexes end at 2^32. Each recovery gets a block of this many, and may continue into the blocks after it. */
export const RECOVERY_BLOCK = 2 ** 16;
const BLOCKS = 2 ** 16;
/** Blocks that stay free for the entries of the lost group that the folder lacks. */
const BLOCKS_BETWEEN = 16;
/** The block is drawn from this fraction of those left, which is enough for some hundred recoveries. */
const SHARE = 1 / 32;
const RANDOM_RANGE = 2 ** 32;

/**
 * Draws a recovery number, larger than all before. It consists of the block in which the new log starts and a random
 * part, which distinguishes concurrent recoveries. Undefined if no block is left. `last`: the highest index or
 * incarnation so far. `random` is uniform in [0, 1).
 */
export function newRecoveryId(last: LogIndex, random: () => number): number | undefined {
  const first = Math.floor(last / RECOVERY_BLOCK) + 1 + BLOCKS_BETWEEN;
  if (first >= BLOCKS) return undefined;
  const block = first + Math.floor(random() * (BLOCKS - first) * SHARE);
  return block * RANDOM_RANGE + Math.floor(random() * RANDOM_RANGE);
}

const firstIndexOf = (recovery: number): number => Math.floor(recovery / RANDOM_RANGE) * RECOVERY_BLOCK;

/**
 * Returns the state that the new group starts from, and `at`, its position in the log. At first the founder, `self`, is
 * the only voter; the others join later. `store` is the new identity of its folder, which tells it from older copies.
 */
export function recoveredState(
  before: ClusterState,
  self: NodeId,
  store: string,
  recovery: number,
  lastTerm = 0,
): { readonly state: ClusterState; readonly at: EntryId } {
  const first = firstIndexOf(recovery);
  invariant(first > 0 && first > before.epoch, 'a recovery begins above all that was');
  const members = before.members.map((member, i) => {
    const raft = laterRaftId(logIndex(first + i));
    return { ...member, raft, starts: [], store: member.id === self ? store : member.store };
  });
  const own = members.find(({ id }) => id === self);
  invariant(own !== undefined, `${self} is a member`);
  const metadata = foundingConfiguration([own.raft]);
  const since = epoch(first);
  // The lost group may have moved partitions, so any member may hold the only copy of a write. As a former owner, it
  // hands over whatever it has before it drops it (rule drop-after-handover).
  const ownership = before.ownership.map(({ owners }) => {
    const former = members.map(({ number }) => number).filter((number) => !owners.includes(number));
    return former.length === 0 ? { owners, since } : { owners, since, former };
  });
  const state = { ...before, epoch: since, members, ownership, metadata, proposals: new Map() };
  return {
    state: advanceOwnership(withoutPurges(state)),
    // The indexes before this one are taken: the members' Raft ids were made of them.
    at: { index: logIndex(first + members.length), term: term(lastTerm + first) },
  };
}
