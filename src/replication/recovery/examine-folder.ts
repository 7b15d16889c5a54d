import { EMPTY_CONTAINER, encodeContainer, fill } from '../../core/causality/container.ts';
import type { Dot } from '../../core/causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS } from '../../core/causality/dot-set.ts';
import { mayHaveStrays, type Retirement } from '../../core/causality/retirement.ts';
import { bucketsDeletedSince, mayHideDeletedKeys } from '../../core/cluster/bucket-deletion.ts';
import type { ClusterState } from '../../core/cluster/cluster-state.ts';
import { bucketOf, type ObjectKey, type Partition, partition as partitionAt } from '../../core/ids.ts';
import { StoreError, tryStore } from '../../platform/contracts/errors.ts';
import type { Sequence, Store, StoredObject } from '../../platform/contracts/ports.ts';
import { MembershipView } from '../membership/membership-view.ts';
import type { RepairDeps } from '../repair/repair-deps.ts';
import { keyPrefixesOf } from '../replica/deleted-buckets.ts';
import { decodeStored } from '../replica/partition/record-errors.ts';
import type { Replicas } from '../replica/replicas.ts';
import { discardStray } from './previous-incarnations.ts';

export interface FolderDeps extends RepairDeps<'self' | 'store' | 'hints' | 'pacer' | 'logger' | 'catchUp'> {
  readonly replicas: Pick<Replicas, 'expiryIndex'>;
  readonly isStopped: () => boolean;
}

export const WAITS_FOR_STORE = 'the start waits for a checkpoint: the disk is slow, or needs more free space';

const KEYS_PER_STEP = 100;
const STEP_BYTES = 1 << 20;
/** The node serves no requests yet, but heartbeats and messages of the metadata group need the pauses. */
const PACE = { pauseMs: 2 };

/** Yields nothing at the end of each step, or a sequence that must be flushed before the work continues. */
type Steps<Result = void> = Generator<Sequence | undefined, Result>;

/**
 * Prepares a data folder that was restored from a copy, or that has lost objects, to catch up with the other owners.
 *
 * It runs after the node has got its incarnation, and before the incarnation takes effect. Earlier, actors could still
 * be retired without regard to this folder; later, the partitions take part in anti-entropy and writes. It is safe to
 * crash: the next start begins again, because objects are removed before the clock that shows why, and the folder is
 * marked as examined last.
 */
export async function examineFolder(deps: FolderDeps, state: ClusterState): Promise<void> {
  const { store, pacer, logger, isStopped } = deps;
  const job = pacer.job(PACE);
  let hasWaited = false;
  for (const sequence of examine(deps, new MembershipView(state))) {
    if (sequence !== undefined) {
      await store.durable(sequence, 'flush');
      job.beginStep();
    } else {
      await job.rest();
      while (store.isBehind && !isStopped()) {
        if (!hasWaited) logger.warn({}, WAITS_FOR_STORE);
        hasWaited = true;
        await job.rest();
      }
    }
    if (isStopped()) return;
  }
}

function* examine(deps: FolderDeps, view: MembershipView): Steps {
  if (deps.catchUp.isUnexamined) {
    yield* dropFormerPartitions(deps, view);
    yield* dropDeletedBuckets(deps, view.state);
    yield* dropStrayWrites(deps, view);
  }
  yield* forgetVanished(deps, view);
}

/**
 * Empties the partitions that the node has handed over since the copy was made: their current owners have all of the
 * data. If the node becomes an owner again, it must not start with writes that the cluster has retired meanwhile.
 */
function* dropFormerPartitions(deps: FolderDeps, view: MembershipView): Steps {
  const { self, logger } = deps;
  for (const index of view.state.ownership.keys()) {
    const partition = partitionAt(index);
    if (view.holds(self, partition) || isEmpty(deps, partition)) continue;
    logger.info({ partition }, 'this older data folder has a partition that other nodes own by now: it is dropped');
    yield* clearPartition(deps, partition);
  }
}

/**
 * Drops what a backup has of buckets that were deleted since (rule bucket-stays-deleted).
 * Catching up is not enough: it removes only the writes that another owner has seen.
 */
function* dropDeletedBuckets(deps: FolderDeps, state: ClusterState): Steps {
  const { hints, catchUp, logger } = deps;
  const { copiedIn } = catchUp;
  if (copiedIn === undefined) return;
  if (mayHideDeletedKeys(state, copiedIn))
    logger.warn({}, 'the restored backup may bring back keys of deleted buckets');
  for (const [index, since] of copiedIn.partitions.entries())
    for (const prefix of [...bucketsDeletedSince(state, since)].flatMap(keyPrefixesOf))
      yield* dropKeys(deps, partitionAt(index), prefix);
  const deleted = bucketsDeletedSince(state, copiedIn.hints);
  let emptied = 0;
  for (const { target } of hints.totals())
    for (const key of [...hints.keysFor(target)].filter((one) => deleted.has(bucketOf(one)))) {
      const hint = hints.hint(target, key);
      if (hint !== undefined) hints.reduce(hint, []);
      if (++emptied % KEYS_PER_STEP === 0) yield;
    }
}

