import { collectDefaultMetrics, type Registry } from 'prom-client';
import type { Store } from '../platform/contracts/ports.ts';
import { liveCounter, liveDurations, liveGauge, liveGauges } from '../platform/system/live-metrics.ts';
import type { LogOutput } from '../platform/system/log-output.ts';
import { EventLoopDelay } from '../platform/system/process-usage.ts';
import { systemClock } from '../platform/system/system-clock.ts';
import type { Node } from './node.ts';

/** Registers a node's metrics, except those of HTTP. They are computed at each scrape, and cost requests nothing. */
export function registerNodeMetrics(registry: Registry, node: Node, store: Store, log: Pick<LogOutput, 'lost'>): void {
  const metrics = metricsIn(registry);
  registerProcessMetrics(registry, new EventLoopDelay());
  metrics.total('log_lines_lost', 'Log lines that could not be written', () => log.lost);
  membershipMetrics(metrics, node);
  transferMetrics(metrics, node);
  rpcMetrics(metrics, node);
  requestMetrics(metrics, node);
  transactionMetrics(metrics, node);
  hintMetrics(metrics, node);
  retentionMetrics(metrics, node);
  antiEntropyMetrics(metrics, node);
  recoveryMetrics(metrics, node);
  storageMetrics(metrics, node, store);
  slownessMetrics(metrics, node);
  metrics.duration(
    'follower_lag',
    'The age of the newest moment that can be restored from the continuous backup. 0 without one.',
    () => node.changes.lagMs,
  );
}

type Metrics = ReturnType<typeof metricsIn>;

/** Functions that each register one kind of metric, under the prefix `quorate_`. */
function metricsIn(registry: Registry) {
  const gauge = (name: string, help: string, read: () => number) => liveGauge(registry, `quorate_${name}`, help, read);
  return {
    registry,
    gauge,
    flag: (name: string, help: string, read: () => boolean | undefined) => gauge(name, help, () => (read() ? 1 : 0)),
    total: (name: string, what: string, read: () => number) =>
      liveCounter(registry, `quorate_${name}_total`, `${what}.`, [], () => [[{}, read()]]),
    duration: (name: string, help: string, readMs: () => number) =>
      liveDurations(registry, `quorate_${name}`, help, [], () => [[{}, readMs()]]),
  };
}

function membershipMetrics({ gauge, flag, total, duration }: Metrics, { api, membership, hlc }: Node): void {
  const raft = (figure: 'term' | 'commit' | 'applied') => () => membership.raftMetrics?.[figure] ?? 0;
  flag(
    'ready',
    '1 once the node has been able to serve the default quorums; 0 before that, and while it drains.',
    () => api.notReady() === undefined,
  );
  gauge(
    'epoch',
    'Version of the cluster state (members, owners, settings) that this node uses.',
    () => membership.view?.epoch ?? 0,
  );
  flag('granted', '1 if this node may coordinate writes.', () => membership.servingState.actor !== undefined);
  flag(
    'provisional_reads',
    '1 while reads may be stale, because this node has found no metadata leader since its start.',
    () => membership.servingState.isProvisional,
  );
  gauge('raft_term', 'Raft term of the metadata group.', raft('term'));
  gauge('raft_commit', 'Index of the last committed entry of the metadata log.', raft('commit'));
  gauge('raft_applied', 'Index of the last applied entry of the metadata log.', raft('applied'));
  flag('raft_leader', '1 if this node leads the metadata group.', () => membership.raftMetrics?.isLeader);
  for (const seen of ['up', 'suspect', 'down'] as const) {
    gauge(`members_${seen}`, `Members that this node sees as ${seen}. It sees itself as up.`, () => {
      const members = membership.view === undefined ? [] : api.cluster().members;
      return members.filter(({ seenAs, state }) => seenAs === seen && state !== 'waiting').length;
    });
  }
  total(
    'members_lost',
    'Times that another node fell silent, lost its connection or stalled',
    () => membership.detector.losses,
  );
  duration(
    'clock_lead',
    'The clock of this node minus that of most nodes. Beyond 0.5 in either direction it is not used.',
    () => membership.peerClocks.skewMs,
  );
  gauge(
    'expiry_delay_seconds',
    'How much later than their ttl new values and locks expire, after the time was set back. Also how long that lasts.',
    () => hlc.leadMs / 1000,
  );
}

