/**
 * Legacy: how release 0.5.0 finds the older writes that a write without a context, a *blind* one, has yet to replace.
 * This file can go once no member can run that release.
 *
 * A blind write replaces all that was acknowledged before it began. Its coordinator can only replace what it holds, and
 * it may have missed writes while it was down. So each node that stores the write names the key's other writes that it
 * knows. The coordinator then covers those dots with a second write, which has no value, and responds to the client
 * once enough nodes have that too. An acknowledged write is on one of the nodes that acknowledge the blind one, so it
 * is named.
 *
 * A node names
 * 1. writes to the key whose values are gone there: another node may still have them. A dot whose key the node has
 *    forgotten counts as one of this key;
 * 2. siblings with a smaller timestamp. Unless clocks differ, a later one was not acknowledged before the blind write
 *    began;
 * 3. all siblings, if the write is a delete that is new to the node. If it is known there, their writers may have seen
 *    it.
 *
 * The write may be a retry, and its coordinator may have missed the first attempt, and not have found it by a read. A
 * node that remembers the first attempt goes by the timestamp of that one. If it was replaced since, the node names the
 * second attempt alone: it must not undo what came later (H31).
 *
 * What a write has replaced stays replaced when that write is covered. So that a value is left:
 * - A sibling that remembers the arriving write is never named. It is another attempt, to which the arriving one may
 *   lose, or it came later.
 * - A second attempt of a put is not named if it replaces a value that the node holds. It counts as a new write then. A
 *   node that lacks that value still names it.
 *
 * Why not something simpler?
 * - Replace all that has a smaller timestamp: a delete by a node whose clock is ahead would take away the put that
 *   follows it.
 * - Write the value again, over all that was named: two puts that learn of each other would both be gone.
 * - Name siblings only: an owner deletes a value alone, then acknowledges the put. A third owner, which never heard of
 *   the delete, keeps the value.
 */

import { type ByteReader, ByteWriter } from '../bytes.ts';
import {
  type Container,
  EMPTY_CONTAINER,
  hasSibling,
  merge,
  readContainer,
  versionOf,
  writeContainer,
} from '../causality/container.ts';
import { compareDots, type Dot, sameDot } from '../causality/dot.ts';
import {
  addDots,
  type DotSet,
  dotSetOf,
  EMPTY_DOTS,
  hasDot,
  readDotSet,
  subtract,
  union,
  writeDotSet,
} from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { outlivesValue } from './crdt/entries.ts';
import { isCrdtEntry } from './encoded-version.ts';
import type { Receipt } from './receipt.ts';
import { hasReceipt, receiptWith } from './receipts.ts';
import { valuesIn } from './sibling-stats.ts';
import { headOf, headWithReceipts, ownReceipt } from './version.ts';

/** What other nodes need to find the writes that a blind write has missed. */
export interface BlindWrite {
  /** {@link NO_TIMESTAMP}: the write has a context, and its coordinator only checks whether it is a duplicate. */
  readonly timestamp: Timestamp;
  /** Later siblings must stay: the write is a retry of an applied one, or its bucket uses LWW. */
  readonly keepsLater: boolean;
}

export interface MissedWrites {
  /** The dots that the second write has to cover. */
  readonly dots: DotSet;
  /** All that the node holds of the key, including later writes that may have replaced some of these. */
  readonly container: Container;
  /** False if there may be more, because the node has lost data and has not recovered it yet. */
  readonly isComplete: boolean;
}

/** The reply of a node that knows of no older writes, but has lost data. */
export const MAYBE_MISSED: MissedWrites = { dots: EMPTY_DOTS, container: EMPTY_CONTAINER, isComplete: false };

/** A blind write as it arrives at another node. */
export interface ArrivingWrite {
  readonly dot: Dot;
  readonly blind: BlindWrite;
  /** Filled by its coordinator. */
  readonly container: Container;
}

/**
 * Returns the writes that the node names, undefined if there are none. `current` is its own filled container before it
 * merges the write, `replaced` are writes as in 1, and `latestTimestamp` is the latest timestamp that it knows.
 */
