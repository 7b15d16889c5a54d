import { backoffMs } from '../../core/backoff.ts';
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
import {
  FIND_HINTED_KEYS,
  FINGERPRINTS_MAX,
  findHintedKeys,
  type HintedKeysDeps,
  type HintedKeysQuery,
  readHintedKeys,
  writeHintedKeysQuery,
} from '../replica/hints/find-hinted-keys.ts';
import { UNREADABLE_MS } from './damage-repair.ts';

export interface LostKeySearchDeps
  extends HintedKeysDeps,
    RepairDeps<'self' | 'store' | 'replicas' | 'calls' | 'clock' | 'logger' | 'currentView'> {
  readonly isStopped: () => boolean;
  readonly detector: Pick<FailureDetector, 'isUp'>;
}

export const LOST_FOR_GOOD = 'the disk has lost records that no other owner has: they count as deleted';
export const SEARCH_WAITS = 'the repair of lost records waits for members that may have them as hints';

/** The pause between two searches of a partition. It grows while they only find that the same members are down. */
const RETRY = { firstMs: 5000, maxMs: 3_600_000 };
/** No further partition is searched after this time, so that syncs go on. */
const TIME_SLICE_MS = 1000;

interface Search {
  endedMs: number;
  /** What the last search depended on: the members that were down, the owners, and the number of lost records. */
  obstacle: string;
  /** How many searches in a row have asked all other nodes in vain, with this obstacle. */
  futile: number;
  /** Whether the other owners were found to lack both the keys and some writes that this node has. */
  needsHints: boolean;
  /** The members that did not reply to the last search of hints, as they were logged. */
  awaited: string;
  /** Since when no hint has the keys either, although all members reply. */
  incompleteSinceMs: number | undefined;
}

const NEW_SEARCH: Readonly<Search> = {
  endedMs: Number.NEGATIVE_INFINITY,
  obstacle: '',
  futile: 0,
  needsHints: false,
  awaited: '',
  incompleteSinceMs: undefined,
};

/** The members that are unreachable, and were not declared lost. Each may have a copy of any record, as a hint. */
export function awaitedMembers(
  { self, replicas, clock, detector }: Pick<LostKeySearchDeps, 'self' | 'replicas' | 'clock' | 'detector'>,
  { state }: MembershipView,
): readonly NodeId[] {
  return state.members
    .filter(({ id }) => id !== self && !detector.isUp(id, clock.monotonicMs()))
    .filter((member) => !replicas.damaged.isDeclaredLost(member))
    .map(({ id }) => id);
}

/**
 * Finds the keys of records that this node's disk has lost (rule loss-is-noticed). The store knows only their
 * fingerprints, unless a request has asked for them. So this reads the other owners' keys, as a full comparison does. A
 * key with such a fingerprint counts as damaged, and `DamageRepair` restores it.
 *
 * A record that no other owner has was deleted or has expired, if their clocks cover this node's. Otherwise a hint may
 * have it, and every member is asked for the keys of its hints. Waiting for their delivery would not do: their owner
 * may be lost, or its catch-up may wait for this record.
 */
export class LostKeySearch {
  private readonly searches = new Map<Partition, Search>();
  /** As of the last run. Undefined before the first. */
  private held: readonly Partition[] | undefined;
  /** Requests to nodes that are up, which have brought no answer. */
  private failedCalls = 0;

  constructor(private readonly deps: LostKeySearchDeps) {}

