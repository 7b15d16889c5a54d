import { ByteWriter, tryDecode } from '../../core/bytes.ts';
import { type DotSet, EMPTY_DOTS, isSubset, union } from '../../core/causality/dot-set.ts';
import type { NodeId, ObjectKey, Partition } from '../../core/ids.ts';
import { type Fingerprint, fingerprintOf } from '../../core/key-fingerprint.ts';
import { tryStore } from '../../platform/contracts/errors.ts';
import type { FailureDetector } from '../membership/failure-detection/failure-detector.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import { COMPARE, readCompareReply, writeCompareRequest } from '../repair/anti-entropy/messages/compare.ts';
import { PULL_CALL_MS, PullThrottle, STEPS_MAX } from '../repair/anti-entropy/partition-pull.ts';
import type { RepairDeps } from '../repair/repair-deps.ts';
import { UNREADABLE_MS } from './damage-repair.ts';

export interface LostKeySearchDeps
  extends RepairDeps<'self' | 'store' | 'replicas' | 'calls' | 'clock' | 'pacer' | 'logger' | 'currentView'> {
  readonly isStopped: () => boolean;
  readonly detector: Pick<FailureDetector, 'isUp'>;
}

export const LOST_FOR_GOOD = 'the disk has lost records that no other owner has: they count as deleted';

/** The pause between two searches of a partition. */
const RETRY_MS = 5000;
/** No further partition is searched after this time, so that syncs go on. */
const TIME_SLICE_MS = 1000;

interface Search {
  dueMs: number;
  /** Since when all other owners reply, but neither have the keys nor all writes that this node has. */
  incompleteSinceMs: number | undefined;
}

/**
 * Finds the keys of records that this node's disk has lost (rule loss-is-noticed). The store knows only their
 * fingerprints, unless a request has asked for them. So this reads the other owners' keys, as a full comparison does. A
 * key with such a fingerprint counts as damaged, and `DamageRepair` restores it.
 *
 * A record that no other owner has was deleted or has expired, if their clocks cover this node's. Otherwise a hint may
 * have it, which gets some time to arrive.
 */
export class LostKeySearch {
  private readonly searches = new Map<Partition, Search>();
  /** As of the last run. Undefined before the first. */
  private held: readonly Partition[] | undefined;

  constructor(private readonly deps: LostKeySearchDeps) {}

  async run(): Promise<void> {
    const { store, clock, currentView, isStopped } = this.deps;
    await this.verifyDropped();
    const { byPartition } = store.lostKeys;
    for (const partition of this.searches.keys()) if (!byPartition.has(partition)) this.searches.delete(partition);
    const endMs = clock.monotonicMs() + TIME_SLICE_MS;
    for (const partition of [...byPartition.keys()]) {
      const view = currentView();
      if (view === undefined || isStopped() || clock.monotonicMs() >= endMs) return;
      const search = this.searches.get(partition) ?? { dueMs: 0, incompleteSinceMs: undefined };
      this.searches.set(partition, search);
      if (clock.monotonicMs() < search.dueMs) continue;
      await this.search(view, partition, search);
      search.dueMs = clock.monotonicMs() + RETRY_MS;
    }
  }

  /**
   * A drop removes only the records that it finds, and no scan visits the partition afterwards. The last process may have
   * ended before it had forgotten the others, so the first run verifies all that is left of dropped partitions.
   */
  private async verifyDropped(): Promise<void> {
    const { self, store, pacer, currentView, isStopped } = this.deps;
    const view = currentView();
    if (view === undefined) return;
    const dropped = (this.held ?? store.lostKeys.storedPartitions).filter((partition) => !view.holds(self, partition));
    this.held = view.partitionsHeldBy(self);
    for (const partition of dropped) {
      const [steps, job] = [store.lostKeys.verify(partition, 'a drop'), pacer.job()];
      // A step that fails has noted the lost records.
      while (!isStopped() && tryStore(() => steps.next())?.done === false) await job.rest();
    }
  }

  private async search(view: MembershipView, partition: Partition, search: Search): Promise<void> {
    const { self, store, replicas, clock, detector } = this.deps;
    const unnamed = new Set(store.lostKeys.byPartition.get(partition));
    const others = view.holdersOf(partition).filter(({ id }) => id !== self);
    if (others.length === 0 || !view.holds(self, partition)) return this.forget(partition, unnamed);
    const causalClock = store.causalClock(partition);
    const { damaged } = replicas.of(partition);
    const dropNamed = (): void => {
      for (const { key } of damaged.list()) unnamed.delete(fingerprintOf(key));
    };
    dropNamed();
    const clocks: (DotSet | undefined)[] = [];
    for (const owner of others) {
      if (unnamed.size === 0) return;
      if (detector.isUp(owner.id, clock.monotonicMs()))
        clocks.push(await this.findAt(view, partition, owner.id, unnamed));
      else if (!replicas.damaged.isDeclaredLost(owner)) clocks.push(undefined);
    }
    if (!clocks.every((one) => one !== undefined)) {
      search.incompleteSinceMs = undefined;
      return;
    }
    // A request may have named a key meanwhile.
    dropNamed();
    search.incompleteSinceMs ??= clock.monotonicMs();
    const isOverdue = clock.monotonicMs() - search.incompleteSinceMs >= UNREADABLE_MS;
    if (isOverdue || isSubset(causalClock, clocks.reduce(union, EMPTY_DOTS))) this.forget(partition, unnamed);
  }

  /** Removes from `unnamed` the keys that the owner has. Returns its clock at the start, if it has shown all keys. */
  private async findAt(
    { epoch }: MembershipView,
    partition: Partition,
    owner: NodeId,
    unnamed: Set<Fingerprint>,
  ): Promise<DotSet | undefined> {
    const { replicas, calls, pacer, isStopped } = this.deps;
    const [job, throttle] = [pacer.job(), new PullThrottle()];
    let causalClock: DotSet | undefined;
    let after: ObjectKey | undefined;
    for (let step = 0; step < STEPS_MAX && unnamed.size > 0; step++) {
      const out = new ByteWriter();
      writeCompareRequest(out, { epoch, partition, after, mode: 'keys only' });
      const outcome = await calls.request(owner, COMPARE, out.view(), PULL_CALL_MS);
      const page = outcome.kind === 'reply' ? tryDecode(() => readCompareReply(outcome.body)) : undefined;
      if (page === undefined || isStopped()) return undefined;
      job.beginStep();
      causalClock ??= page.causalClock;
      // The read fails, which notes the key as damaged.
      for (const { key } of page.keys)
        if (unnamed.delete(fingerprintOf(key))) tryStore(() => replicas.of(partition).bytesOf(key));
      if (page.isLast) return causalClock;
      after = page.keys.at(-1)?.key;
      if (after === undefined) return undefined;
      await job.rest(throttle.pauseAfter(page.keys, calls));
    }
    return undefined;
  }

  private forget(partition: Partition, fingerprints: ReadonlySet<Fingerprint>): void {
    const { self, store, replicas, logger, currentView } = this.deps;
    let records = 0;
    for (const fingerprint of fingerprints) if (store.lostKeys.forget(partition, fingerprint)) records++;
    if (records === 0) return;
    replicas.of(partition).scan.restart();
    replicas.damaged.onRepaired();
    if (currentView()?.holds(self, partition)) logger.error({ partition, records }, LOST_FOR_GOOD);
  }
}
