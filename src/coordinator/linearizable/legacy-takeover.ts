/** Legacy: until all nodes are upgraded, writes have no fence. It can go once no node of release 0.5.0 can be a peer. */
import type { Clock } from '../../ports.ts';
import type { CallDone } from '../../rpc/calls.ts';
import { mayHaveBegun } from '../../rpc/rejection.ts';
import type { Channel } from '../driver/channel.ts';
import type { ProposerReply } from './key-queues.ts';
import type { Attempt } from './request-machine.ts';

/** The driver would take a timeout for that of the whole request. */
const LOST = { kind: 'failed', reason: 'disconnected' } as const;

/**
 * All but the last owner get half of the remaining time. A write may still be queued at an owner that is lost, so the
 * next one takes it over only once it has timed out there.
 */
export function withTimedTakeover(
  channel: Channel<Attempt, ProposerReply>,
  clock: Clock,
  isWrite: boolean,
): Channel<Attempt, ProposerReply> {
  return {
    local: (attempt, timeoutMs, listener) => channel.local(attempt, timeoutMs, listener),
    encode: (out, attempt) => channel.encode(out, attempt),
    decode: (body, attempt) => channel.decode(body, attempt),
    call(to, body, leftMs, done, attempt) {
      const timeoutMs = attempt.isLast ? leftMs : leftMs / 2;
      const untilMs = clock.monotonicMs() + timeoutMs;
      const onOutcome: CallDone = (outcome) => {
        if (outcome.kind === 'reply' || !mayHaveBegun(outcome)) done(outcome);
        else clock.after(isWrite ? Math.max(0, untilMs - clock.monotonicMs()) : 0, () => done(LOST));
      };
      channel.call(to, body, timeoutMs, onOutcome, attempt);
    },
  };
}
