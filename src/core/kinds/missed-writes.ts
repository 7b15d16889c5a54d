/**
 * The older writes that a write without a context, a *blind* one, has yet to replace (rule C13).
 *
 * A blind write replaces all that was acknowledged before it began. Its coordinator can only replace what it holds, and it may have missed writes
 * while it was down. So each node that stores the write names the key's other writes that it knows. The coordinator then covers those dots with a
 * second write, which has no value, and answers the client once enough nodes have that too. An acknowledged write is on one of the nodes that
 * acknowledge the blind one, so it is named.
 *
 * A node names
 * 1. writes to the key whose values are gone there: another node may still have them. A dot whose key the node has forgotten counts as one of this
 *    key;
 * 2. siblings with a smaller stamp. Unless clocks differ, a later one was not acknowledged before the blind write began;
 * 3. all siblings, if the write is a delete that is new to the node. If it is known there, their writers may have seen it.
 *
 * The write may be a retry, and its coordinator may have missed the first copy. A node that remembers the first copy goes by the stamp of that one.
 * If it was replaced since, the node names the second copy alone: it must not undo what came later (H31).
 *
 * Siblings also lose by receipts: a copy loses to any later version that remembers its write. If such a winner were covered, nothing might be left.
 * - So a sibling that remembers the arriving write is never named. It is another copy, to which the arriving one may lose, or it came later.
 * - And a second copy is not named if it remembers a write that may still be a value. Two retries can replace each other's first copies: each would
 *   be named for the sake of the other. It stays as a sibling then.
 *
 * Why not something simpler?
 * - Replace all that has a smaller stamp: a delete by a node whose clock is ahead would take away the put that follows it.
 * - Write the value again, over all that was named: two puts that are told of each other would both be gone.
 * - Name siblings only: an owner deletes a value alone, then acknowledges the put. A third owner, which never heard of the delete, keeps the value.
 */

import { type Container, EMPTY_CONTAINER, merge, versionOf } from '../causality/container.ts';
import { compareDots, type Dot, sameDot } from '../causality/dot.ts';
import { addDots, type DotSet, dotSetOf, EMPTY_DOTS, hasDot, subtract, union } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_STAMP, type Stamp } from '../causality/stamp.ts';
import { isPart } from './encoded-version.ts';
import { valuesIn } from './figures.ts';
import type { Receipt } from './receipt.ts';
import { receiptWith } from './receipts.ts';
import { outlivesValue } from './typed/parts.ts';
import { headOf, ownReceipt, rememberingHeadOf } from './version.ts';

/** The age of a blind write. */
export interface BlindWrite {
  /** {@link NO_STAMP}: the write has a context, and replaces nothing else. Its coordinator only asks whether it is a duplicate. */
  readonly stamp: Stamp;
  /** Siblings with a later stamp must stay: the write is a retry of one that was applied, or the last write wins in its bucket. */
  readonly sparesLater: boolean;
}

export interface MissedWrites {
  /** The dots that the second write has to cover. */
  readonly dots: DotSet;
  /** All that the node holds of the key, including later writes that may have replaced some of these. */
  readonly container: Container;
  /** False if there may be more, because the node has lost data and has not recovered it yet. */
  readonly isAll: boolean;
}

/** The answer of a node that knows of no older writes, but has lost data. */
export const MAYBE_MISSED: MissedWrites = { dots: EMPTY_DOTS, container: EMPTY_CONTAINER, isAll: false };

/** A blind write as it arrives at another node. */
export interface ArrivingWrite {
  readonly dot: Dot;
  readonly blind: BlindWrite;
  /** Filled by its coordinator. */
  readonly container: Container;
}

/**
 * Returns the writes that the node names, undefined if there are none. `present` is its own filled container before it merges the write, `replaced`
 * are writes as in 1, and `latestStamp` is the latest stamp that it knows.
 */
