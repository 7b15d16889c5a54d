import { FatalError } from '../../platform/contracts/errors.ts';
import { type Clock, sleep } from '../../platform/contracts/ports.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import type { Membership } from '../../replication/membership/membership.ts';
import type { CoordinatorLayer } from './coordinator-layer.ts';
import type { Features } from './features.ts';
import type { NodeBase } from './membership-layer.ts';
import type { RepairLayer } from './repair-layer.ts';
import type { ReplicaLayer } from './replica-layer.ts';

interface Layers {
  readonly replica: ReplicaLayer;
  readonly calls: Calls;
  readonly coordinator: CoordinatorLayer;
  readonly repair: RepairLayer;
  readonly features: Features;
}

/** A draining node has settled when no write was forwarded to it for this long. */
const QUIET_MS = 100;
const SETTLE_CHECK_MS = 10;
/** How long a stopping node waits for another one to become leader of the metadata group. */
const LEADER_TRANSFER_MS = 1000;

export function createLifecycle({ config, ports, membership, common }: NodeBase, layers: Layers) {
  const { self, clock, store } = common;
  const { calls } = layers;
  const { indexes, linearizable, pageSweeper, quotaPolls, purge, backups, changes } = layers.features;
  const { replicas, hints, recovery, lwwProof } = layers.replica;
  const { readRepairs, distances } = layers.coordinator;
  const { antiEntropy, deletePush, handoff, expiry } = layers.repair;
  const { antiEntropy: hasAntiEntropy = true } = ports;
  let isStopped = false;
  const lifecycle = {
    /** Resolves when this node may coordinate writes, or has been stopped. Errors: FatalError. */
    async start() {
      if (!config.nodes.some(({ id }) => id === self)) throw new FatalError(`${self} is not in cluster.yaml`, 2);
      await membership.claimStore();
      if (isStopped) return;
      changes.start();
      replicas.start();
      await calls.start();
      if (hasAntiEntropy) antiEntropy.start();
      handoff.start(hasAntiEntropy);
      distances.start();
      expiry.start();
      linearizable.resolver.start();
      linearizable.chunks.start();
      recovery.start(calls);
      await membership.join(calls);
    },
    /** Starts to drain: rejects new requests and informs other nodes. Requests in flight continue. */
    drain() {
      backups.stop();
      membership.drain(true);
    },
    /**
     * Resolves when this node no longer coordinates writes for other nodes and has transferred its leadership, or after
     * `withinMs`. Call it after `drain`. Replication to this node continues, since it never ends while there are writes.
     */
    settle: (withinMs: number) => settle(clock, membership, calls, withinMs),
    async stop() {
      isStopped = true;
      const syncsDone = antiEntropy.stop();
      purge.stop();
      membership.stop();
      readRepairs.stop();
      deletePush.stop();
      handoff.stop();
      distances.stop();
      expiry.stop();
      lwwProof.stop();
      linearizable.expiry.stop();
      linearizable.deps.lockQueues.stop();
      pageSweeper.stop();
      indexes.stop();
      quotaPolls.stop();
      linearizable.resolver.stop();
      linearizable.chunks.stop();
      recovery.stop();
      await calls.stop();
      await syncsDone;
      hints.close();
      linearizable.promises.persistAll();
      replicas.persistDotLogs();
      try {
        changes.stop();
      } finally {
        await store.close();
      }
    },
  };
  return { lifecycle, isStopped: () => isStopped };
}

async function settle(clock: Clock, membership: Membership, calls: Calls, withinMs: number): Promise<void> {
  const startMs = clock.monotonicMs();
  const endMs = startMs + withinMs;
  const isLeader = (): boolean => clock.monotonicMs() < startMs + LEADER_TRANSFER_MS && membership.transferLeadership();
  // Nodes that do not know about the draining yet still forward writes.
  let idleMs = 0;
  while (idleMs < QUIET_MS && clock.monotonicMs() < endMs) {
    await sleep(clock, SETTLE_CHECK_MS);
    idleMs = calls.servingWithDeadline === 0 && !isLeader() ? idleMs + SETTLE_CHECK_MS : 0;
  }
}
