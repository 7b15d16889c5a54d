/**
 * The member's side of `./retirements.ts`. A retirement replaces a member's old actors in all clocks by one *floor*.
 * Its *entries* are the writes of those actors that the owners have. Any other write of theirs is a *stray*.
 */

import { ByteReader, ByteWriter, DecodeError, tryDecode } from '../../core/bytes.ts';
import { actorIncarnation, actorMember, type Dot, formatDot } from '../../core/causality/dot.ts';
import {
  type DotSet,
  EMPTY_DOTS,
  floorIncarnation,
  hasDot,
  isSubset,
  restrictedTo,
  subtract,
  union,
  withoutFloors,
} from '../../core/causality/dot-set.ts';
import {
  adoptableFloors,
  hasStrays,
  isStray,
  mayHaveStrays,
  type PartitionDots,
  type Retirement,
  readPartitionDots,
  writePartitionDots,
} from '../../core/causality/retirement.ts';
import { type LogIndex, logIndex, type MemberNumber, memberNumber, type Partition } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import type { Sequence, Store } from '../../platform/contracts/ports.ts';
import { BackgroundJob, busy, DONE, type Progress } from '../../platform/scheduling/background-job.ts';
import type { MembershipView } from '../membership/membership-view.ts';
import type { RepairDeps } from '../repair/repair-deps.ts';
import type { HintStore, StoredHint } from '../replica/hints/hint-store.ts';
import type { ReplicateRequest } from '../replica/writes/replicated-write.ts';

const PROMISES = 'ended/';
const VERSION = 1;

/**
 * Decides which writes of previous incarnations this node still accepts from messages (rule agreed-retirement).
 *
 * 1. After a promise: the writes among its entries, those that the clock contains, and those that arrive by hinted
 *    handoff. Anti-entropy is not checked: it brings only what another owner has flushed, and a restored folder is
 *    examined before it takes part.
 * 2. After a retirement: the writes among its entries. Any other was lost before, and the floor claims that it has been
 *    applied. Accepting it would remove what it had overwritten, and then the write itself.
 * 3. As in Paxos, a promise is durable before it is given.
 */
export class PreviousIncarnations {
  private readonly promises = new Map<MemberNumber, Retirement>();
  rejected = 0;

  /** Loads the promises of earlier starts. Errors: storage-failed. */
  constructor(
    private readonly store: Store,
    private readonly retirements: () => ReadonlyMap<MemberNumber, Retirement>,
  ) {
    for (const { value } of store.metaWithPrefix(PROMISES)) {
      const promise = tryDecode(() => readPromise(new ByteReader(value)));
      // A damaged record is an error, and never counts as absent (rule loss-is-noticed).
      if (promise === undefined)
        throw new StoreError('storage-failed', 'a damaged promise about the actors of earlier starts');
      this.promises.set(promise.member, promise);
    }
  }

  /** From now on rejects all dots of these actors except the entries. Send it only once the sequence is durable. */
  promise(retirement: Retirement): Sequence {
    const before = this.promises.get(retirement.member);
    // An earlier promise about more actors is the stricter one: it covers all writes of these.
    if (before !== undefined && before.floor > retirement.floor) return this.store.lastSequence;
    this.promises.set(retirement.member, retirement);
    const out = new ByteWriter().u8(VERSION).varint(retirement.member).varint(retirement.floor);
    writePartitionDots(out, retirement.entries);
    return this.store.applyMeta([{ key: `${PROMISES}${retirement.member}`, value: out.copy() }]);
  }

  /** Errors: conflict, if the message brings a write that is no longer accepted. */
  check({ partition, dots, container, isHintDelivery: delivery }: ReplicateRequest): void {
    const isDelivery = delivery === true;
    for (const dot of dots) this.checkDot(partition, dot, isDelivery);
    for (const { dot } of container.siblings) this.checkDot(partition, dot, isDelivery);
  }

  /** Whether a write among the dots was retired as lost, or may have been: this node can miss a promise's outcome. */
  hasStrays(partition: Partition, dots: DotSet): boolean {
    const retirements = this.retirements();
    if (hasStrays(dots, partition, retirements.values())) return true;
    const open = [...this.promises.values()].filter((promise) => isOpen(promise, retirements.get(promise.member)));
    if (open.length === 0) return false;
    return hasStrays(subtract(dots, withoutFloors(this.store.causalClock(partition))), partition, open);
  }

  private checkDot(partition: Partition, dot: Dot, isDelivery: boolean): void {
    const member = actorMember(dot.actor);
    const retirement = this.retirements().get(member);
    const isRetiredDot = retirement !== undefined && isStray(retirement, partition, dot);
    if (!isRetiredDot && (isDelivery || !this.breaksPromise(partition, dot, retirement))) return;
    this.rejected++;
    throw new StoreError('conflict', `the actor of ${formatDot(dot)} has ended`, { outcome: 'not_applied' });
  }

  private breaksPromise(partition: Partition, dot: Dot, retirement: Retirement | undefined): boolean {
    const promise = this.promises.get(actorMember(dot.actor));
    if (promise === undefined || !isOpen(promise, retirement)) return false;
    return isStray(promise, partition, dot) && !this.isInClock(partition, dot);
  }

  /** Whether the clock contains the dot itself. A floor that covers it proves nothing here. */
  private isInClock(partition: Partition, dot: Dot): boolean {
    const causalClock = this.store.causalClock(partition);
    return (
      hasDot(causalClock, dot) && floorIncarnation(causalClock, actorMember(dot.actor)) < actorIncarnation(dot.actor)
    );
  }
}

