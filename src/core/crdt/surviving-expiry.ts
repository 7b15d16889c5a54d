/**
 * What a delete leaves of a counter, set or map keeps its expiry, also a past one (rule deletes-leave-expiry).
 *
 * A delete with an old context would change that in two ways. It may cover the entry for the expiry, but not the updates
 * that have kept it: so it writes that entry again, with its old timestamp. And these updates would pass for ones that
 * follow its tombstone ({@link ./deleted-expiry.ts}): so the tombstone names them ({@link ./spared-updates.ts}).
 *
 * The "never" that an earlier tombstone counts as is such an entry too. So a second delete does not take it back.
 */

import { type Container, replaceCovered, versionOf } from '../causality/container.ts';
import type { Dot } from '../causality/dot.ts';
import { type DotSet, dotSetOf, hasDot, isSubset, union } from '../causality/dot-set.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { isCrdtContentAt, isTombstone } from '../versions/encoded-version.ts';
import { statsOf } from '../versions/sibling-stats.ts';
import { timestampOf } from '../versions/version.ts';
import { effectiveEntries, isExpiringEntry } from './deleted-expiry.ts';
import {
  type DecodedEntry,
  decodeEntries,
  encodeEntry,
  expiryOf,
  latestSetterOf,
  setsExpiry,
  valuesOf,
} from './entries.ts';
import { withSparedUpdates } from './spared-updates.ts';

/** The first folder format in which a delete leaves expiries. Older owners would take the spared updates for later ones. */
export const FIRST_WITH_SURVIVING_EXPIRY = 11;

/** A delete at its owner. A put can also cover a part of a value, if that has expired. */
export interface CoveringWrite {
  readonly stored: Container;
  readonly covered: DotSet;
  /** Consecutive. The first is that of the put, or of the tombstone. */
  readonly dots: readonly Dot[];
}

/**
 * The write with what it must add to leave the expiries of `before` as they were.
 *
 * It adds nothing if it covers writes that this owner lacks. One may be an earlier delete, whose tombstone would be gone
 * before it has ended the `ttl` of an abandoned attempt.
 */
export function withSurvivingExpiry<Write extends CoveringWrite>(
  write: Write,
  before: Container,
  causalClock: DotSet,
): Write {
  const { stored, covered, dots } = write;
  const [dot] = dots;
  if (dot === undefined || !mayLeaveExpiry(before.siblings, stored.siblings)) return write;
  if (!isSubset(covered, union(causalClock, before.context))) return write;
  const values = valuesOf(decodeEntries(effectiveEntries(before.siblings)).entries);
  const isLeft = ({ sibling }: DecodedEntry): boolean => versionOf(stored, sibling.dot) === sibling.version;
  const copies = values
    .filter((value) => value.some((one) => one.entry.kind !== 'expiry' && isLeft(one)))
    .flatMap((value) => decidingEntries(value).filter((one) => !isLeft(one)))
    .map((one, i) => ({ dot: { ...dot, counter: dot.counter + dots.length + i }, version: copyOf(one) }));
  const expiring = values.filter((value) => expiryOf(value) !== undefined).flat();
  const tombstones = sparingTombstone(stored, dot, expiring.filter(isLeft));
  const replaced = dotSetOf(tombstones.map((one) => one.dot));
  const siblings = replaceCovered(stored, causalClock, replaced, [...tombstones, ...copies]).siblings;
  return { ...write, stored: { ...stored, siblings }, dots: [...dots, ...copies.map((one) => one.dot)] };
}

/** Whether a write with this context would end an expiry, unless its owner first learns of the writes that it covers. */
export const needsContextForExpiry = (before: Container, causalClock: DotSet, context: DotSet): boolean =>
  statsOf(before.siblings).collectable.some(({ version }) => isExpiringEntry(version)) &&
  !isSubset(context, union(causalClock, before.context)) &&
  before.siblings.some(({ dot, version }) => !hasDot(context, dot) && isCrdtContentAt(version, 0));

/** Most deletes leave nothing, and need not decode the value. */
const mayLeaveExpiry = (before: Siblings, after: Siblings): boolean =>
  after.some(({ version }) => isCrdtContentAt(version, 0)) &&
  statsOf(before).collectable.some(({ version }) => isExpiringEntry(version));

/** Legacy: a value may have its expiry only in a sum, member or field. */
function decidingEntries(value: readonly DecodedEntry[]): readonly DecodedEntry[] {
  const entries = value.filter((one) => one.entry.kind === 'expiry' && setsExpiry(one));
  const setter = latestSetterOf(value);
  return setter === undefined || entries.some((one) => one.timestamp === setter.timestamp)
    ? entries
    : [...entries, setter];
}

const copyOf = ({ type, timestamp, expiresMs, sinceMs }: DecodedEntry): Uint8Array =>
  encodeEntry(type, { kind: 'expiry', field: '' }, { timestamp, expiresMs, sinceMs });

/** Empty for a put, or if there is nothing to spare. The late copy of a delete may find updates that have followed it. */
function sparingTombstone(stored: Container, dot: Dot, left: readonly DecodedEntry[]): readonly Sibling[] {
  const version = versionOf(stored, dot);
  if (version === undefined || !isTombstone(version)) return [];
  const spared = left.filter((one) => !setsExpiry(one) && one.timestamp < timestampOf(version));
  const updates = spared.map(({ sibling }) => sibling.dot);
  return updates.length === 0 ? [] : [{ dot, version: withSparedUpdates(version, updates) }];
}
