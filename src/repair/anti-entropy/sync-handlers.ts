import { StoreError } from '../../contracts/errors.ts';
import type { Clock, Store, StoredObject } from '../../contracts/ports.ts';
import { ByteWriter } from '../../core/bytes.ts';
import { encodeContainer, isEmptyContainer } from '../../core/causality/container.ts';
import type { Dot } from '../../core/causality/dot.ts';
import { type DotSet, dotsIn, EMPTY_DOTS, hasDot, hasFloor, subtract, union } from '../../core/causality/dot-set.ts';
import { adoptableFloors, type Retirement } from '../../core/causality/retirement.ts';
import type { Sibling } from '../../core/causality/sibling-list.ts';
import { hasTouch } from '../../core/causality/touch.ts';
import { type Epoch, epoch as epochOf, type NodeId, type ObjectKey, type Partition } from '../../core/ids.ts';
import { NO_INCARNATION } from '../../membership/permissions.ts';
import type { Admit } from '../../replica/admission.ts';
import { decodeStored } from '../../replica/partition/damaged-records.ts';
import { keysOfDots } from '../../replica/partition/dot-log.ts';
import type { PartitionReplica } from '../../replica/partition/partition-replica.ts';
import type { Replicas } from '../../replica/replicas.ts';
import type { RequestHandler } from '../../rpc/incoming.ts';
import type { Method } from '../../rpc/method.ts';
import type { ContentChecks } from './content-repair.ts';
import type { InSyncPeers } from './in-sync-peers.ts';
import {
  CHECK_UNCHANGED,
  COMPARE,
  type ComparedKey,
  type PartitionDigest,
  readCompareRequest,
  readMissingRequest,
  readSyncRequest,
  SCAN_BYTES,
  SEND_MISSING,
  type SentKey,
  SYNC,
  type SyncLimits,
  type SyncReply,
  writeCompareReply,
  writeMissingReply,
  writeSyncReply,
} from './sync-messages.ts';

export interface SyncHandlerDeps {
  readonly replicas: Replicas;
  readonly store: Store;
  readonly limits: SyncLimits;
  readonly digest: (causalClock: DotSet) => bigint;
  readonly retirements: () => Iterable<Retirement>;
  readonly admit: Admit;
  /** Without an incarnation this node shares nothing: its folder may be an older copy (rule agreed-retirement). */
  readonly hasIncarnation: () => boolean;
  /** Distinguishes this process from earlier ones (rule sync-within-one-run). Any 32 bits. */
  readonly runId: number;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly contents: Pick<ContentChecks, 'hashOf' | 'compared'>;
  /** Called when a peer's request has shown that nothing differs, which saves this node a sync. */
  readonly noteInSync: (peer: NodeId) => void;
  readonly inSync: InSyncPeers;
}

/** Serves the other owners' syncs from flushed state: each reply is a snapshot, and waits for its flush. */
export function syncHandlers(deps: SyncHandlerDeps): ReadonlyMap<Method, RequestHandler> {
  return new Map([
    [SYNC, syncHandler(deps)],
    [CHECK_UNCHANGED, unchangedHandler(deps)],
    [SEND_MISSING, missingHandler(deps)],
    [COMPARE, compareHandler(deps)],
  ]);
}

function syncHandler(deps: SyncHandlerDeps): RequestHandler {
  const { replicas, store, clock, digest, contents, hasIncarnation, inSync } = deps;
  return async (body, request) => {
    const { epoch, digests } = readSyncRequest(body);
    if (!hasIncarnation()) throw new StoreError('not-ready', NO_INCARNATION);
    const current = inSync.current();
    const rejected: Partition[] = [];
    const clocks: OwnedDigest[] = [];
    for (const theirs of digests) {
      const { partition } = theirs;
      if (!mayShareClock(replicas, epoch, partition) || !mayShareWith(replicas, request.from, partition))
        rejected.push(partition);
      else {
        const { causalClock } = replicas.of(partition);
        clocks.push({ ...theirs, causalClock, mine: contents.hashOf(partition) });
      }
    }
    await store.durable(store.lastSequence, 'flush');
    const differing: OwnedDigest[] = [];
    const equal: OwnedDigest[] = [];
    for (const one of clocks) (digest(one.causalClock) === one.digest ? equal : differing).push(one);
    // This node's own clock may have grown during the flush.
    for (const { partition, causalClock } of equal)
      replicas.of(partition).peer(request.from).compared(causalClock, causalClock, clock.monotonicMs());
    const isInSync = equal.every(({ content, mine }) => content !== undefined && content === mine);
    if (isInSync && equal.length === digests.length) {
      if (current.view?.epoch === epoch) inSync.record(request.from, current);
      deps.noteInSync(request.from);
    }
    const out = new ByteWriter();
    writeSyncReply(out, { differing, rejected, ...compareContents(deps, request.from, equal) });
    request.reply(out.view());
  };
}

