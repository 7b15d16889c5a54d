/**
 * The pages of a put are stored before its ballot is known, and a sweep deletes unreferenced pages once a version with
 * a ballot above their birth is chosen (rule sweep-older-pages). So they get a *lease*: a birth in the future. The
 * proposer applies the put only if the key's ballots have not reached that birth, which holds whatever the clocks do.
 */

import type { Sibling } from '../../../core/causality/sibling-list.ts';
import { type Timestamp, timestampAt } from '../../../core/causality/timestamp.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { CLOCK_SKEW_MS_MAX } from './acceptor.ts';
import { ballotOf } from './ballot.ts';

/** `due`: when the put times out at the latest. Its proposer's clock may be ahead, and its sender's behind. */
export const birthOfPages = (due: Timestamp): Timestamp => (due + timestampAt(2 * CLOCK_SKEW_MS_MAX)) as Timestamp;

/** `floor` is at least the ballot of any tombstone that the key has had and lost (rule floor-before-forgetting). */
export function hasLeaseEnded(due: Timestamp, current: Sibling | undefined, floor: Timestamp): boolean {
  return (current === undefined ? floor : ballotOf(current).timestamp) >= birthOfPages(due);
}

export const leaseEnded = (): StoreError =>
  new StoreError('deadline-exceeded', 'the value was not stored in time', { outcome: 'not_applied' });