function transferMetrics({ gauge }: Metrics, { api, membership, incoming }: Node): void {
  gauge('catching_up', 'Partitions that this node must resync before it serves them.', () =>
    membership.view === undefined ? 0 : api.catchUp().partitions.length,
  );
  gauge('transfers', 'Partitions that are moving to this node.', () => incoming().length);
  gauge('transfer_received_bytes', 'Bytes received so far of the partitions in quorate_transfers.', () =>
    incoming().reduce((sum, { receivedBytes }) => sum + receivedBytes, 0),
  );
  gauge('transfer_missing_bytes', 'Estimated bytes still to fetch of the partitions in quorate_transfers.', () =>
    membership.view === undefined ? 0 : api.changes.missingBytes(),
  );
}

function rpcMetrics({ registry, gauge, total }: Metrics, { calls }: Node): void {
  gauge('rpc_pending', 'Calls to other nodes that wait for a response.', () => calls.stats().pending);
  total('rpc_timeouts', 'Calls to other nodes that timed out', () => calls.stats().timeouts);
  total('rpc_stray_replies', 'Responses that came after their call had ended', () => calls.stats().strayReplies);
  total(
    'rpc_expired',
    'Calls from other nodes that arrived, or were completed, after their deadline',
    () => calls.stats().expired,
  );
  total('rpc_malformed', 'Messages of other nodes that could not be read', () => calls.stats().malformed);
  liveCounter(
    registry,
    'quorate_rpc_sent_bytes_total',
    'Bytes of messages sent to other nodes, by method. Responses count for the method of their request.',
    ['method'],
    () => Array.from(calls.methods, ([id, { name }]) => [{ method: name }, calls.sentBytes[id] ?? 0]),
  );
}

function requestMetrics({ total, duration }: Metrics, { replicas, readRepairs, writes, hedge, hedges }: Node): void {
  total('quota_rejections', "Writes rejected because of their bucket's quota", () => replicas.quotas.rejected);
  total(
    'writes_unchecked',
    'Writes that had to read first, and went on without a majority of the owners',
    () => writes.unchecked,
  );
  total(
    'writes_hedged',
    'Times that a write was forwarded to one more owner, because the others were slow',
    () => writes.hedged,
  );
  duration('read_hedge_delay', 'Time before a read asks one more replica.', () => hedge.delayMs);
  total('request_messages', 'Messages that requests have sent to other nodes', () => hedges.messages);
  total('hedges', 'Messages of requests that were hedges', () => hedges.hedged);
  total('hedges_deferred', 'Times that a hedge had to wait, because the budget was spent', () => hedges.deferred);
  total('read_repairs', 'Replicas that a read found behind and repaired', () => readRepairs.stats().sent);
  total('read_repairs_failed', 'Read repairs that were not acknowledged', () => readRepairs.stats().failed);
  total(
    'read_repairs_dropped',
    'Read repairs skipped because too many were in flight',
    () => readRepairs.stats().dropped,
  );
  total('read_write_backs', 'Replicas that a read repaired before it returned', () => readRepairs.stats().writtenBack);
}

function transactionMetrics({ total }: Metrics, { transactions }: Node): void {
  total('transaction_attempts', 'Attempts to lock the keys of a transaction', () => transactions.attempts);
  total(
    'transaction_attempts_aborted',
    'Attempts that a blocked request has aborted, and that began again',
    () => transactions.aborted,
  );
  total(
    'transaction_locks_settled',
    'Locks that this node has tried to settle, because they were held for too long',
    () => transactions.settled,
  );
}

function hintMetrics({ gauge, total }: Metrics, { hints, handoff }: Node): void {
  gauge('hints', 'Hints kept: writes for unreachable nodes.', () => hints.count);
  gauge('hint_bytes', 'Bytes of hints kept, up to limits.hintBytes.', () => hints.bytes);
  total('hints_removed', 'Hints delivered', () => hints.removed);
  total('hints_refused', 'Hints refused for lack of room', () => hints.rejected);
  gauge(
    'hints_damaged',
    'Hints that cannot be read. Each may be the only copy of an acknowledged write.',
    () => hints.damaged.count,
  );
  total('hint_delivery_failures', 'Failed attempts to deliver a hint', () => handoff.failures);
}