export function findMissedWrites(
  arriving: ArrivingWrite,
  current: Container,
  replaced: DotSet,
  latestTimestamp: Timestamp,
): MissedWrites | undefined {
  const version = versionOf(arriving.container, arriving.dot);
  const own = version && ownReceipt(headWithReceipts(version), arriving.dot);
  const before = own && firstAttempt(own, current);
  const first = before && versionOf(current, before);
  if (before !== undefined && first === undefined) {
    if (replacesValue(arriving, current)) return undefined;
    return { dots: dotSetOf([arriving.dot]), container: current, isComplete: true };
  }
  if (arriving.blind.timestamp === NO_TIMESTAMP) return undefined;
  const blind = first === undefined ? arriving.blind : { timestamp: headOf(first).timestamp, keepsLater: true };
  const write = { ...arriving, blind };
  const concurrent = current.siblings.filter(({ dot }) => !hasDot(write.container.context, dot));
  const toReplace = concurrent.filter(
    (one) => mustBeReplaced(one, write, current, latestTimestamp) && !remembers(one.version, own),
  );
  const dots = addDots(
    replaced,
    toReplace.map(({ dot }) => dot),
  );
  return dots.length === 0 ? undefined : { dots, container: current, isComplete: true };
}

/** The dot under which the write was applied first, as far as the node remembers that. */
function firstAttempt(own: Receipt, { siblings }: Container): Dot | undefined {
  const known = receiptWith(valuesIn(siblings), own.idempotencyKey);
  return known === undefined || known.digest !== own.digest || sameDot(known.dot, own.dot) ? undefined : known.dot;
}

/** Whether the write replaces another value here: its context covers that, or it remembers another attempt of it. */
function replacesValue({ dot, container }: ArrivingWrite, { siblings }: Container): boolean {
  const version = versionOf(container, dot);
  if (version === undefined || headOf(version).isTombstone) return false;
  return valuesIn(siblings).some((one) => {
    const head = headWithReceipts(one.version);
    if (head.isTombstone || hasSibling(container, one.dot)) return false;
    return hasDot(container.context, one.dot) || remembers(version, ownReceipt(head, one.dot));
  });
}

/** Whether the version is an attempt of the write with this receipt, or has replaced one. */
function remembers(version: Uint8Array, own: Receipt | undefined): boolean {
  return own !== undefined && !isCrdtEntry(version) && hasReceipt(headWithReceipts(version), own);
}

function mustBeReplaced(
  sibling: Sibling,
  write: ArrivingWrite,
  current: Container,
  latestTimestamp: Timestamp,
): boolean {
  const { dot, blind, container } = write;
  // Receipts and removals outlive a deleted value.
  if (outlivesValue(sibling)) return false;
  const version = versionOf(container, dot);
  const isKnown = hasDot(current.context, dot);
  const { timestamp, isOrdered } = headOf(sibling.version);
  if (version === undefined || headOf(version).isTombstone)
    return (!isKnown && !blind.keepsLater) || (timestamp < blind.timestamp && blind.timestamp <= latestTimestamp);
  // A put over a CRDT is rejected where that is known.
  if (isCrdtEntry(sibling.version)) return false;
  return (
    !isOrdered || timestamp < blind.timestamp || (timestamp === blind.timestamp && compareDots(sibling.dot, dot) < 0)
  );
}

/**
 * Merges what several nodes have named. Omits later writes of the coordinator itself, which have reached them
 * meanwhile: `by` is the blind write, which is named itself if it is a duplicate.
 */
export function addMissed(all: MissedWrites | undefined, reported: MissedWrites, by: Dot): MissedWrites {
  const { dots, container, isComplete } = reported;
  const later = [{ actor: by.actor, runs: [by.counter + 1, Number.MAX_SAFE_INTEGER] }];
  const toReplace = union(all?.dots ?? EMPTY_DOTS, subtract(dots, later));
  if (all === undefined) return { dots: toReplace, container, isComplete };
  return { dots: toReplace, container: merge(all.container, container), isComplete: all.isComplete && isComplete };
}

/**
 * The timestamp of the second write. The receipts that it leaves of covered values must not pass for a later delete
 * once the last write wins. So it is earlier than the blind write, even if it covers later ones. If it takes a
 * duplicate back, it is earlier than what replaced the first attempt, too.
 */
export function followUpTimestamp(blind: BlindWrite, undoesDuplicate: boolean): Timestamp {
  return undoesDuplicate ? NO_TIMESTAMP : (Math.max(NO_TIMESTAMP, blind.timestamp - 1) as Timestamp);
}

/** The reply to a blind write that is durable, but still has to replace these siblings. */
export function ackWithMissed({ dots, container, isComplete }: MissedWrites): Uint8Array {
  const out = new ByteWriter().u8(isComplete ? 1 : 0);
  writeDotSet(out, dots);
  writeContainer(out, container);
  return out.view();
}

export function readMissedWrites(source: ByteReader): MissedWrites {
  const isComplete = source.u8() === 1;
  const dots = readDotSet(source);
  const container = readContainer(source);
  source.end();
  return { dots, container, isComplete };
}
