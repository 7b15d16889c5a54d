import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import { lwwUntil } from '../../core/cluster/bucket-properties.ts';
import type { ObjectKey } from '../../core/ids.ts';
import { PageStore } from '../../features/collections/pages/page-store.ts';
import { ChangeSignal, ChangeWatch } from '../../features/feeds/change-signal.ts';
import { Acceptors } from '../../features/linearizable/acceptor/acceptors.ts';
import { KeyHistories } from '../../features/linearizable/acceptor/key-histories.ts';
import { PromiseStore } from '../../features/linearizable/acceptor/promise-store.ts';
import { Recovery } from '../../recovery/recovery.ts';
import { LwwProof } from '../../replica/expiry/lww-proof.ts';
import { admission } from '../../replica/handlers/admission.ts';
import { KeySummaries } from '../../replica/handlers/key-summaries.ts';
import { writeIngester } from '../../replica/handlers/replicate.ts';
import { Fallback } from '../../replica/hints/fallback.ts';
import { HintStore } from '../../replica/hints/hint-store.ts';
import { HybridClock } from '../../replica/hybrid-clock.ts';
import { siblingHash } from '../../replica/partition/content-hash.ts';
import { Replicas } from '../../replica/replicas.ts';
import { NewVersions } from '../../replica/writes/new-versions.ts';
import type { NodeBase } from './membership-layer.ts';

export type ReplicaLayer = ReturnType<typeof createReplicaLayer>;

interface Hooks {
  readonly notifyChanged: ConstructorParameters<typeof ChangeWatch>[2];
  readonly isStopped: () => boolean;
}

/** This node's data, and the components through which requests read and change it. */
export function createReplicaLayer(base: NodeBase, { notifyChanged, isStopped }: Hooks) {
  const { config, ports, membership, common } = base;
  const { store, clock, logger } = common;
  const followed = new ChangeSignal();
  // Only changes on this node, because those reported by other nodes must not be forwarded.
  const changedHere = new ChangeSignal();
  const changeWatch = new ChangeWatch(changedHere, clock, notifyChanged);
  const data = createReplicas(base, (key) => {
    followed.changed(key);
    changedHere.changed(key);
  });
  const { replicas, versions, promises, hlc } = data;
  const hints = new HintStore(
    store,
    clock,
    config.limits.hintBytes,
    logger,
    (...change) => fallback.hintChanged(...change),
    (partition, dots) => recovery.hasStrays(partition, dots),
  );
  const fallback: Fallback = new Fallback({ store, hints, replicas, versions });
  const recovery: Recovery = new Recovery({
    ...common,
    replicas,
    hints,
    isStopped,
    isLeader: () => membership.raftMetrics?.isLeader ?? false,
    propose: (...args) => membership.retire(...args),
    pollMs: ports.retirementMs,
  });
  const admit = admission({
    ...common,
    ownership: replicas.ownership,
    checkIncarnation: (write) => recovery.check(write),
  });
  const histories = new KeyHistories();
  const acceptors = new Acceptors({ ...common, replicas, promises, histories, hlc, admit });
  const pageStore = new PageStore({ ...common, replicas, hlc, admit });
  const ingest = writeIngester({ ...common, replicas, admit });
  const summaries = new KeySummaries({ ...common, ...data, hints, admit, peerClocks: membership.peerClocks });
  return {
    ...data,
    summaries,
    followed,
    changeWatch,
    hints,
    fallback,
    recovery,
    admit,
    histories,
    acceptors,
    pageStore,
    ingest,
  };
}

function createReplicas(
  { config, ports, membership, common, nowMs }: NodeBase,
  onKeyChanged: (key: ObjectKey) => void,
) {
  const { self, store, currentView, permissions } = common;
  const hlc = new HybridClock(store, nowMs);
  const lwwUntilOf = (key: ObjectKey): Timestamp => {
    const view = currentView();
    return view === undefined ? NO_TIMESTAMP : lwwUntil(view.state, key);
  };
  const lwwProof = new LwwProof({ ...common, hlc, nowMs });
  const promises = new PromiseStore(store, hlc);
  const versions = new NewVersions({
    hlc,
    nowMs,
    checksum32: ports.checksum32,
    hash64: ports.hash64,
    lwwUntil: lwwUntilOf,
    receiptMs: config.timeouts.idempotencyMs,
  });
  const replicas = new Replicas({
    ...common,
    limits: config.limits,
    hashOf: siblingHash(ports.checksum32),
    versions,
    nowMs,
    lwwUntil: lwwUntilOf,
    lwwProof,
    isViewOutdated: () => membership.isViewOutdated,
    ownActor: () => permissions.actor,
    safeActor: () => permissions.safeActor,
    writingActor: (partition) => (currentView()?.owns(self, partition) ? permissions.actorOf(partition) : undefined),
    onOwnWriteLost: (partition) => membership.onLostWrite(partition),
    dotLogMax: ports.dotLogMax,
    beforeTombstoneDrop: (partition, timestamp) => promises.raiseFloor(partition, timestamp),
    onKeyChanged,
  });
  return { hlc, lwwUntilOf, lwwProof, promises, versions, replicas };
}