/** Whether a promise still binds this node: it does until a retirement reaches its floor. */
const isOpen = (promise: Retirement, retirement: Retirement | undefined): boolean =>
  promise.floor > (retirement?.floor ?? 0);

/** The maximum number of clocks to change in one step, since requests wait for it. */
const CLOCKS_MAX = 1000;

/**
 * Prunes the version vectors of the node's partitions: replaces retired actors by their floor, where a clock covers the
 * agreed entries. Other clocks wait for anti-entropy (rule agreed-retirement), and those beyond the limit for the next
 * call. Returns the number of entries removed.
 */
export function pruneRetired(
  store: Store,
  view: MembershipView,
  partitions: readonly Partition[],
  limit = CLOCKS_MAX,
): number {
  const retirements = [...view.state.retirements.values()];
  if (retirements.length === 0) return 0;
  let pruned = 0;
  let clocks = 0;
  for (const partition of partitions) {
    const causalClock = store.causalClock(partition);
    const floors = adoptableFloors(causalClock, partition, retirements);
    if (floors.length === 0) continue;
    if (clocks++ === limit) break;
    store.applyClock(partition, floors);
    pruned += causalClock.length - subtract(causalClock, floors).length;
  }
  return pruned;
}

function readPromise(source: ByteReader): Retirement {
  const version = source.u8();
  if (version !== VERSION) throw new DecodeError(`promise version ${version}`);
  const promise = {
    member: memberNumber(source.varint()),
    floor: logIndex(source.varint()),
    entries: readPartitionDots(source),
  };
  source.end();
  return promise;
}

export type RetiredHintsDeps = RepairDeps<'store' | 'hints' | 'clock' | 'pacer' | 'logger'>;

type RetiredMembers = ReadonlyMap<MemberNumber, Retirement>;

/** Limits of one step: as much as anti-entropy sends in a few messages. */
const STEP_HINTS = 200;
const STEP_BYTES = 1 << 20;
const PACE = { pauseMs: 5 };

/** After each retirement, removes the hints whose writes all owners have. In the background: there may be many. */
export class RetiredHints extends BackgroundJob {
  private discardedFor: RetiredMembers | undefined;
  private work: Iterator<undefined, void> | undefined;

  constructor(private readonly deps: RetiredHintsDeps) {
    super(deps.clock, () => this.step(), { pace: deps.pacer.job(PACE), writesTo: deps.store });
  }

  /** Does nothing without retirements, or if it has been called with the same ones. */
  discard(retirements: RetiredMembers): void {
    if (retirements === this.discardedFor || retirements.size === 0) return;
    this.discardedFor = retirements;
    this.work = discard(this.deps.hints, (hint) => isRetired(hint, retirements));
    this.wake();
  }

  private step(): Progress {
    try {
      if (this.work?.next().done === false) return busy();
    } catch (error) {
      // A failed store ends the process by itself.
      if (!(error instanceof StoreError)) throw error;
      this.deps.logger.warn({ reason: error.message }, 'could not discard the hints of retired starts');
    }
    return DONE;
  }
}

/** By partition, the dots in this node's hints of the member's actors up to this incarnation. Reads all hints. */
export function hintedDots(hints: HintStore, member: MemberNumber, incarnation: LogIndex): PartitionDots {
  const found = new Map<Partition, DotSet>();
  for (const { partition, dots } of allHints(hints)) {
    const previous = restrictedTo(dots, member, incarnation);
    if (previous.length > 0) found.set(partition, union(found.get(partition) ?? EMPTY_DOTS, previous));
  }
  return found;
}

/**
 * Removes the hints of a restored folder that contain a write which was retired as lost. Their contexts cover the
 * writes that it had overwritten, so a reader of such a hint would take those for deleted. Yields between steps.
 * Errors: storage-failed.
 */
export function discardStray(hints: HintStore, retirements: readonly Retirement[]): Iterable<undefined> {
  return discard(hints, ({ partition, dots }) => mayHaveStrays(dots, partition, retirements));
}

function* discard(hints: HintStore, isDue: (hint: StoredHint) => boolean): Generator<undefined, void> {
  let scanned = 0;
  let bytes = 0;
  for (const hint of allHints(hints)) {
    if (isDue(hint)) hints.delivered(hint);
    bytes += hint.bytes;
    if (++scanned < STEP_HINTS && bytes < STEP_BYTES) continue;
    yield;
    scanned = 0;
    bytes = 0;
  }
}

/**
 * Whether all owners have every write of the hint. Removing it cannot make this node reuse a dot as a fallback,
 * because that counter is stored apart from the hints (rule hints-list-dots).
 */
function isRetired({ partition, dots }: StoredHint, retirements: RetiredMembers): boolean {
  return dots.every((entry) => {
    const retirement = retirements.get(actorMember(entry.actor));
    if (retirement === undefined || actorIncarnation(entry.actor) > retirement.floor) return false;
    return isSubset([entry], retirement.entries.get(partition) ?? EMPTY_DOTS);
  });
}

/** Reads hints one by one, since they may not fit into memory. Those added meanwhile may be missed. */
function* allHints(hints: HintStore): Generator<StoredHint, void> {
  for (const { target } of hints.totals()) {
    for (const key of hints.keysFor(target)) {
      const hint = hints.hint(target, key);
      if (hint !== undefined) yield hint;
    }
  }
}
