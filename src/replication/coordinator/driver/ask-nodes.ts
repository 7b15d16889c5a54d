import type { ByteReader, ByteWriter } from '../../../core/bytes.ts';
import type { HedgeDelay } from '../../../core/hedging/hedge-delay.ts';
import { invariant } from '../../../core/invariant.ts';
import type { Calls } from '../../../platform/rpc/calls.ts';
import type { Method } from '../../../platform/rpc/method.ts';
import { AskMachine, type AskPlan, type AskResult } from './ask-machine.ts';
import type { Channel } from './channel.ts';
import { type DriverDeps, drive } from './driver.ts';

export interface AskDeps extends DriverDeps {
  readonly calls: Pick<Calls, 'call'>;
}

export interface AskRequest<Reply> extends AskPlan<Reply> {
  readonly method: Method;
  readonly timeoutMs: number;
  /** If set, the nodes are asked in turn, with this hedge delay. Otherwise they are all asked together. */
  readonly hedge?: HedgeDelay;
  encode(out: ByteWriter): void;
  /** Is also called for replies that come after the end. `body` is valid during the call only. Errors: DecodeError. */
  decode(body: ByteReader): Reply;
  /** This node's own reply. Required if it is among the nodes. */
  local?(): Promise<Reply>;
}

/** Runs an {@link AskMachine}. Failed nodes and the deadline are part of the result: only a bug rejects the promise. */
export function askNodes<Reply>(deps: AskDeps, request: AskRequest<Reply>): Promise<AskResult<Reply>> {
  const { method, timeoutMs, hedge, encode, decode, local } = request;
  const channel: Channel<undefined, Reply> = {
    hedge,
    encode,
    decode,
    call: (to, body, leftMs, done) => deps.calls.call(to, method, body, leftMs, done),
    local(_message, _leftMs, listener) {
      invariant(local !== undefined, 'a node that asks itself has a local reply');
      local().then(
        (reply) => listener.done(reply),
        (error: unknown) => listener.failed(error),
      );
    },
  };
  const machine = new AskMachine(request, hedge === undefined ? 'together' : 'in-turn');
  return new Promise((done, failed) => drive(deps, { machine, channels: () => channel, timeoutMs, done, failed }));
}
