import type { Reply } from '../protocol/reply.ts';

/** If the clock is further behind the last reply, it was set back, and replies follow it. */
const AHEAD_MICROSECONDS_MAX = 1_000_000;

let lastMicroseconds = 0;

/**
 * Returns the reply of `TIME`, which is later at each call, as it is in Redis: rate limiters use it as a unique member.
 * The clock alone would not do, since all commands of a Paxos round get the same reading. An update that is computed
 * again gets another time, which is harmless: its replies and its value come from the same computation (rule
 * atomic-updates).
 */
export function timeReply(nowMs: number): Reply {
  const now = Math.floor(nowMs * 1000);
  const isBehind = now <= lastMicroseconds && lastMicroseconds - now < AHEAD_MICROSECONDS_MAX;
  lastMicroseconds = isBehind ? lastMicroseconds + 1 : now;
  return [String(Math.floor(lastMicroseconds / 1_000_000)), String(lastMicroseconds % 1_000_000)];
}
