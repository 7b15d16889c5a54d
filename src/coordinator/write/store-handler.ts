import type { KeySummary } from '../../core/kinds/key-summary.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import { coordinatorHandler } from '../coordinator-handler.ts';
import { drive } from '../driver/driver.ts';
import { requireKnownQuorum } from '../routing/request-plan.ts';
import { ReplicationMachine } from './replication-machine.ts';
import { readStoreRequest, writeApplied, writeObjection } from './store-codec.ts';
import { type StoreDeps, storeHere } from './store-here.ts';
import type { WriteChannels } from './write-channels.ts';
import type { AppliedWrite, StoreMessage } from './write-messages.ts';

/** Coordinates writes that other nodes have forwarded. They are never forwarded again. */
export function storeHandler(deps: StoreDeps, channels: WriteChannels): RequestHandler {
  return coordinatorHandler<AppliedWrite | KeySummary>(deps, (body, view, from) => {
    const { write, mode } = readStoreRequest(body);
    const isFallback = write.sloppy && !view.owns(deps.self, write.partition);
    deps.replicas.ownership.check(write, isFallback ? 'fallback' : 'owner');
    requireKnownQuorum(view, { total: write.w, owners: write.pw });
    const zone = view.member(from)?.zone ?? '';
    const message: StoreMessage = { kind: 'store', write, mode, view, zone, isBatched: false };
    return {
      begin(timeoutMs, { done, failed }) {
        try {
          const reply = storeHere(deps, message);
          if (reply.kind === 'summary') done(reply.summary);
          else drive(deps, { machine: new ReplicationMachine(message, reply, 0), channels, timeoutMs, done, failed });
        } catch (error) {
          failed(error);
        }
      },
      writeOutcome: (out, outcome) =>
        'quorum' in outcome ? writeApplied(out, view, outcome, write.returnValue) : writeObjection(out, outcome),
    };
  });
}