function retentionMetrics({ registry, gauge }: Metrics, node: Node): void {
  const { retained } = node.replicas;
  gauge('retained_keys', 'Keys with data in quorate_retained_bytes.', () => retained.keys);
  gauge(
    'retained_bytes',
    'Bytes of tombstones, receipts and expired values that are overdue, usually because a member is unreachable.',
    () => retained.bytes,
  );
  liveGauges(
    registry,
    'quorate_retained_for_peer_bytes',
    'Bytes that stay until a peer has returned and caught up, or `quorate replace` has removed it: its hints, and all of quorate_retained_bytes.',
    ['peer'],
    () => {
      const { bytes, members } = node.retention();
      return members.map(({ node: peer, hintBytes }) => [{ peer }, bytes + hintBytes]);
    },
  );
}

function antiEntropyMetrics({ gauge, total, duration }: Metrics, { api, antiEntropy, contents }: Node): void {
  total(
    'sync_rounds',
    'Rounds of anti-entropy: exchanges of causal clocks with other owners',
    () => antiEntropy.rounds,
  );
  total('sync_keys', 'Keys fetched from other owners by anti-entropy', () => antiEntropy.pulled.keys);
  total('sync_bytes', 'Bytes fetched from other owners by anti-entropy', () => antiEntropy.pulled.bytes);
  total(
    'sync_comparisons',
    'Partitions compared key by key, because the other owner did not know which keys were missing',
    () => antiEntropy.pulled.comparisons,
  );
  duration(
    'sync_diverged',
    'Age of the oldest difference from another owner, 0 if there is none.',
    () => api.sync().oldestMs ?? 0,
  );
  total(
    'content_compared',
    'Comparisons of the values of a partition with those of another owner whose causal clock is equal',
    () => contents.counts.compared,
  );
  total(
    'content_mismatches',
    'Partitions whose values differed twice under equal causal clocks (a disk lost or altered data)',
    () => contents.counts.mismatches,
  );
  total(
    'content_repairs',
    'Repairs of partitions whose values differed under equal causal clocks',
    () => contents.counts.repairs,
  );
  gauge(
    'content_corrupt',
    'Partitions whose values still differ from those of another owner after repairs. Replace the disk.',
    () => contents.corrupt,
  );
  gauge(
    'content_unknown',
    'Partitions that cannot be compared until this node has read, repaired or resynced them.',
    () => contents.unknown,
  );
}

function recoveryMetrics({ gauge, total }: Metrics, { replicas, recovery }: Node): void {
  gauge('damaged_keys', 'Keys with an unreadable record that is not yet restored.', () => replicas.damaged.count);
  gauge('incomplete_keys', 'Always 0. Kept for existing dashboards: see quorate_damaged_keys.', () => 0);
  total(
    'record_losses',
    'Times that a partition on this disk was found to lack records',
    () => replicas.damaged.lostKeys.detected,
  );
  total('mended_keys', 'Damaged records restored from the other owners', () => recovery.restored);
  gauge(
    'residues',
    'Estimated keys with a causal context of their own, until the causal clock of their partition covers it.',
    () => replicas.unstrippedCount,
  );
  total(
    'retired_actors',
    'Entries of earlier starts that were folded into one in the causal clocks',
    () => recovery.pruned,
  );
  total(
    'ended_actor_refusals',
    'Messages refused because they brought a late write of an earlier start',
    () => recovery.rejected,
  );
  gauge(
    'clock_entries',
    'Entries in the causal clocks of all partitions that this node owns.',
    () => recovery.clockEntries,
  );
}

