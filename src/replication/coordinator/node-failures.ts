/** Why a node did not count for a request's quorum, as its client is told. */

import type { FailureCode, NodeFailure } from '../../platform/contracts/errors.ts';
import type { PeerState } from '../membership/failure-detection/failure-detector.ts';
import type { Failure } from './driver/machine.ts';

export type FailureReason = Omit<NodeFailure, 'node'>;

export const NO_SPACE = { code: 'disk-full', reason: 'no space left on the disk' } as const satisfies FailureReason;
/** A fallback without a hint does not count for a read, but is healthy. */
export const NO_HINT: FailureReason = { code: 'declined', reason: 'no-hint' };

/** For a node that was asked. */
export const whyFailed = (failure: Failure): FailureReason => ({ code: codeOf(failure), reason: failure.reason });

function codeOf({ code, cause }: Failure): FailureCode {
  if (code === undefined) return cause === 'timeout' ? 'timeout' : 'unreachable';
  if (cause === 'declined' || cause === 'stale-timestamp') return 'declined';
  return code === 'not-ready' || code === 'overloaded' || code === 'disk-full' ? code : 'declined';
}

/** For an owner that the request does not count on. One that responds is left out only if it is starting or resyncing. */
export function whySkipped(status: PeerState | 'full'): FailureReason {
  if (status === 'full') return NO_SPACE;
  if (status === 'up' || status === 'stalled') return { code: 'not-ready', reason: 'not ready' };
  return { code: 'unreachable', reason: status };
}
