import { epoch, type NodeId } from '../../core/ids.ts';
import { Calls } from '../../platform/rpc/calls.ts';
import type { NodeBase } from './membership-layer.ts';
import type { ReplicaLayer } from './replica-layer.ts';

const NO_EPOCH = epoch(0);

/** The RPC endpoint. Each layer and feature registers the handlers of its own messages. */
export function createCalls(
  { config, ports, membership }: NodeBase,
  { hlc, cutClock }: Pick<ReplicaLayer, 'hlc' | 'cutClock'>,
  hooks: Readonly<Record<'onConnected' | 'onDisconnected', (peer: NodeId) => void>>,
): Calls {
  const calls = new Calls({
    ...ports,
    hlc,
    cutClock,
    folder: membership.folder,
    views: {
      currentEpoch: () => membership.view?.epoch ?? NO_EPOCH,
      onLaterEpoch: (epoch) => membership.properties.onPeerEpoch(epoch),
      waitForEpoch: (epoch, withinMs) => membership.waitForEpoch(epoch, withinMs),
    },
    onConnected(peer) {
      membership.connected(peer);
      hooks.onConnected(peer);
    },
    onDisconnected(peer) {
      membership.disconnected(peer);
      hooks.onDisconnected(peer);
    },
    onRejected: (peer, rejection) => membership.rejected(peer, rejection),
    onTimeout: (peer, waitedMs) => membership.timedOut(peer, waitedMs),
    peerLateness: membership.detector.peerLateness,
    pendingMax: config.limits.peerRequests,
  });
  membership.serve(calls);
  return calls;
}
