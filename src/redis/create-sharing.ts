import type { CoordinatorDeps } from '../coordinator/coordinator-deps.ts';
import type { NodeId } from '../core/ids.ts';
import { COUNT_SUBSCRIBERS, PUBLISH_MESSAGES } from './pubsub/messages.ts';
import { Relay } from './pubsub/relay.ts';
import { FETCH_SCRIPT, FLUSH_SCRIPTS, KEEP_SCRIPT, ScriptExchange } from './scripts/script-exchange.ts';

/** What the Redis clients of all nodes share beside keys: published messages, and scripts. */
export interface RedisSharing {
  readonly relay: Relay;
  readonly scripts: ScriptExchange;
}

export function createRedisSharing({
  self,
  clock,
  random,
  calls,
  detector,
  currentView,
}: CoordinatorDeps): RedisSharing {
  const peers = () =>
    (currentView()?.state.members ?? [])
      .filter(({ id, state, grant }) => id !== self && state !== 'down' && grant > 0)
      .map(({ id }) => id);
  const deps = { clock, random, calls, peers, isUp: (peer: NodeId) => detector.isUp(peer, clock.monotonicMs()) };
  const [relay, scripts] = [new Relay(deps), new ScriptExchange(deps)];
  calls.serve(PUBLISH_MESSAGES, relay.handlePublish);
  calls.serve(COUNT_SUBSCRIBERS, relay.handleCensus);
  calls.serve(FETCH_SCRIPT, scripts.handleFetch);
  calls.serve(KEEP_SCRIPT, scripts.handleKeep);
  calls.serve(FLUSH_SCRIPTS, scripts.handleFlush);
  return { relay, scripts };
}