export function findMissedWrites(
  arriving: ArrivingWrite,
  present: Container,
  replaced: DotSet,
  latestStamp: Stamp,
): MissedWrites | undefined {
  const [own, inherited] = receiptsIn(arriving);
  const before = own && firstCopy(own, present);
  const first = before && versionOf(present, before);
  if (before !== undefined && first === undefined) {
    if (inherited.some((one) => mayBeValue(one, present))) return undefined;
    return { dots: dotSetOf([arriving.dot]), container: present, isAll: true };
  }
  if (arriving.blind.stamp === NO_STAMP) return undefined;
  const blind = first === undefined ? arriving.blind : { stamp: headOf(first).stamp, sparesLater: true };
  const write = { ...arriving, blind };
  const beside = present.siblings.filter(({ dot }) => !hasDot(write.container.context, dot));
  const named = beside.filter((one) => isNamed(one, write, present, latestStamp) && !remembers(one, own));
  const dots = addDots(
    replaced,
    named.map(({ dot }) => dot),
  );
  return dots.length === 0 ? undefined : { dots, container: present, isAll: true };
}

/** The receipt of the write, and those of the writes that it has replaced at its coordinator. */
function receiptsIn({ dot, container }: ArrivingWrite): readonly [Receipt | undefined, readonly Receipt[]] {
  const version = versionOf(container, dot);
  if (version === undefined) return [undefined, []];
  const head = rememberingHeadOf(version);
  return [ownReceipt(head, dot), head.receipts.filter((one) => !sameDot(one.dot, dot))];
}

/** The dot under which the write was applied first, as far as the node remembers that. */
function firstCopy(own: Receipt, { siblings }: Container): Dot | undefined {
  const known = receiptWith(valuesIn(siblings), own.idempotencyKey);
  return known === undefined || known.digest !== own.digest || sameDot(known.dot, own.dot) ? undefined : known.dot;
}

/** False if the node has seen the write replaced, and holds no other copy of it. */
function mayBeValue({ dot, idempotencyKey }: Receipt, { siblings, context }: Container): boolean {
  const isCopy = (one: Sibling): boolean =>
    ownReceipt(rememberingHeadOf(one.version), one.dot)?.idempotencyKey === idempotencyKey;
  return !hasDot(context, dot) || valuesIn(siblings).some(isCopy);
}

/** Whether the sibling is another copy of the write, or has replaced one. */
function remembers({ version }: Sibling, own: Receipt | undefined): boolean {
  if (own === undefined || isPart(version)) return false;
  const isSame = (one: Receipt): boolean => one.idempotencyKey === own.idempotencyKey && one.digest === own.digest;
  return rememberingHeadOf(version).receipts.some(isSame);
}

function isNamed(sibling: Sibling, write: ArrivingWrite, present: Container, latestStamp: Stamp): boolean {
  const { dot, blind, container } = write;
  // Receipts and removals outlive a deleted value.
  if (outlivesValue(sibling)) return false;
  const version = versionOf(container, dot);
  const isKnown = hasDot(present.context, dot);
  const { stamp, isOrdered } = headOf(sibling.version);
  if (version === undefined || headOf(version).isDeletion)
    return (!isKnown && !blind.sparesLater) || (stamp < blind.stamp && blind.stamp <= latestStamp);
  // A put over a counter, set or map is refused where that is known.
  if (isPart(sibling.version)) return false;
  return !isOrdered || stamp < blind.stamp || (stamp === blind.stamp && compareDots(sibling.dot, dot) < 0);
}

/**
 * Merges what several nodes have named. Omits later writes of the coordinator itself, which have reached them meanwhile: `by` is the blind write,
 * which is named itself if it is a duplicate.
 */
export function addMissed(all: MissedWrites | undefined, told: MissedWrites, by: Dot): MissedWrites {
  const { dots, container, isAll } = told;
  const later = [{ actor: by.actor, runs: [by.counter + 1, Number.MAX_SAFE_INTEGER] }];
  const named = union(all?.dots ?? EMPTY_DOTS, subtract(dots, later));
  if (all === undefined) return { dots: named, container, isAll };
  return { dots: named, container: merge(all.container, container), isAll: all.isAll && isAll };
}

/**
 * The stamp of the second write. The receipts that it leaves of covered values must not pass for a later delete once the last write wins. So it is
 * earlier than the blind write, even if it covers later ones. If it takes a duplicate back, it is earlier than what replaced the first copy, too.
 */
export function secondStamp(blind: BlindWrite, takesBack: boolean): Stamp {
  return takesBack ? NO_STAMP : (Math.max(NO_STAMP, blind.stamp - 1) as Stamp);
}
