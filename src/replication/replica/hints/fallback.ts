import { ByteReader, ByteWriter, tryDecode } from '../../../core/bytes.ts';
import { type Container, EMPTY_CONTAINER, fill } from '../../../core/causality/container.ts';
import { type Actor, type Dot, readDot, writeDot } from '../../../core/causality/dot.ts';
import { addDots, type DotSet, dotSetOf, EMPTY_DOTS, hasDot } from '../../../core/causality/dot-set.ts';
import { hintedWrites } from '../../../core/causality/hinted-writes.ts';
import {
  type Difference,
  difference,
  LONG_LIST,
  NO_SIBLINGS,
  type Sibling,
} from '../../../core/causality/sibling-list.ts';
import { contextOfWrite } from '../../../core/contexts/write-context.ts';
import type { MemberNumber, ObjectKey, Partition } from '../../../core/ids.ts';
import { arePermanent, dueMsOf } from '../../../core/reduction/reduction.ts';
import { statsOf } from '../../../core/versions/sibling-stats.ts';
import { type StoreError, tryStore } from '../../../platform/contracts/errors.ts';
import type { Sequence, Store } from '../../../platform/contracts/ports.ts';
import type { MetaChange } from '../../../platform/contracts/store-change.ts';
import { Rejection } from '../../../platform/rpc/transport/rejection.ts';
import type { KeyAddress } from '../messages/key-address.ts';
import { type LocalWrite, type Replicas, repeatedWrite } from '../replicas.ts';
import type { MayContinue, WriteToStore } from '../writes/client-write.ts';
import type { NewVersions } from '../writes/new-versions.ts';
import type { HintRequest } from '../writes/replicated-write.ts';
import type { HintChanged, HintName, HintStore } from './hint-store.ts';

export interface FallbackDeps {
  readonly store: Store;
  readonly hints: HintStore;
  readonly replicas: Replicas;
  readonly versions: NewVersions;
}

/**
 * A series of CRDT operations on one key that this process has coordinated as a fallback: at each of them, the hints
 * had all earlier ones. Only sums that began in such a series may be continued here. An owner may have a later state of
 * any other sum, and so may this node, if it was an owner since.
 */
interface OperationSeries {
  readonly last: Dot;
  readonly firstCounter: number;
}

const SERIES_MAX = 1000;

/** Hinted handoff: accepts writes for unreachable owners of other partitions. Each change is one synchronous step. */
export class Fallback {
  /** The key with the latest operation comes last. */
  private readonly series = new Map<ObjectKey, OperationSeries>();

  /**
   * For each partition, the writes that this process has coordinated since it last removed a hint there. The hints of a
   * key show all of these that were to it. So, like a clock, they may fill its context, which would otherwise get a gap
   * for each write to another key. Earlier ones may not: an owner may have them, and this node has forgotten their keys.
   */
  private readonly undelivered = new Map<Partition, { readonly dots: DotSet; readonly removed: number }>();

  constructor(private readonly deps: FallbackDeps) {}

  /**
   * Stores a write as a hint for its unreachable owner. The returned sequence must be durable before this is
   * acknowledged. Undefined for a delta that the hint cannot take; nothing was stored. Errors: conflict (the
   * views of the owners differ), overloaded (no space), disk-full.
   */
  storeHint(request: HintRequest): Sequence | undefined {
    const { target, key, container, dots } = request;
    const { hints, replicas } = this.deps;
    const { ownership, capacity } = replicas;
    ownership.check(request, 'fallback');
    ownership.checkOwner(request, target);
    capacity.checkDisk(EMPTY_CONTAINER, container);
    if (request.deltaClock === undefined || hints.acceptsDelta(target, key, container, dots))
      return this.addHint(target, request, container, dots);
    if (hints.isNearlyFull) throw noSpace();
    return undefined;
  }

  /** The result of a write that the hints have the receipt of. Errors: idempotency-mismatch, storage-failed. */
  repeat(write: WriteToStore): LocalWrite | undefined {
    const hint = write.idempotencyKey === undefined ? undefined : this.deps.hints.mergedHint(write.key);
    const dots = hint && this.deps.versions.dotsOfFirstAttempt(write, hint.container);
    return (
      hint &&
      dots &&
      repeatedWrite(write, dots, hint.container, hint.sequence, this.deps.replicas.confirmed.of(write.key))
    );
  }