interface OwnedDigest extends PartitionDigest {
  readonly causalClock: DotSet;
  readonly mine: number | undefined;
}

/** Replies whether this node is unchanged since the last sync without differences. */
function unchangedHandler({ inSync, hasIncarnation, noteInSync }: SyncHandlerDeps): RequestHandler {
  return (body, request) => {
    const isUnchanged = hasIncarnation() && inSync.isUnchanged(request.from, epochOf(body.varint()));
    if (isUnchanged) noteInSync(request.from);
    request.reply(new ByteWriter().u8(isUnchanged ? 1 : 0).view());
  };
}

/**
 * Whether the clock of the partition may be shown to the peer. A fallback drops a hint when this clock has its write.
 * If a record of the partition is damaged, or may be, that hint may be what restores it.
 */
function mayShareWith(replicas: Replicas, peer: NodeId, partition: Partition): boolean {
  return replicas.ownership.owns(peer, partition) || replicas.of(partition).hasAllData;
}

function compareContents(
  { contents }: SyncHandlerDeps,
  peer: NodeId,
  equal: readonly {
    readonly partition: Partition;
    readonly content: number | undefined;
    readonly mine: number | undefined;
  }[],
): Pick<SyncReply, 'mismatched' | 'uncompared'> {
  for (const { partition, content: theirs, mine } of equal) {
    if (theirs !== undefined && mine !== undefined) contents.compared(peer, partition, theirs === mine);
  }
  return {
    mismatched: partitionsOf(
      equal.filter(({ content, mine }) => content !== undefined && mine !== undefined && content !== mine),
    ),
    uncompared: partitionsOf(equal.filter(({ mine }) => mine === undefined)),
  };
}

const partitionsOf = (list: readonly { readonly partition: Partition }[]): readonly Partition[] =>
  list.map(({ partition }) => partition);

function missingHandler(deps: SyncHandlerDeps): RequestHandler {
  const { replicas, store, clock, limits, admit, retirements } = deps;
  return async (body, request) => {
    const { epoch, partition, causalClock: theirs } = readMissingRequest(body);
    admit('missing', { epoch, partition });
    const replica = replicas.of(partition);
    const { causalClock } = replica;
    replica.peer(request.from).compared(causalClock, theirs, clock.monotonicMs());
    const out = new ByteWriter();
    // A peer that only has not pruned retired actors yet lacks nothing.
    const missing = subtract(causalClock, union(theirs, adoptableFloors(theirs, partition, retirements())));
    const keys = hasFloor(missing)
      ? undefined
      : keysOfDots(replica.dotLog, readableDots(replica, missing), limits.dots);
    if (keys === undefined) {
      writeMissingReply(out, { kind: 'unknown' });
    } else {
      const sent = takeWhileSmall(readable(replica, keys), limits.bytes);
      await store.durable(store.lastSequence, 'flush');
      writeMissingReply(out, { kind: 'keys', causalClock, keys: sent });
    }
    request.reply(out.view());
  };
}

/** Omits the dots of keys that are damaged here: they must not fill the reply. */
function* readableDots({ dotLog, damaged }: PartitionReplica, missing: DotSet): Generator<Dot> {
  for (const dot of dotsIn(missing)) {
    const key = damaged.size === 0 ? undefined : dotLog.keyOf(dot);
    if (key === undefined || !damaged.has(key)) yield dot;
  }
}

/** Omits unreadable records. They stay missing, and do not block the rest. */
function* readable(replica: PartitionReplica, keys: ReadonlyMap<ObjectKey, readonly Dot[]>): Generator<SentKey> {
  for (const [key, dots] of keys) {
    try {
      yield { key, dots, object: replica.bytesOf(key) };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
    }
  }
}

