import { EMPTY_CONTAINER } from '../../../core/causality/container.ts';
import type { Sibling, Siblings } from '../../../core/causality/sibling-list.ts';
import type { NodeId } from '../../../core/ids.ts';
import type { Page } from '../../../core/pages/page.ts';
import { asIfApplied, hasLock, withLock } from '../../../core/versions/lock.ts';
import { contentBytesOf } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { CoordinatorDeps } from '../../../replication/coordinator/coordinator-deps.ts';
import type { KeyAddress } from '../../../replication/replica/messages/key-address.ts';
import { isGrowth } from '../../../replication/replica/writes/capacity-guard.ts';
import type { Ballot } from '../paxos/ballot.ts';
import type { Electorate } from '../paxos/electorate.ts';
import type { PageDrafts } from '../paxos/updates.ts';
import type { LinearizableKey } from './key-queues.ts';

/** A version that a round has built, before any acceptor has it. */
export interface Proposal {
  readonly address: KeyAddress;
  readonly ballot: Ballot;
  readonly electorate: Electorate<NodeId>;
  readonly version: Sibling;
  readonly replaces: Sibling | undefined;
  /** The pages that it needs, and that are not stored yet. */
  readonly pages: readonly Page[];
  readonly isExemptFromQuota: boolean;
}

/** All that a round knows of quotas, full disks and pages. */
export interface ProposalStorage {
  /** Returns the other owners that have no space for it. Errors: quota-exceeded; disk-full, if no quorum has space. */
  check(proposal: Proposal): readonly NodeId[];
  pagesOf(key: LinearizableKey): RoundPages;
}

/** The pages of one key, for one round. */
export interface RoundPages extends PageDrafts {
  /** Fetches pages from other owners, so that updates can read them. */
  fetch(names: readonly string[]): Promise<void>;
  /** Flushes the proposal's pages on a quorum that includes this node. */
  store(proposal: Proposal, timeoutMs: number): Promise<void>;
}

const NOBODY: readonly NodeId[] = [];

/** {@link ProposalStorage.check}. Only the proposer can tell what a version adds: others may lack its predecessor. */
export function checkCapacity(deps: CoordinatorDeps, proposal: Proposal): readonly NodeId[] {
  const { address, version, replaces, isExemptFromQuota } = proposal;
  const before = replaces === undefined ? [] : [replaces];
  const fullOwners = ownersWithoutSpace(deps, proposal, before);
  if (!isExemptFromQuota && deps.replicas.quotas.has(address.key))
    deps.replicas.capacity.checkQuota(address.key, before.map(largerOutcomeOf), [largerOutcomeOf(version)]);
  return fullOwners;
}

/** A locked key counts as the larger of the two values that its unlock may leave. So an unlock alone always passes. */
function largerOutcomeOf(sibling: Sibling): Sibling {
  if (!hasLock(sibling)) return sibling;
  const [dropped, applied] = [withLock(sibling, undefined), asIfApplied(sibling)];
  return contentBytesOf(applied.version) > contentBytesOf(dropped.version) ? applied : dropped;
}

function ownersWithoutSpace(deps: CoordinatorDeps, proposal: Proposal, before: Siblings): readonly NodeId[] {
  const { self, detector, store, replicas } = deps;
  const { version, electorate } = proposal;
  const fullOwners = electorate.owners.filter((owner) => owner !== self && detector.isFull(owner));
  const haveAllSpace = fullOwners.length === 0 && store.hasSpaceFor(version.version.length);
  if (haveAllSpace || contentBytesOf(version.version) === 0 || !isGrowth(before, [version])) return NOBODY;
  replicas.capacity.checkDisk(EMPTY_CONTAINER, { ...EMPTY_CONTAINER, siblings: [version] });
  if (electorate.isQuorum(electorate.owners.filter((owner) => !fullOwners.includes(owner)))) return fullOwners;
  throw new StoreError('disk-full', 'too few owners have free disk space', { retryable: true });
}