  /**
   * Coordinates a client's write on what the hints hold of the key, and keeps it for `target`. The counter of its dot
   * is stored together with the hint and outlives it: otherwise a later write could get the dot of one that an owner
   * already has (rule hints-list-dots). Errors: sibling-limit, idempotency-mismatch, overloaded (no space), disk-full,
   * storage-failed; nothing was stored.
   */
  storeWrite(write: WriteToStore, target: MemberNumber, actor: Actor): LocalWrite {
    const repeated = this.repeat(write);
    if (repeated !== undefined) return repeated;
    const { hints, replicas, versions } = this.deps;
    const { partition, key } = write;
    const hint = hints.mergedHint(key);
    const before: Container = hint?.container ?? EMPTY_CONTAINER;
    const dot = this.nextDot(partition, actor);
    const series = this.series.get(key);
    const isLatest = series !== undefined && !replicas.of(partition).ownDots.hasOperatedSince(series.last);
    // If the hints lack the last operation, it was delivered. The remaining hints then have outdated sums, which must
    // not be continued.
    const continuesSeries = isLatest && hint !== undefined && hasDot(hint.dots, series.last);
    const firstCounter = continuesSeries ? series.firstCounter : dot.counter;
    const mayContinue: MayContinue = (_, next, sum) => sum.actor === next.actor && sum.counter >= firstCounter;
    const newWrite = versions.make(write, dot, before, EMPTY_DOTS, mayContinue);
    const { covered, dots, visibleDots, sums, timestamp } = newWrite;
    const undelivered = addDots(this.undeliveredDots(partition), dots);
    const filled = fill(newWrite.stored, undelivered);
    if (write.change.kind !== 'delete') replicas.capacity.checkWrite(key, before, filled);
    const last = dots.at(-1) ?? dot;
    const counter = { key: counterKey(partition), value: encodeCounter(last) };
    const sequence = versions.reserveTimestamps(this.addHint(target, write, filled, dots, [counter]));
    replicas.of(partition).ownDots.noteOutsideClock(last);
    replicas.onCoordinated(write, dots);
    this.undelivered.set(partition, { dots: undelivered, removed: hints.removedIn(partition) });
    if (write.change.kind === 'operate') this.remember(key, { last, firstCounter });
    const { context, unconfirmed } = contextOfWrite({
      covered,
      dots: visibleDots,
      before,
      causalClock: EMPTY_DOTS,
      filled,
      confirmed: replicas.confirmed.of(key),
    });
    return { dot, context, unconfirmed, sentDots: visibleDots, sums, filled, delta: undefined, timestamp, sequence };
  }

  /** Call it with every change of a hint. */
  hintChanged: HintChanged = (hint, before, after) => {
    const changed = difference(before.siblings, after.siblings);
    // A failure is harmless: it only leaves a missing or stale entry.
    if (!arePermanent(changed.removed) || !arePermanent(changed.added))
      tryStore(() => this.updateExpiryIndex(hint, before, after, changed));
  };

  /** The index must keep no entries of delivered values for years. They are shared with the replica and other hints. */
  private updateExpiryIndex(
    { target, partition, key }: HintName,
    before: Container,
    after: Container,
    changed: Difference,
  ): void {
    const { hints, replicas } = this.deps;
    const others = [replicas.of(partition).container(key), ...hints.hintsOf(key, target).map((one) => one.container)];
    // Reading large values for each write would cost more than some stale entries do.
    const isLong = after.siblings.length >= LONG_LIST && others.some(({ siblings }) => siblings.length > 0);
    const own = isLong ? { ...changed, removed: NO_SIBLINGS } : withoutSharedTimes(changed, others);
    replicas.expiryIndex.changed(partition, key, before, after, own);
  }

  private undeliveredDots(partition: Partition): DotSet {
    const known = this.undelivered.get(partition);
    return known?.removed === this.deps.hints.removedIn(partition) ? known.dots : EMPTY_DOTS;
  }

  private remember(key: ObjectKey, series: OperationSeries): void {
    this.series.delete(key);
    this.series.set(key, series);
    for (const oldest of this.series.keys()) {
      if (this.series.size <= SERIES_MAX) break;
      this.series.delete(oldest);
    }
  }

  private nextDot(partition: Partition, actor: Actor): Dot {
    const replica = this.deps.replicas.of(partition);
    if (!replica.ownDots.hasAnyOutsideClock) replica.ownDots.noteOutsideClock(this.storedCounter(partition));
    return replica.nextDot(actor);
  }

  /** The last dot that a previous incarnation gave as a fallback. Damage is harmless: that was another actor. */
  private storedCounter(partition: Partition): Dot | undefined {
    const record = tryStore(() => this.deps.store.meta(counterKey(partition)));
    return record && tryDecode(() => decodeCounter(record));
  }

  /** Errors: overloaded if there is no space. */
  private addHint(
    target: MemberNumber,
    address: KeyAddress,
    container: Container,
    dots: readonly Dot[],
    extraChanges: readonly MetaChange[] = [],
  ): Sequence {
    const writes = hintedWrites(container, dotSetOf(dots));
    const sequence = this.deps.hints.add(target, address, writes, 'required', extraChanges);
    if (sequence === undefined) throw noSpace();
    return sequence;
  }
}

function noSpace(): StoreError {
  const details = { retryable: true, retryAfterS: 1 };
  return new Rejection('overloaded', 'no room for more hints for unreachable nodes', details, { subcode: 'declined' });
}

/** Omits the siblings that are due when one of the others is. Dots cannot tell: a touch keeps the value's dot. */
function withoutSharedTimes({ removed, added }: Difference, others: readonly Container[]): Difference {
  const shared = new Set(others.flatMap(({ siblings }) => statsOf(siblings).collectable.map(dueMsOf)));
  const isOwn = (one: Sibling): boolean => !shared.has(dueMsOf(one));
  return { removed: removed.filter(isOwn), added: added.filter(isOwn) };
}

/** `hint-counter/PARTITION -> actor | counter varint`: the last dot that this node gave there as a fallback. */
export const COUNTERS = 'hint-counter/';
export const counterKey = (partition: Partition): string => `${COUNTERS}${partition}`;

function encodeCounter(dot: Dot): Uint8Array {
  const out = new ByteWriter();
  writeDot(out, dot);
  return out.copy();
}

/** Errors: DecodeError. */
export function decodeCounter(bytes: Uint8Array): Dot {
  const source = new ByteReader(bytes);
  const dot = readDot(source);
  source.end();
  return dot;
}