/**
 * Omits versions that the requester has seen, by the clock in its request for missing dots just before. Why not by one
 * in each request: during a comparison that clock has thousands of runs, one for nearly every merged key.
 */
function compareHandler(deps: SyncHandlerDeps): RequestHandler {
  const { replicas, store, runId, limits, contents, admit } = deps;
  return async (body, request) => {
    const { epoch, partition, after, withAllVersions } = readCompareRequest(body);
    admit('compare', { epoch, partition });
    const replica = replicas.of(partition);
    const shrunkContexts = replica.pinContexts();
    const { causalClock } = replica;
    const content = contents.hashOf(partition);
    const seen = withAllVersions ? undefined : replica.peer(request.from).theirs;
    const keys = keysAfter(deps, partition, after, seen ?? EMPTY_DOTS);
    const last = keys.at(-1)?.key;
    const isLast = last === undefined || (keys.length < limits.keys && store.scan(partition, last, 1).length === 0);
    await store.durable(store.lastSequence, 'flush');
    const out = new ByteWriter();
    writeCompareReply(out, { runId: (runId + shrunkContexts) >>> 0, causalClock, content, keys, isLast });
    request.reply(out.view());
  };
}

/** As many keys as fit into one reply, and into one step. Errors: storage-failed. */
function keysAfter(
  { replicas, store, limits }: SyncHandlerDeps,
  partition: Partition,
  after: ObjectKey | undefined,
  seen: DotSet,
): readonly ComparedKey[] {
  const keys: ComparedKey[] = [];
  let [readBytes, sentBytes] = [0, 0];
  while (keys.length < limits.keys && sentBytes < limits.bytes && readBytes < SCAN_BYTES) {
    const passed = keys.at(-1)?.key ?? after;
    const found = store.scan(partition, passed, limits.keys - keys.length, limits.bytes - sentBytes);
    if (found.length === 0) break;
    checkIntact(replicas, partition, found);
    for (const one of found) {
      const sent = withoutSeen(partition, one, seen);
      keys.push(sent);
      readBytes += sizeOf(one);
      sentBytes += sizeOf(sent);
    }
  }
  return keys;
}

export function withoutSeen(partition: Partition, { key, object }: StoredObject, seen: DotSet): ComparedKey {
  if (object === undefined || seen.length === 0) return { key, object, omitted: [] };
  const { siblings, context } = decodeStored(partition, object);
  const isKnown = ({ dot, version }: Sibling): boolean => hasDot(seen, dot) && !hasTouch(version);
  const omitted = siblings.filter(isKnown).map(({ dot }) => dot);
  if (omitted.length === 0) return { key, object, omitted };
  const rest = { siblings: siblings.filter((one) => !isKnown(one)), context };
  return { key, object: isEmptyContainer(rest) ? undefined : Buffer.from(encodeContainer(rest)), omitted };
}

const sizeOf = ({ key, object }: StoredObject): number => key.length + (object?.length ?? 0);

/** A damaged record must not look like an absent one. Errors: storage-failed. */
function checkIntact(replicas: Replicas, partition: Partition, found: readonly StoredObject[]): void {
  const damaged = found.filter(({ object }) => object === undefined);
  for (const { key } of damaged) replicas.of(partition).damaged.note(key);
  if (damaged.length > 0) throw new StoreError('storage-failed', `a damaged record in partition ${partition}`);
}

/** At least one key, so that the requester makes progress. Keys beyond the limit are not even read. */
function takeWhileSmall(keys: Iterable<SentKey>, bytesMax: number): readonly SentKey[] {
  const taken: SentKey[] = [];
  let bytes = 0;
  for (const one of keys) {
    bytes += sizeOf(one);
    if (taken.length > 0 && bytes > bytesMax) break;
    taken.push(one);
  }
  return taken;
}

/**
 * Whether the clock may be shared. It must include every write of views that the requester may have left (rule
 * staged-handover).
 */
function mayShareClock(replicas: Replicas, epoch: Epoch, partition: Partition): boolean {
  try {
    replicas.ownership.check({ epoch, partition }, 'holder');
    return replicas.ownership.isFenced(partition, epoch);
  } catch (error) {
    if (error instanceof StoreError) return false;
    throw error;
  }
}