function* dropKeys(deps: FolderDeps, partition: Partition, prefix: ObjectKey): Steps {
  const { store } = deps;
  for (let after = prefix; ; yield) {
    const limit = after === prefix ? 1 : KEYS_PER_STEP;
    const found = store.scan(partition, after, limit, STEP_BYTES).filter(({ key }) => key.startsWith(prefix));
    if (found.length === 0) return;
    for (const one of found) {
      removeObject(deps, partition, one);
      after = one.key;
    }
  }
}

/** Also removes the object's entries from the expiry index, where they would stay for as long as its TTL. */
function removeObject({ store, replicas }: FolderDeps, partition: Partition, { key, object }: StoredObject): void {
  const before = tryStore(() => decodeStored(partition, object)) ?? EMPTY_CONTAINER;
  // The entries go first. After a crash in between, the next start finds the object again.
  replicas.expiryIndex.changed(partition, key, before, EMPTY_CONTAINER);
  store.apply(partition, key, undefined, []);
}

/**
 * Empties the partitions in which a restored folder has writes that were retired as lost (rules agreed-retirement,
 * rejoin-after-loss).
 *
 * Such a write reached only this folder, before the folder was lost. No node reported it when its actor was retired, so
 * every owner's floor claims it. Here it has overwritten other writes, whose dots are in this clock. If only the stray
 * write were removed, those would look deleted too, and every owner would delete them. The clock does not show which
 * they are, so the whole partition is fetched again (rule catch-up-after-loss).
 */
function* dropStrayWrites(deps: FolderDeps, view: MembershipView): Steps {
  const { self, store, hints, catchUp, logger } = deps;
  const retirements: readonly Retirement[] = [...view.state.retirements.values()];
  for (const partition of view.partitionsHeldBy(self)) {
    if (!mayHaveStrays(store.causalClock(partition), partition, retirements)) continue;
    logger.warn(
      { partition },
      'this older data folder has writes of the partition that are lost to the cluster: it is emptied, and fetched from the other owners',
    );
    if (!catchUp.isPending(partition)) catchUp.markLost(partition);
    yield* clearPartition(deps, partition);
  }
  // Hints with such writes must go too, because reads at a fallback return them.
  yield* discardStray(hints, retirements);
  yield catchUp.markExamined();
}

/** Removes all objects, and the clock last. */
function* clearPartition(deps: FolderDeps, partition: Partition): Steps {
  const { store } = deps;
  for (let found = keysAfter(store, partition); found.length > 0; found = keysAfter(store, partition, found)) {
    for (const one of found) removeObject(deps, partition, one);
    yield;
  }
  store.replaceClock(partition, EMPTY_DOTS);
}

const isEmpty = ({ store }: FolderDeps, partition: Partition): boolean =>
  store.causalClock(partition).length === 0 && store.scan(partition, undefined, 1).length === 0;

const keysAfter = (store: Store, partition: Partition, page: readonly StoredObject[] = []): readonly StoredObject[] =>
  store.scan(partition, page.at(-1)?.key, KEYS_PER_STEP, STEP_BYTES);

/**
 * Removes from the clocks the dots of keys that have vanished from the disk (rule loss-is-noticed, rule
 * clock-matches-data).
 *
 * A dot in the clock without an object means "overwritten or deleted", so the other owners would delete those keys too.
 * Which keys are gone is unknown. So the clock is reduced to the dots of the remaining siblings, and the partition
 * catches up (rule catch-up-after-loss).
 *
 * For the remaining keys, the old clock is still right: each gets it as its own context until the new clock has caught
 * up. Otherwise writes that they have overwritten would come back as siblings.
 *
 * A partition without another owner keeps its clock: no node could complete it again, and the vanished keys are lost.
 */
function* forgetVanished(deps: FolderDeps, view: MembershipView): Steps {
  const { self, store } = deps;
  for (const partition of store.vanished) {
    const isShared = view.servingOwnersOf(partition).some(({ id }) => id !== self);
    const causalClock = isShared ? yield* storeContexts(deps, partition) : store.causalClock(partition);
    yield store.replaceClock(partition, causalClock);
  }
}

/** Stores a context with each key, and returns the dots of all siblings. */
function* storeContexts(deps: FolderDeps, partition: Partition): Steps<DotSet> {
  const { store } = deps;
  const causalClock = store.causalClock(partition);
  const dots: Dot[] = [];
  for (let after: ObjectKey | undefined; ; ) {
    const found = store.scan(partition, after, KEYS_PER_STEP, STEP_BYTES);
    if (found.length === 0) return dotSetOf(dots);
    for (const one of found) dots.push(...storeContext(store, partition, one, causalClock));
    after = found.at(-1)?.key;
    yield;
  }
}

/** Stores the key's context, and returns the dots of its siblings: none for a damaged record, restored later. */
function storeContext(
  store: Store,
  partition: Partition,
  { key, object }: StoredObject,
  causalClock: DotSet,
): readonly Dot[] {
  try {
    const filled = fill(decodeStored(partition, object), causalClock);
    store.apply(partition, key, encodeContainer(filled), []);
    return filled.siblings.map(({ dot }) => dot);
  } catch (error) {
    if (error instanceof StoreError) return [];
    throw error;
  }
}
