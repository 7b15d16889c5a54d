import type { HybridClock } from '../../../replication/replica/hybrid-clock.ts';
import type { AcceptorCalls } from './acceptor-calls.ts';
import type { LinearizableKey } from './key-queues.ts';

interface ClockLeadDeps {
  readonly hlc: HybridClock;
  readonly acceptorCalls: Pick<AcceptorCalls, 'votersOf'>;
}

/**
 * Whether too many owners would reject the ballots of this node. That happens after it has run alone with a fast wall
 * clock. It does not if the time of all nodes was set back, since their hybrid clocks are then ahead together.
 */
export function isAheadOfOwners({ hlc, acceptorCalls }: ClockLeadDeps, key: LinearizableKey): boolean {
  if (!hlc.isAhead) return false;
  const { electorate } = acceptorCalls.votersOf(key, 'accept');
  return !electorate.isQuorum(hlc.followersAmong(electorate.owners));
}