function storageMetrics({ registry, gauge, flag, total }: Metrics, { replicas }: Node, store: Store): void {
  const stat = (figure: keyof ReturnType<Store['stats']>) => () => store.stats()[figure] ?? Number.NaN;
  flag('disk_stalled', '1 while one write or flush of the log has taken over a second.', () => store.stalled);
  gauge('disk_free_bytes', 'Free bytes on the disk of the data folder.', stat('diskFreeBytes'));
  flag('disk_full', '1 while writes are refused because the disk is nearly full.', () => !store.hasSpaceFor(1));
  total(
    'disk_full_refusals',
    'Writes refused because the disk is nearly full, from clients and from other nodes',
    () => replicas.capacity.rejected,
  );
  gauge('objects', 'Stored keys, tombstones, and pages of large collections.', stat('objects'));
  total('store_flushes', 'Flushes of the write-ahead log', stat('flushes'));
  total('store_log_bytes', 'Bytes appended to the write-ahead log', stat('logBytes'));
  total(
    'store_checkpoints',
    'Checkpoints: moves of changes from the write-ahead log into the state file',
    stat('checkpoints'),
  );
  total('store_checkpoint_bytes', 'Bytes written into the state file by checkpoints', stat('checkpointBytes'));
  gauge(
    'store_memtable_bytes',
    'Bytes of changes in the write-ahead log that are not in the state file yet.',
    stat('memtableBytes'),
  );
  gauge(
    'store_memtable_entries',
    'Changes in the write-ahead log that are not in the state file yet.',
    stat('memtableEntries'),
  );
  gauge('store_state_bytes', 'Size of the state file.', stat('stateBytes'));
  gauge('store_state_free_bytes', 'Free space within the state file, which writes reuse.', stat('stateFreeBytes'));
  liveCounter(
    registry,
    'quorate_store_read_ahead_errors_total',
    'Failed attempts to read pages of the state file before they are needed.',
    [],
    () => [[{}, store.stats().readAheadErrors]],
  );
  liveCounter(
    registry,
    'quorate_store_commit_retries_total',
    "Commits retried after a fault in LMDB's list of free pages.",
    [],
    () => [[{}, store.stats().commitRetries]],
  );
  flag('store_compacting', '1 while the state file is being compacted.', () => store.compaction?.isRunning);
  total('store_compactions', 'Compactions of the state file', () => store.compaction?.completed ?? 0);
  total('store_compaction_failures', 'Failed compactions of the state file', () => store.compaction?.failures ?? 0);
}

function slownessMetrics({ registry, gauge, duration }: Metrics, { api, membership }: Node): void {
  const { vitals, detector } = membership;
  const avoided = () => detector.peerLateness.slowPeers(systemClock.monotonicMs());
  liveDurations(
    registry,
    'quorate_peer_avoided',
    'For how long requests have avoided a peer. The sign is what was slow, reads or writes, or that it has returned.',
    ['peer', 'sign'],
    () => avoided().map(({ id, sign, forMs }) => [{ peer: id, sign }, forMs]),
  );
  gauge(
    'peers_avoided',
    'Peers that get fewer requests, because they were slow or have just returned.',
    () => avoided().length,
  );
  gauge(
    'paused_ratio',
    'Share of the last seconds in which this process was stopped, blocked or without a processor.',
    () => vitals.symptoms.pausedPercent / 100,
  );
  duration(
    'flush',
    'The longest flush of each second, averaged over five seconds. Pauses of the process do not count.',
    () => vitals.symptoms.flushMs,
  );
  liveDurations(
    registry,
    'quorate_peer_round_trip',
    'The longest round trip of heartbeats to a peer in each second, averaged over five seconds.',
    ['peer'],
    () => vitals.links().map(({ peer, roundTripMs }) => [{ peer }, roundTripMs.recent]),
  );
  gauge('findings', 'Slow nodes and faulty links that the health of the cluster names.', () => api.findings().length);
}

/** Registers prom-client's default metrics, except its event loop delay, which each scrape resets. */
function registerProcessMetrics(registry: Registry, delay: EventLoopDelay): void {
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: NEVER_MS });
  const lag = (part: string, help: string, readMs: () => number): void => {
    const name = `nodejs_eventloop_lag_${part}_seconds`;
    registry.removeSingleMetric(name);
    liveGauge(registry, name, `${help} of the delays of the event loop in the last minute.`, () => readMs() / 1000);
  };
  lag('min', 'The least', () => delay.quantileMs(0));
  lag('max', 'The greatest', () => delay.quantileMs(1));
  lag('mean', 'The mean', () => delay.meanMs());
  lag('stddev', 'The standard deviation', () => delay.deviationMs());
  lag('p50', 'The median', () => delay.quantileMs(0.5));
  lag('p90', 'The 90th percentile', () => delay.quantileMs(0.9));
  lag('p99', 'The 99th percentile', () => delay.quantileMs(0.99));
}

/** The maximum delay of a timer, so that prom-client's own measurement never runs. */
const NEVER_MS = 2 ** 31 - 1;
