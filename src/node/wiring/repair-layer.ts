import { incomingTransfers } from '../../admin/plans/transfers.ts';
import { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { type DotSet, writeDotSet } from '../../core/causality/dot-set.ts';
import { bucketOf, type ObjectKey, type Partition } from '../../core/ids.ts';
import { memoized } from '../../core/memoized.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import { AntiEntropy } from '../../replication/repair/anti-entropy/anti-entropy.ts';
import { CausalStability } from '../../replication/repair/anti-entropy/causal-stability.ts';
import { ContentChecks } from '../../replication/repair/anti-entropy/content-checks.ts';
import { ContentScan, SCANNED_KEYS } from '../../replication/repair/anti-entropy/content-scan.ts';
import { DeletePush } from '../../replication/repair/anti-entropy/delete-push.ts';
import { InSyncPeers } from '../../replication/repair/anti-entropy/in-sync-peers.ts';
import { COMPARE, compareHandler } from '../../replication/repair/anti-entropy/messages/compare.ts';
import type { SyncHandlerDeps } from '../../replication/repair/anti-entropy/messages/handler-deps.ts';
import { missingHandler, SEND_MISSING } from '../../replication/repair/anti-entropy/messages/missing.ts';
import { SYNC_LIMITS } from '../../replication/repair/anti-entropy/messages/sent-keys.ts';
import { SYNC, syncHandler } from '../../replication/repair/anti-entropy/messages/sync.ts';
import { CHECK_UNCHANGED, unchangedHandler } from '../../replication/repair/anti-entropy/messages/unchanged.ts';
import { SpentReceipts } from '../../replication/repair/anti-entropy/spent-receipts.ts';
import { HintedHandoff } from '../../replication/repair/hinted-handoff/hinted-handoff.ts';
import { OwnershipSteps } from '../../replication/repair/rebalancing/ownership-steps.ts';
import { Expiry } from '../../replication/replica/expiry/expiry.ts';
import { LateExpiryLog } from '../../replication/replica/expiry/late-expiry.ts';
import { OutageEnd } from '../../replication/replica/expiry/outage-end.ts';
import { ReceiptLimits } from '../../replication/replica/expiry/receipt-limits.ts';
import type { NodeBase } from './membership-layer.ts';
import type { NodePorts } from './node-ports.ts';
import type { ReplicaLayer } from './replica-layer.ts';

export type SyncState = ReturnType<typeof createSyncState>;
export type RepairLayer = ReturnType<typeof createRepairLayer>;

/** The state that anti-entropy shares with the handlers of other nodes' syncs. */
export function createSyncState({ ports, common }: NodeBase, { replicas }: ReplicaLayer) {
  const contents = new ContentChecks({ ...common, replicas });
  const limits = ports.exchange ?? SYNC_LIMITS;
  const runId = new ByteReader(common.random.bytes(4)).u32();
  const scan = new ContentScan({ ...common, replicas, keys: ports.exchange?.keys ?? SCANNED_KEYS });
  const inSync = new InSyncPeers({ ...common, replicas, scan });
  return { digest: clockDigest(ports.hash64), contents, limits, runId, scan, inSync };
}

interface Hooks {
  /** An expired value that a replica may not drop by itself. */
  readonly onBlockedExpiry: (partition: Partition, key: ObjectKey) => void;
  /** This node has fetched a partition again that it had lost. */
  readonly onCaughtUp: (partition: Partition) => void;
}

/** The background work on replicas: expiry, ownership changes, anti-entropy and hinted handoff. */
export function createRepairLayer(
  { config, membership, common, nowMs }: NodeBase,
  { replicas, hints, recovery, admit, ingest, lwwUntilOf, hlc }: ReplicaLayer,
  sync: SyncState,
  calls: Calls,
  hooks: Hooks,
) {
  const deps = { ...common, replicas, hints, calls };
  const { servingState } = common;
  const { peerClocks } = membership;
  const stability = new CausalStability({ ...deps, peerClocks });
  const expiry = new Expiry({
    ...deps,
    retained: replicas.retained,
    outageEnd: new OutageEnd({
      retained: replicas.retained,
      expiryIndex: replicas.expiryIndex,
      clock: common.clock,
      ownedPartitions: () => membership.view?.partitionsOf(common.self) ?? [],
      isStable: (...write) => stability.isStable(...write),
      isAnyMemberDown: () =>
        membership.view?.state.members.some(
          ({ id }) => id !== common.self && !common.detector.isUp(id, common.clock.monotonicMs()),
        ) === true,
    }),
    lateExpiry: new LateExpiryLog(hlc, common.logger),
    lwwUntil: lwwUntilOf,
    hasTouches: (key) => membership.view?.state.buckets.get(bucketOf(key))?.touchedSince !== undefined,
    confirmView: (done) => void common.confirmView().then(done),
    receiptLimits: new ReceiptLimits({ ...deps, nowMs, objectBytes: config.limits.objectBytes }),
    nowMs: () => (peerClocks.agrees && servingState.actor !== undefined ? nowMs() : undefined),
    steadySinceMs: () => peerClocks.steadySinceMs,
    isStable: (...write) => stability.isStable(...write),
    onBlocked: hooks.onBlockedExpiry,
  });
  const steps = new OwnershipSteps({
    ...deps,
    drain: (isDraining) => membership.drain(isDraining),
    drainNoticeMs: config.timeouts.drainNoticeMs,
    propose: (...done) => membership.proposals.step(...done),
  });
  const antiEntropy = new AntiEntropy({
    ...deps,
    ...sync,
    recovery,
    steps,
    stability,
    waitsFor: (view, partition) => membership.waitsFor(view, partition),
    caughtUp: hooks.onCaughtUp,
  });
  const handoff = new HintedHandoff({ ...deps, ingest });
  const handlerDeps: SyncHandlerDeps = {
    ...deps,
    ...sync,
    admit,
    retirements: () => membership.view?.state.retirements.values() ?? [],
    hasIncarnation: () => servingState.actor !== undefined,
    noteInSync: (peer) => antiEntropy.noteInSync(peer),
  };
  calls.serve(SYNC, syncHandler(handlerDeps));
  calls.serve(CHECK_UNCHANGED, unchangedHandler(handlerDeps));
  calls.serve(SEND_MISSING, missingHandler(handlerDeps));
  calls.serve(COMPARE, compareHandler(handlerDeps));
  const incoming = () => incomingTransfers({ ...deps, steps });
  const spentReceipts = new SpentReceipts({ peerClocks }, stability);
  return { expiry, spentReceipts, antiEntropy, deletePush: new DeletePush(deps), handoff, incoming };
}

/** The encoding is canonical, so equal clocks have equal digests. Cached, because every sync needs all of them. */
function clockDigest(hash64: NodePorts['hash64']): (causalClock: DotSet) => bigint {
  const out = new ByteWriter();
  const digests = new WeakMap<DotSet, bigint>();
  return (causalClock) =>
    memoized(digests, causalClock, () => {
      writeDotSet(out.reset(), causalClock);
      return hash64(Buffer.from(out.view()).toString('latin1'));
    });
}
