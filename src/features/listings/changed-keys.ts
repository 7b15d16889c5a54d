import type { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { readList } from '../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER, readContainer, writeContainer } from '../../core/causality/container.ts';
import { actorIncarnation, actorMember, type Dot } from '../../core/causality/dot.ts';
import {
  type DotSet,
  dotSetOf,
  dotsIn,
  EMPTY_DOTS,
  hasFloor,
  isSubset,
  readDotSet,
  subtract,
  union,
  withoutFloors,
  writeDotSet,
} from '../../core/causality/dot-set.ts';
import { adoptableFloors, type Retirement } from '../../core/causality/retirement.ts';
import {
  compareKeys,
  decodedObjectKey,
  type Epoch,
  epoch as epochOf,
  type ObjectKey,
  type Partition,
  partition as partitionOf,
} from '../../core/ids.ts';
import { invariant } from '../../core/invariant.ts';
import type { KeyRange } from '../../core/key-range.ts';
import { hasAllHeads } from '../../core/reduction/outline.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { defineMethod } from '../../platform/rpc/method.ts';
import type { CoordinatorDeps } from '../../replication/coordinator/coordinator-deps.ts';
import type { OwnerMethod } from '../../replication/coordinator/queries/owner-queries.ts';
import type { PartitionReplica } from '../../replication/replica/partition/partition-replica.ts';
import { decodeStored } from '../../replication/replica/partition/record-errors.ts';
import { canList, readableClock, unlessDamaged } from './key-source.ts';
import type { ListedKey } from './list-request.ts';
import { fillForClient } from './listed-context.ts';
import { listedBytes } from './page-values.ts';

/**
 * Asks an owner for the causal clocks of some partitions, and for the keys that have changed since the clocks that are
 * sent. Change feeds read the keys. Listings send no clocks, and only learn whether the owners agree.
 */
export const LIST_CHANGES: OwnerMethod<ChangesRequest, readonly PartitionChanges[]> = {
  ...defineMethod('changes', 33, { hasEpoch: true, isLong: true }),
  handle: changedKeys,
  writeRequest,
  readRequest,
  writeReply,
  readReply,
  workOf: () => 'changes',
};

/** A reader's clock of a partition. Undefined: it only asks for the owner's clock. */
export interface PartitionPosition {
  readonly partition: Partition;
  readonly clock: DotSet | undefined;
}

export interface ChangesRequest {
  readonly epoch: Epoch;
  readonly range: KeyRange;
  readonly positions: readonly PartitionPosition[];
  /** Large values may be empty, as in a listing of `heads`. */
  readonly onlyHeads?: boolean;
}

export interface PartitionChanges {
  readonly partition: Partition;
  /** The reader's clock once it has received the entries. */
  readonly clock: DotSet;
  /** Undefined if this owner does not remember all writes that the reader lacks. */
  readonly entries: readonly ListedKey[] | undefined;
}

/** Limits of one reply, which always has at least one key. */
const KEYS_MAX = 1000;
const BYTES_MAX = 1024 * 1024;

interface Budget {
  keys: number;
  bytes: number;
}

const isUsedUp = ({ keys, bytes }: Budget): boolean => keys <= 0 || bytes <= 0;

/**
 * Change feed: returns the changes since the readers' clocks, once they are durable (rule reply-after-flush). Omits
 * partitions that are unreadable here, or behind the reader's clock. Errors: conflict (as `Ownership.check`).
 */
async function changedKeys(deps: CoordinatorDeps, request: ChangesRequest): Promise<readonly PartitionChanges[]> {
  const { store } = deps;
  const retirements = [...(deps.currentView()?.state.retirements.values() ?? [])];
  const budget = { keys: KEYS_MAX, bytes: BYTES_MAX };
  const found = request.positions.flatMap((position) => {
    try {
      return partitionChanges(deps, request, position, retirements, budget) ?? [];
    } catch (error) {
      // Another owner has the record that is damaged here.
      if (error instanceof StoreError && error.code === 'storage-failed') return [];
      throw error;
    }
  });
  await store.durable(store.lastSequence, 'flush');
  // A reader at this node asks for the rest immediately, so other requests would wait until it has caught up.
  if (isUsedUp(budget)) await deps.tickBudget.nextStep();
  return found;
}

function partitionChanges(
  deps: CoordinatorDeps,
  { epoch, range, onlyHeads }: ChangesRequest,
  { partition, clock }: PartitionPosition,
  retirements: readonly Retirement[],
  budget: Budget,
): PartitionChanges | undefined {
  const stored = clock === undefined ? readableClock(deps, epoch, partition) : clockFor(deps, epoch, partition, clock);
  if (stored === undefined) return undefined;
  const own = withFloors(stored, partition, retirements);
  if (clock === undefined) return { partition, clock: own, entries: [] };
  const known = withFloors(clock, partition, retirements);
  if (!isSubset(known, own)) return undefined;
  const missing = expandFloors(subtract(own, known), known, partition, retirements);
  if (missing === undefined) return { partition, clock: own, entries: undefined };
  if (missing.length === 0) return { partition, clock: own, entries: [] };
  const replica = deps.replicas.of(partition);
  const { dotLog } = replica;
  for (const dot of dotsIn(missing))
    if (dotLog.keyOf(dot) === undefined) return { partition, clock: own, entries: undefined };
  const entries: ListedKey[] = [];
  const sent = new Set<ObjectKey>();
  const taken: Dot[] = [];
  let isCut = false;
  for (const dot of dotsIn(missing)) {
    const key = dotLog.keyOf(dot);
    invariant(key !== undefined, 'the log has all missing writes');
    if (!isCut && !sent.has(key) && compareKeys(key, range.from) >= 0 && compareKeys(key, range.to) < 0) {
      isCut = isUsedUp(budget);
      if (isCut) continue;
      const container = fillForClient(onlyHeads ? headsOf(deps, replica, key) : replica.container(key), stored);
      entries.push({ key, container });
      sent.add(key);
      budget.keys--;
      budget.bytes -= listedBytes(container, !onlyHeads);
    }
    // All writes of a key that is sent: otherwise an owner that lacks the later ones could show an older state next.
    if (!isCut || sent.has(key)) taken.push(dot);
  }
  const after = union(known, dotSetOf(taken));
  return { partition, clock: isSubset(own, after) ? own : after, entries };
}

/** An owner that defers dots may be the only one with all that a reader has seen. It then uses its stored clock. */
function clockFor(deps: CoordinatorDeps, epoch: Epoch, partition: Partition, reader: DotSet): DotSet | undefined {
  if (!canList(deps, epoch, partition) || deps.replicas.of(partition).deferredDots.isBehind(reader)) return undefined;
  return deps.store.causalClock(partition);
}

/** Errors: storage-failed. */
function headsOf({ store }: CoordinatorDeps, replica: PartitionReplica, key: ObjectKey): Container {
  const heads = unlessDamaged(replica, key, () => {
    const found = store.readOutline(replica.partition, key);
    return found === undefined ? EMPTY_CONTAINER : decodeStored(replica.partition, found.object);
  });
  return heads !== undefined && hasAllHeads(heads) ? heads : replica.container(key);
}

const withFloors = (clock: DotSet, partition: Partition, retirements: readonly Retirement[]): DotSet =>
  union(clock, adoptableFloors(clock, partition, retirements));

/** Replaces each floor by the writes of retired incarnations that it stands for. Undefined if these are forgotten. */
function expandFloors(
  missing: DotSet,
  known: DotSet,
  partition: Partition,
  retirements: readonly Retirement[],
): DotSet | undefined {
  if (!hasFloor(missing)) return missing;
  let dots = withoutFloors(missing);
  const floors = missing.filter((entry) => !dots.includes(entry));
  // After a start, this node may not know yet what a floor on its disk stands for.
  const isKnown = floors.every(({ actor }) =>
    retirements.some(({ member, floor }) => member === actorMember(actor) && floor >= actorIncarnation(actor)),
  );
  if (!isKnown) return undefined;
  for (const { entries } of retirements) {
    const retired = subtract(entries.get(partition) ?? EMPTY_DOTS, known);
    if (hasFloor(retired)) return undefined;
    dots = union(dots, retired);
  }
  return dots;
}

function writeRequest(out: ByteWriter, { epoch, range, positions, onlyHeads }: ChangesRequest): void {
  out.varint(epoch).string(range.from).string(range.to).varint(positions.length);
  for (const { partition, clock } of positions) {
    out.varint(partition).u8(clock === undefined ? 0 : 1);
    if (clock !== undefined) writeDotSet(out, clock);
  }
  if (onlyHeads) out.u8(1);
}

function readRequest(source: ByteReader): ChangesRequest {
  const sent = epochOf(source.varint());
  const range = { from: decodedObjectKey(source.string()), to: decodedObjectKey(source.string()) };
  const positions = readList(source, () => ({ partition: partitionOf(source.varint()), clock: readClock(source) }));
  const onlyHeads = source.remaining > 0 && source.u8() === 1;
  return { epoch: sent, range, positions, onlyHeads };
}

function writeReply(out: ByteWriter, changes: readonly PartitionChanges[]): void {
  out.varint(changes.length);
  for (const { partition, clock, entries } of changes) {
    writeDotSet(out.varint(partition), clock);
    out.u8(entries === undefined ? 0 : 1);
    if (entries === undefined) continue;
    out.varint(entries.length);
    for (const { key, container } of entries) if (container !== undefined) writeContainer(out.string(key), container);
  }
}

function readReply(source: ByteReader): readonly PartitionChanges[] {
  const readEntry = (): ListedKey => ({ key: decodedObjectKey(source.string()), container: readContainer(source) });
  return readList(source, (): PartitionChanges => {
    const [id, clock] = [partitionOf(source.varint()), readDotSet(source)];
    const entries = source.u8() === 0 ? undefined : readList(source, readEntry);
    return { partition: id, clock, entries };
  });
}

const readClock = (source: ByteReader): DotSet | undefined => (source.u8() === 0 ? undefined : readDotSet(source));
