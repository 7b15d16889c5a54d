import { NO_TIMESTAMP, type Timestamp } from '../../core/causality/timestamp.ts';
import { consistencyOf, lwwUntil } from '../../core/cluster/bucket-properties.ts';
import type { ObjectKey, Partition } from '../../core/ids.ts';
import { bucketOf } from '../../core/ids.ts';
import { LWW_FOREVER } from '../../core/versions/kind.ts';
import type { Calls } from '../../platform/rpc/calls.ts';
import type { MembershipView } from '../../replication/membership/membership-view.ts';
import { Recovery } from '../../replication/recovery/recovery.ts';
import { CutClock } from '../../replication/replica/cut-clock.ts';
import { LwwProof } from '../../replication/replica/expiry/lww-proof.ts';
import { Fallback } from '../../replication/replica/hints/fallback.ts';
import { FIND_HINTED_KEYS, hintedKeysHandler } from '../../replication/replica/hints/find-hinted-keys.ts';
import { hintService, KEEP_HINT, READ_HINT, readHintHandler } from '../../replication/replica/hints/hint-messages.ts';
import { HintStore, type HintStoreHooks } from '../../replication/replica/hints/hint-store.ts';
import { HybridClock } from '../../replication/replica/hybrid-clock.ts';
import { FETCH_DELTAS, fetchDeltasHandler } from '../../replication/replica/messages/fetch-deltas.ts';
import { KeySummaries, READ_SUMMARY, summaryService } from '../../replication/replica/messages/key-summaries.ts';
import { READ_KEY, readHandler } from '../../replication/replica/messages/read.ts';
import { REPLICATE, replicateService, writeIngester } from '../../replication/replica/messages/replicate.ts';
import { siblingHash } from '../../replication/replica/partition/content-hash.ts';
import type { ReplicaObserver } from '../../replication/replica/partition/partition-replica.ts';
import { admission } from '../../replication/replica/preconditions.ts';
import { Replicas } from '../../replication/replica/replicas.ts';
import { NewVersions, type NewVersionsDeps } from '../../replication/replica/writes/new-versions.ts';
import type { NodeBase } from './membership-layer.ts';

export type ReplicaLayer = ReturnType<typeof createReplicaLayer>;

interface Hooks {
  readonly observer: ReplicaObserver;
  readonly onUnsentDelete: (partition: Partition, key: ObjectKey) => void;
  readonly withoutSpent: NonNullable<NewVersionsDeps['withoutSpent']>;
  readonly isStopped: () => boolean;
}

/** This node's data, and the components through which requests read and change it. */
export function createReplicaLayer(base: NodeBase, hooks: Hooks) {
  const { config, ports, membership, common } = base;
  const { store, clock, logger } = common;
  const data = createReplicas(base, hooks);
  const { replicas, versions } = data;
  const hintHooks: HintStoreHooks = {
    changed: (...change) => fallback.hintChanged(...change),
    hasStrays: (partition, dots) => recovery.previous.hasStrays(partition, dots),
  };
  const hints = new HintStore(store, clock, config.limits.hintBytes, logger, hintHooks, config.limits.objectBytes);
  const fallback: Fallback = new Fallback({ store, hints, replicas, versions });
  const recovery: Recovery = new Recovery({
    ...common,
    replicas,
    hints,
    isStopped: hooks.isStopped,
    isLeader: () => membership.raftMetrics?.isLeader ?? false,
    propose: (...args) => membership.proposals.retire(...args),
    pollMs: ports.retirementMs,
  });
  const admit = admission({
    ...common,
    ownership: replicas.ownership,
    checkIncarnation: (write) => recovery.previous.check(write),
  });
  const ingest = writeIngester({ ...common, replicas, admit });
  const summaries = new KeySummaries({ ...common, ...data, hints, admit, peerClocks: membership.peerClocks });
  return { ...data, summaries, hints, fallback, recovery, admit, ingest };
}

export function serveReplicas({ common, ports }: NodeBase, replica: ReplicaLayer, calls: Calls): void {
  const deps = { ...common, ...replica, fullReplyBytes: ports.fullReplyBytes };
  calls.serve(READ_KEY, readHandler(deps));
  calls.serveKeys(READ_SUMMARY, summaryService(deps));
  calls.serveKeys(REPLICATE, replicateService(replica.ingest, replica.replicas));
  calls.serve(FETCH_DELTAS, fetchDeltasHandler(deps));
  calls.serveKeys(KEEP_HINT, hintService(deps));
  calls.serve(READ_HINT, readHintHandler(deps));
  calls.serve(FIND_HINTED_KEYS, hintedKeysHandler(deps));
  replica.recovery.serve(calls);
}

/** Under LWW, timestamps decide instead. A bucket that is linearizable, or being deleted, accepts no such put. */
function hasRacingPuts(view: MembershipView | undefined, key: ObjectKey): boolean {
  if (view === undefined) return true;
  return consistencyOf(view.state, bucketOf(key)) === 'eventual' && lwwUntil(view.state, key) !== LWW_FOREVER;
}

function createReplicas({ config, ports, membership, common, nowMs }: NodeBase, hooks: Hooks) {
  const { observer, onUnsentDelete, withoutSpent } = hooks;
  const { self, store, currentView, servingState } = common;
  const hlc = new HybridClock(store, nowMs, () => currentView()?.state.members ?? []);
  const lwwUntilOf = (key: ObjectKey): Timestamp => {
    const view = currentView();
    return view === undefined ? NO_TIMESTAMP : lwwUntil(view.state, key);
  };
  const lwwProof = new LwwProof({ ...common, hlc, nowMs });
  const versions = new NewVersions({
    hlc,
    nowMs,
    checksum32: ports.checksum32,
    hash64: ports.hash64,
    lwwUntil: lwwUntilOf,
    receiptMs: config.timeouts.idempotencyMs,
    objectBytes: config.limits.objectBytes,
    hasFormat: common.hasFormat,
    withoutSpent,
  });
  const replicas = new Replicas({
    ...common,
    limits: config.limits,
    hashOf: siblingHash(ports.checksum32),
    versions,
    nowMs,
    lwwUntil: lwwUntilOf,
    lwwProof,
    keepsWinners: (key) => hasRacingPuts(currentView(), key),
    isViewOutdated: () => membership.isViewOutdated,
    ownActor: () => servingState.actor,
    safeActor: () => servingState.safeActor,
    writingActor: (partition) => (currentView()?.owns(self, partition) ? servingState.actorOf(partition) : undefined),
    onOwnWriteLost: (partition) => membership.onLostWrite(partition),
    dotLogMax: ports.dotLogMax,
    strippedBytesMax: ports.strippedBytesMax,
    smallKeyBytes: ports.fullReplyBytes,
    verifiesReplacements: ports.verifiesReplacements,
    observer,
    onUnsentDelete,
  });
  return { hlc, cutClock: new CutClock(hlc, common.clock), lwwUntilOf, lwwProof, versions, replicas };
}
