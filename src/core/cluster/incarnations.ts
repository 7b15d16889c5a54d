/**
 * The number of a member's next incarnation (rule unique-dots).
 *
 * A log index alone would do, if logs never went back. But all data folders may be put back from copies, while clients
 * still hold contexts, ETags and cursors of the lost time. Only the clock does not go back with the folders. So an
 * incarnation exceeds the previous one by the seconds that have passed since.
 *
 * Why not the time itself? A recovery makes the numbers jump above it, and so does one start under a clock that is far
 * ahead. From then on, the time would decide nothing.
 *
 * Laws:
 * 1. A member's incarnations ascend, and none is below the index of its entry.
 * 2. From one state, a later time gives a greater incarnation, however many starts there were in between, at most one
 *    a second. That holds even if earlier starts had wrong times, except at the moments at which the clock passes one
 *    of these, or the limit of law 3.
 * 3. One start takes at most a sixteenth of the numbers that are left: at first, those of eight years. A clock that
 *    keeps jumping between two dates pays for that once.
 */

import { INCARNATIONS } from '../causality/dot.ts';
import { type LogIndex, logIndex } from '../ids.ts';
import type { Member } from './cluster-state.ts';
import { RECOVERY_BLOCK } from './recovery.ts';

/** A member's first start with a time counts from 2026. */
const ORIGIN_S = 1_767_225_600;
const TIMES_KEPT = 8;
const SHARE_MAX = 1 / 16;

type Granted = Pick<Member, 'grant' | 'grantTimes'>;

/** `timeS`: seconds since 1970. Undefined in the entries that were made before all members could read it. */
export function nextIncarnation({ grant, grantTimes = [] }: Granted, index: LogIndex, timeS?: number): Granted {
  if (timeS === undefined) return { grant: logIndex(Math.max(index, grant + 1)) };
  // Not the index itself, which is a little higher in a log that was lost than in the one that replaces it.
  const base = Math.max(grant, index - (index % RECOVERY_BLOCK));
  const sinceS = Math.max(...[0, ORIGIN_S, ...grantTimes].filter((earlierS) => earlierS <= timeS));
  // The remainder, because the limit itself would be the same for all times beyond it.
  const step = (timeS - sinceS) % Math.ceil((INCARNATIONS - base) * SHARE_MAX);
  return {
    grant: logIndex(Math.max(index, base + Math.max(1, step))),
    grantTimes: [...grantTimes, timeS].slice(-TIMES_KEPT),
  };
}

/** A bound for the incarnations that a group with these members can have given by then, to later members too. */
export function highestIncarnation(members: readonly Granted[], index: LogIndex, timeS: number): LogIndex {
  const all = [...members, { grant: logIndex(0) }].map((member) => nextIncarnation(member, index, timeS).grant);
  return logIndex(Math.max(...all));
}

export const secondsOf = (wallMs: number): number => Math.max(0, Math.floor(wallMs / 1000));
