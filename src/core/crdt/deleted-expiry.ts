/**
 * A delete ends every expiry that was set before it, even one that it has not seen (rule deletes-end-expiry).
 *
 * An abandoned attempt may arrive after the delete, and its `ttl` would decide when the next value expires. So the
 * delete leaves a tombstone. An expiry is *deleted* if its setter is earlier than that.
 *
 * Law: if a value has a deleted expiry, and an entry that keeps the expiry and that the tombstone does not spare
 * ({@link ./surviving-expiry.ts}), the value is *continued*. The latest such tombstone then counts as a setter of "never".
 * An owner stores that very entry with its next operation, or before the tombstone goes.
 *
 * Why not always count it? What returns to a deleted key would stay for ever, although each operation had a `ttl`.
 *
 * Why may the entry that keeps the expiry be earlier than the tombstone? Its owner's clock may be slow, or a second
 * delete with an old context may have replaced the tombstone that it has followed.
 */

import type { Dot } from '../causality/dot.ts';
import { inOrder, NO_SIBLINGS, type Sibling, type Siblings } from '../causality/sibling-list.ts';
import { isCrdtEntry, isReceiptPage, isTombstone, mayExpire } from '../versions/encoded-version.ts';
import type { IsStable } from '../versions/kind.ts';
import { crdtEntriesIn, statsOf } from '../versions/sibling-stats.ts';
import { type CrdtType, timestampOf } from '../versions/version.ts';
import {
  type DecodedEntry,
  decodeEntries,
  encodeEntry,
  expiryOf,
  isValueExpired,
  latestSetterOf,
  setsExpiry,
  valuesOf,
} from './entries.ts';
import { sparedBy } from './spared-updates.ts';

/** A write that replaces the `covered` siblings by the versions. */
export interface Deletion {
  readonly covered: readonly Dot[];
  readonly versions: readonly Uint8Array[];
}

interface DeletedExpiry {
  readonly value: readonly DecodedEntry[];
  readonly setter: DecodedEntry;
  /** The latest by which the value is continued, or else the latest of all. */
  readonly tombstone: Sibling;
  readonly isContinued: boolean;
}

const NONE: readonly never[] = [];

/** The CRDT entries among the siblings, with the "never" that a tombstone counts as. That has the tombstone's dot. */
export function effectiveEntries(siblings: Siblings): Siblings {
  if (statsOf(siblings).values === 0) return siblings;
  const nevers = deletedExpiries(siblings).filter(isContinued).map(neverOf);
  return nevers.length === 0 ? crdtEntriesIn(siblings) : inOrder([...crdtEntriesIn(siblings), ...nevers]);
}

/** Whether the key's tombstone must stay, because an expiry would apply to the next value without it. */
export const hasDeletedExpiry = (siblings: Siblings): boolean => deletedExpiries(siblings).length > 0;

/**
 * Whether the value still expires only because a tombstone spares its updates without a `ttl`. Then a removal continues
 * it too. Why not always? In a bucket with a `ttl`, only removals have none, and would make a value permanent.
 */
export const hasSparedExpiry = (siblings: Siblings, type: CrdtType, nowMs: number): boolean =>
  deletedExpiries(siblings).some(
    ({ value, setter, isContinued }) =>
      setter.type === type && !isContinued && !value.every(setsExpiry) && !isValueExpired(value, nowMs),
  );

/**
 * The expiry that an update without a `ttl` would get in a key that shows no value: that of an emptied set or map.
 * Undefined if there is none, or the update would end it.
 */
export function keptExpiryOf(siblings: Siblings, nowMs: number): number | undefined {
  if (!statsOf(siblings).collectable.some(({ version }) => isExpiringEntry(version))) return undefined;
  const deletedAt = Math.max(...tombstonesIn(siblings).map(({ version }) => timestampOf(version)));
  const isKept = (value: readonly DecodedEntry[]): boolean =>
    !isValueExpired(value, nowMs) && (latestSetterOf(value)?.timestamp ?? 0) >= deletedAt;
  const kept = valuesOf(decodeEntries(effectiveEntries(siblings)).entries).filter(isKept);
  const expiries = kept.flatMap((value) => expiryOf(value) ?? NONE);
  return expiries.length === 0 ? undefined : Math.min(...expiries);
}

/**
 * Stores the "never" of a continued value, and deletes the expiry of an empty one. Undefined if there is neither, or an
 * owner may still have more of the value (rule drop-on-proof).
 */
export function deletionOfExpiry(siblings: Siblings, isStable: IsStable): Deletion | undefined {
  const due = deletedExpiries(siblings).filter(
    (one) => (isContinued(one) || one.value.every(isForExpiry)) && isStable(timestampOf(one.tombstone.version)),
  );
  if (due.length === 0) return undefined;
  const setters = due.flatMap(({ value }) => value.filter((one) => isForExpiry(one) && setsExpiry(one)));
  const nevers = due.filter(isContinued).map(neverOf);
  return { covered: setters.map(({ sibling }) => sibling.dot), versions: nevers.map(({ version }) => version) };
}

function deletedExpiries(siblings: Siblings): readonly DeletedExpiry[] {
  const { collectable } = statsOf(siblings);
  const tombstones = tombstonesIn(siblings);
  const [latest] = tombstones;
  if (latest === undefined) return NONE;
  const deletedAt = timestampOf(latest.version);
  // Usually the delete has seen all setters, and the next value need not be decoded.
  if (!collectable.some(({ version }) => isExpiringEntry(version) && timestampOf(version) < deletedAt)) return NONE;
  return valuesOf(decodeEntries(siblings).entries).flatMap((value) => {
    const setter = latestSetterOf(value);
    if (setter?.expiresMs === undefined || setter.timestamp >= deletedAt) return NONE;
    const followed = tombstones.find((one) => setter.timestamp < timestampOf(one.version) && isFollowed(one, value));
    return { value, setter, tombstone: followed ?? latest, isContinued: followed !== undefined };
  });
}

/** The latest first. That of an expired put counts too: the put has replaced the tombstone of the delete before it. */
function tombstonesIn(siblings: Siblings): Siblings {
  const { values, collectable } = statsOf(siblings);
  if (values === 0) return NO_SIBLINGS;
  const tombstones = collectable.filter(({ version }) => isTombstone(version) && !isCrdtEntry(version));
  return tombstones.sort((a, b) => timestampOf(a.version) - timestampOf(b.version)).reverse();
}

function isFollowed(tombstone: Sibling, value: readonly DecodedEntry[]): boolean {
  const isSpared = sparedBy(tombstone.version);
  return value.some((one) => !setsExpiry(one) && !isSpared(one.sibling.dot));
}

export const isExpiringEntry = (version: Uint8Array): boolean =>
  isCrdtEntry(version) && mayExpire(version) && !isReceiptPage(version);

const isForExpiry = ({ entry }: DecodedEntry): boolean => entry.kind === 'expiry';

const isContinued = (one: DeletedExpiry): boolean => one.isContinued;

/** It overrides the expiry in the attempt's sums and members too, and loses to every `ttl` that follows the delete. */
function neverOf({ setter: { type, sinceMs }, tombstone: { dot, version } }: DeletedExpiry): Sibling {
  const timestamp = timestampOf(version);
  return { dot, version: encodeEntry(type, { kind: 'expiry', field: '' }, { timestamp, sinceMs }) };
}
