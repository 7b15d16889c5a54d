import type { NodeId } from '../../core/ids.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import { askNodes } from '../../replication/coordinator/driver/ask-nodes.ts';
import { PUBLISH_MESSAGES, publishHandler } from './pubsub/peer-link.ts';
import { COUNT_SUBSCRIBERS, Relay } from './pubsub/relay.ts';
import { FETCH_SCRIPT, FLUSH_SCRIPTS, KEEP_SCRIPT, ScriptExchange } from './scripts/script-exchange.ts';

/** What the Redis clients of all nodes share beside keys: published messages, and scripts. */
export interface RedisSharing {
  readonly relay: Relay;
  readonly scripts: ScriptExchange;
}

export function createRedisSharing(node: CoordinatorDeps): RedisSharing {
  const { self, clock, random, calls, detector, currentView } = node;
  const peers = () =>
    (currentView()?.state.members ?? [])
      .filter(({ id, state, grant }) => id !== self && state !== 'down' && grant > 0)
      .map(({ id }) => id);
  const deps = { clock, random, calls, peers, isUp: (peer: NodeId) => detector.isUp(peer, clock.monotonicMs()) };
  const relay = new Relay(deps);
  const scripts = new ScriptExchange({ ...deps, askNodes: (request) => askNodes(node, request) });
  calls.serve(PUBLISH_MESSAGES, publishHandler(relay.subscriptions));
  calls.serve(COUNT_SUBSCRIBERS, relay.handleCensus);
  calls.serve(FETCH_SCRIPT, scripts.handleFetch);
  calls.serve(KEEP_SCRIPT, scripts.handleKeep);
  calls.serve(FLUSH_SCRIPTS, scripts.handleFlush);
  return { relay, scripts };
}
