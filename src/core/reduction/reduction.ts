/**
 * Conflict resolution and garbage collection: which siblings a replica may drop or hide on its own.
 *
 * A dot in the clock without its sibling already means "gone", so these decisions need no agreement: the next sync
 * spreads them. They must only be the same everywhere in the end, hence every version has a timestamp (rule one-merge).
 *
 * Laws, with `r` = {@link reduce} for one `lwwUntil`:
 * 1. `r` keeps at least one sibling of any that it is given, and `r(r(s)) = r(s)`.
 * 2. If the last write wins, the order in which siblings arrive does not matter: the one with the greatest timestamp
 *    stays.
 * 3. Of linearizable versions, the latest stays, and nothing of the others.
 * 4. Versions without an order (release 0.1.0) go only by a write that covers them. Their timestamps may contradict
 *    causality, and three writes in a circle would erase each other.
 */

import { type Container, hasSibling } from '../causality/container.ts';
import {
  areSame,
  type Difference,
  difference,
  inOrder,
  type Sibling,
  type Siblings,
} from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../causality/timestamp.ts';
import { crdtKind, onlyReceiptsExpire } from '../crdt/crdt-kind.ts';
import { effectiveEntries, hasDeletedExpiry } from '../crdt/deleted-expiry.ts';
import { rankedValuesIn } from '../races/rank.ts';
import {
  expiryIn,
  hasCrdtEntries,
  isCollectable,
  isLinearizable,
  isLocked,
  isPermanent,
  isTombstone,
  mayExpire,
} from '../versions/encoded-version.ts';
import type { ExpiryResult, IsStable, SiblingKind } from '../versions/kind.ts';
import { crdtEntriesIn, valuesIn } from '../versions/sibling-stats.ts';
import { lockDueMsOf, timestampOf } from '../versions/version.ts';
import { linearizableKind } from './linearizable.ts';
import { valueKind } from './value.ts';

export function reduce(siblings: Siblings, lwwUntil: Timestamp): Siblings {
  if (siblings.length < 2) return siblings;
  const kept = joined(byKind(siblings).map(([kind, own]) => kind.reduce(own, lwwUntil)));
  return areSame(siblings, kept) ? siblings : kept;
}

/** The container itself if no sibling loses. */
export function reducedUntil(container: Container, lwwUntil: Timestamp): Container {
  const siblings = reduce(container.siblings, lwwUntil);
  return siblings === container.siblings ? container : { ...container, siblings };
}

/** Whether a reduction has dropped a plain value, and not only tombstones or linearizable versions. */
export const lacksValueOf = (before: Container, after: Container): boolean =>
  rankedValuesIn(before.siblings).some((one) => !isTombstone(one.version) && !after.siblings.includes(one));

export function visible(siblings: Siblings, lwwUntil: Timestamp, nowMs: number): Siblings {
  if (arePermanent(siblings)) return siblings;
  return joined(byKind(siblings, effectiveEntries).map(([kind, own]) => kind.visible(own, lwwUntil, nowMs)));
}

export function permanent(siblings: Siblings): Siblings {
  if (arePermanent(siblings)) return siblings;
  return joined(byKind(siblings).map(([kind, own]) => kind.permanent(own)));
}

export function withoutExpired(
  siblings: Siblings,
  lwwUntil: Timestamp,
  nowMs: number,
  isStable: IsStable,
  hasTouches = false,
): ExpiryResult {
  // The tombstone of a delete outlasts the expiries that it ends (rule deletes-end-expiry).
  const isValueStable = hasCrdtEntries(siblings) && hasDeletedExpiry(siblings) ? () => false : isStable;
  const all = byKind(siblings, effectiveEntries).map(([kind, own]) => {
    if (kind !== crdtKind) return kind.withoutExpired(own, lwwUntil, nowMs, isValueStable, hasTouches);
    const left = kind.withoutExpired(own, lwwUntil, nowMs, isStable);
    return own === siblings ? left : { ...left, siblings: withoutDotsOf(valuesIn(siblings), left.siblings) };
  });
  const sinceMs = Math.min(...all.map(({ blockedSinceMs = Number.POSITIVE_INFINITY }) => blockedSinceMs));
  const blockedSinceMs = Number.isFinite(sinceMs) ? sinceMs : undefined;
  return { siblings: joined(all.map((one) => one.siblings)), blockedSinceMs };
}

/** Without the entries that tombstones only count as. */
const withoutDotsOf = (values: Siblings, entries: Siblings): Siblings =>
  entries.filter(({ dot }) => !hasSibling({ siblings: values }, dot));

export function masksOlder(sibling: Sibling, lwwUntil: Timestamp): boolean {
  return isCollectable(sibling.version) && byKind([sibling]).some(([kind]) => kind.masksOlder(sibling, lwwUntil));
}

/** The earliest time at which a collectable sibling may be dropped. A set may have thousands that expire. */
export function dueMsOf({ version }: Sibling): number | undefined {
  if (isLocked(version)) return lockDueMsOf(version);
  if (mayExpire(version)) return expiryIn(version);
  return isTombstone(version) ? timestampMs(timestampOf(version)) + IN_FLIGHT_MS_MAX : undefined;
}

/** Older writes are rarely in flight for longer than this. */
const IN_FLIGHT_MS_MAX = 5000;

/** Fast path for most keys: there is no sibling, or one value that never expires. */
export function arePermanent(siblings: Siblings): boolean {
  const [first] = siblings;
  return first === undefined || (siblings.length === 1 && isPermanent(first.version));
}

/**
 * The siblings of each kind. Nearly always there is one. Writers that have not seen each other may leave values beside
 * CRDT entries. A linearizable version replaces all other values (law 3).
 */
function byKind(siblings: Siblings, entriesIn = crdtEntriesIn): readonly (readonly [SiblingKind, Siblings])[] {
  const values = valuesIn(siblings);
  if (values.length === 0) return [[crdtKind, siblings]];
  const linearizable = values.filter(({ version }) => isLinearizable(version));
  const ofValues =
    linearizable.length > 0 ? ([linearizableKind, linearizable] as const) : ([valueKind, values] as const);
  return values === siblings ? [ofValues] : [ofValues, [crdtKind, entriesIn(siblings)]];
}

function joined(all: readonly Siblings[]): Siblings {
  const [first = [], second] = all;
  return second === undefined ? first : inOrder([...first, ...second]);
}

/** The {@link permanent} siblings that a change removes and adds. `changed` has all that it removes and adds. */
export function permanentDifference(before: Siblings, after: Siblings, changed: Difference): Difference {
  if (areIndependent(before) && areIndependent(after))
    return { removed: permanent(changed.removed), added: permanent(changed.added) };
  return difference(permanent(before), permanent(after));
}

/** Whether each sibling is permanent or not regardless of the others. */
const areIndependent = (siblings: Siblings): boolean => arePermanent(siblings) || onlyReceiptsExpire(siblings);

export function lastTimestamp(siblings: Siblings): Timestamp {
  let last = NO_TIMESTAMP;
  for (const { version } of siblings) last = Math.max(last, timestampOf(version)) as Timestamp;
  return last;
}