  async run(): Promise<void> {
    const { store, clock, currentView, isStopped } = this.deps;
    await this.verifyDropped();
    const { byPartition } = store.lostKeys;
    for (const partition of this.searches.keys()) if (!byPartition.has(partition)) this.searches.delete(partition);
    const endMs = clock.monotonicMs() + TIME_SLICE_MS;
    // Least recently searched first, so that a search that waits for a member does not block the others.
    const endedMsOf = (partition: Partition): number => this.searches.get(partition)?.endedMs ?? 0;
    for (const partition of [...byPartition.keys()].sort((a, b) => endedMsOf(a) - endedMsOf(b))) {
      const view = currentView();
      if (view === undefined || isStopped() || clock.monotonicMs() >= endMs) return;
      const search = this.searches.get(partition) ?? { ...NEW_SEARCH };
      this.searches.set(partition, search);
      const awaited = awaitedMembers(this.deps, view);
      const obstacle = `${awaited} ${view.since(partition)} ${byPartition.get(partition)?.size}`;
      if (obstacle !== search.obstacle) search.futile = 0;
      if (clock.monotonicMs() < search.endedMs + backoffMs(RETRY, search.futile)) continue;
      const failedCalls = this.failedCalls;
      await this.search(view, partition, search);
      search.futile = awaited.length > 0 && this.failedCalls === failedCalls ? search.futile + 1 : 0;
      search.obstacle = obstacle;
      search.endedMs = clock.monotonicMs();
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
    // Hints come first, so that an owner shows the key of one that is delivered meanwhile.
    const areHintsSearched = search.needsHints && (await this.findInHints(view, partition, unnamed, search));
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
    if (isSubset(causalClock, clocks.reduce(union, EMPTY_DOTS))) return this.forget(partition, unnamed);
    search.needsHints = true;
    const nowMs = clock.monotonicMs();
    search.incompleteSinceMs = areHintsSearched ? (search.incompleteSinceMs ?? nowMs) : undefined;
    // A disk error may hide a record for a while.
    if (nowMs - (search.incompleteSinceMs ?? nowMs) >= UNREADABLE_MS) this.forget(partition, unnamed);
  }

  /** Removes from `unnamed` the keys that hints have. False unless all members have replied, or were declared lost. */
  private async findInHints(
    view: MembershipView,
    partition: Partition,
    unnamed: Set<Fingerprint>,
    search: Search,
  ): Promise<boolean> {
    const { self, clock, detector, logger, isStopped } = this.deps;
    const waitsFor = [...awaitedMembers(this.deps, view)];
    // Both at the same moment: a member that goes down later must fail its request, and not be skipped.
    const reachable = view.state.members.filter(({ id }) => id === self || detector.isUp(id, clock.monotonicMs()));
    for (const member of reachable) {
      const all = [...unnamed];
      for (let from = 0; from < all.length; from += FINGERPRINTS_MAX) {
        const fingerprints = new Set(all.slice(from, from + FINGERPRINTS_MAX));
        const keys = await this.hintedKeysAt(member.id, { partition, fingerprints });
        if (isStopped()) return false;
        if (keys === undefined) {
          this.failedCalls++;
          waitsFor.push(member.id);
          break;
        }
        for (const key of keys) this.name(partition, key, unnamed);
      }
    }
    const isNewWait = waitsFor.length > 0 && unnamed.size > 0 && String(waitsFor) !== search.awaited;
    if (isNewWait) logger.warn({ partition, waitsFor }, SEARCH_WAITS);
    search.awaited = String(waitsFor);
    return waitsFor.length === 0;
  }

  private async hintedKeysAt(member: NodeId, query: HintedKeysQuery): Promise<readonly ObjectKey[] | undefined> {
    if (member === this.deps.self) return findHintedKeys(this.deps, query);
    const out = new ByteWriter();
    writeHintedKeysQuery(out, query);
    const outcome = await this.deps.calls.request(member, FIND_HINTED_KEYS, out.view(), PULL_CALL_MS);
    return outcome.kind === 'reply' ? tryDecode(() => readHintedKeys(outcome.body)) : undefined;
  }

  /** Reads the key if its record is lost. The read fails, which notes the key as damaged. */
  private name(partition: Partition, key: ObjectKey, unnamed: Set<Fingerprint>): void {
    if (unnamed.delete(fingerprintOf(key))) tryStore(() => this.deps.replicas.of(partition).bytesOf(key));
  }

  /** Removes from `unnamed` the keys that the owner has. Returns its clock at the start, if it has shown all keys. */
  private async findAt(
    { epoch }: MembershipView,
    partition: Partition,
    owner: NodeId,
    unnamed: Set<Fingerprint>,
  ): Promise<DotSet | undefined> {
    const { calls, pacer, isStopped } = this.deps;
    const [job, throttle] = [pacer.job(), new PullThrottle()];
    let causalClock: DotSet | undefined;
    let after: ObjectKey | undefined;
    for (let step = 0; step < STEPS_MAX && unnamed.size > 0; step++) {
      const out = new ByteWriter();
      writeCompareRequest(out, { epoch, partition, after, mode: 'keys only' });
      const outcome = await calls.request(owner, COMPARE, out.view(), PULL_CALL_MS);
      const page = outcome.kind === 'reply' ? tryDecode(() => readCompareReply(outcome.body)) : undefined;
      if (page === undefined) this.failedCalls++;
      if (page === undefined || isStopped()) return undefined;
      job.beginStep();
      causalClock ??= page.causalClock;
      for (const { key } of page.keys) this.name(partition, key, unnamed);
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
