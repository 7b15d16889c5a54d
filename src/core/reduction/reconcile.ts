/**
 * What an owner stores when another replica's container of a key arrives (rule one-merge): {@link reconcile}, and then
 * {@link settle}, which ends every change of a key.
 *
 * The causal merge ({@link mergeRemote}) decides by dots alone. The other steps decide by timestamps, ranks and touches,
 * so their results depend on the order in which writes arrive. An owner therefore records each such decision as a write
 * of its own, which the other owners fetch like any other.
 *
 * Laws, for the owners of one key:
 * 1. If they exchange their containers until nothing changes, that ends, and they have equal clocks and equal values
 *    (rule replicas-converge). Tombstones may differ: each owner drops them in its own time.
 * 2. A value that a client's write has covered is never stored again (rule no-resurrection).
 * 3. Own writes have new, consecutive dots of the owner's actor (rule unique-dots).
 * 4. A new write that replaces all of a key, and leaves no remnant, is stored alone (`./replacement.ts`).
 */

import { type Container, hasSibling, mergeRemote, replaceCovered, sameSiblings } from '../causality/container.ts';
import type { Actor, Dot } from '../causality/dot.ts';
import { type DotSet, dotSetOf, equalDotSets, lastCounter } from '../causality/dot-set.ts';
import { revealsLateTouch } from '../causality/late-touch.ts';
import type { Sibling, Siblings } from '../causality/sibling-list.ts';
import { areSame } from '../causality/sibling-list.ts';
import type { Timestamp } from '../causality/timestamp.ts';
import { hasTouch } from '../causality/touch.ts';
import { tombstonesOfOrphans } from '../idempotency/orphaned-receipts.ts';
import { invariant } from '../invariant.ts';
import { filtered } from '../lists.ts';
import { deleteOfLosers, rankedValuesIn } from '../races/rank.ts';
import { withSharedTouches } from '../races/shared-touches.ts';
import { tombstonesOfWinners } from '../races/winner-remnants.ts';
import { isPlain } from '../versions/encoded-version.ts';
import { LWW_FOREVER } from '../versions/kind.ts';
import { valuesIn } from '../versions/sibling-stats.ts';
import { lacksValueOf, reducedUntil } from './reduction.ts';
import { type Arrival, replacementOf, replacesWhole } from './replacement.ts';

/** What an owner knows beside the key's siblings. Most merges need only the clock, so the rest is asked on demand. */
export interface OwnerFacts {
  readonly causalClock: DotSet;
  /** The timestamp up to which the key's bucket uses last-write-wins (LWW), by this node's view. */
  lwwUntil(): Timestamp;
  /** The same, as far as it is proven (rule drop-on-proof). */
  provenLwwUntil(): Timestamp;
  nowMs(): number;
  /** Whether the places of the key's winners must outlast them (rule deletes-are-ranked). */
  keepsWinners(): boolean;
  /** The actor for writes that a merge must not omit, even while the owner catches up. */
  safeActor(): Actor | undefined;
  /** The actor for writes that can wait. */
  writingActor(): Actor | undefined;
  lastOwnCounter(actor: Actor): number;
  /** Whether each use of law 4 is compared with the steps of the merge, as in tests and simulations. */
  readonly verifiesReplacements?: boolean | undefined;
}

export interface OwnWrite {
  /** The other owners fetch `upkeep` with their next sync. */
  readonly reason: 'late-touch' | 'remnants' | 'race' | 'upkeep';
  /** One for each tombstone that it adds, or one if it adds none. */
  readonly dots: readonly Dot[];
}

/** A change of one key that is not stored yet. */
export interface PendingChange {
  readonly stored: Container;
  /** The dots that the clock gains, apart from those of `ownWrites`. */
  readonly added: readonly Dot[];
  readonly ownWrites: readonly OwnWrite[];
  /** Whether LWW has dropped a value, and the owner has yet to make the write for it ({@link addOwedWrite}). */
  readonly owesWrite: boolean;
}

export interface Reconciled {
  /** `needs-actor`: the merge takes an own write, and the owner has no actor yet. */
  readonly kind: 'changed' | 'unchanged' | 'needs-actor';
  /** To be settled and stored only if the kind is `changed`. */
  readonly change: PendingChange;
}

/** Merges `theirs` into `mine`, the owner's stored container. */
export function reconcile(mine: Container, theirs: Arrival, facts: OwnerFacts): Reconciled {
  const { causalClock } = facts;
  if (!replacesWhole(mine, theirs, causalClock)) return mergeInSteps(mine, theirs, facts);
  const change = pendingChange(replacementOf(mine, theirs, causalClock), theirs.dots);
  if (facts.verifiesReplacements === true)
    invariant(isSameChange(change, mergeInSteps(mine, theirs, facts)), 'a replacement has the result of the merge');
  return { kind: 'changed', change };
}

function isSameChange({ stored, added }: PendingChange, { kind, change }: Reconciled): boolean {
  const isSame =
    areSame(stored.siblings, change.stored.siblings) && equalDotSets(stored.context, change.stored.context);
  return kind === 'changed' && isSame && !change.owesWrite && equalDotSets(dotSetOf(added), dotSetOf(allDots(change)));
}

function mergeInSteps(mine: Container, theirs: Arrival, facts: OwnerFacts): Reconciled {
  const current = dropLwwLosers(pendingChange(mine), facts);
  const news = mergeRemote(current.stored, facts.causalClock, theirs.container, theirs.dots);
  const merged = news === undefined ? current : pendingChange(news.stored, news.added, current.owesWrite);
  const hasLateTouch = revealsLateTouch(current.stored, theirs.container, merged, facts.causalClock);
  if (news === undefined && !hasLateTouch) return { kind: 'unchanged', change: current };

  const ended = hasLateTouch ? deleteLateTouch(merged, facts) : merged;
  const kept = ended && keepRemnants(ended, current.stored.siblings, theirs.container.siblings, facts);
  if (kept === undefined) return { kind: 'needs-actor', change: current };
  return { kind: 'changed', change: kept };
}

/** The last steps of each change, also of a client's write: the siblings that lose go, and writes record that. */
export function settle(change: PendingChange, facts: OwnerFacts): PendingChange {
  return addOwedWrite(deleteRaceLosers(dropLwwLosers(change, facts), facts), facts);
}

/** Drops the siblings that a later one supersedes, as under LWW. Their dots must be in the clock after the change. */
export function dropLwwLosers(change: PendingChange, facts: OwnerFacts): PendingChange {
  if (change.stored.siblings.length < 2) return change;
  const stored = reducedUntil(change.stored, facts.provenLwwUntil());
  return { ...change, stored, owesWrite: change.owesWrite || lacksValueOf(change.stored, stored) };
}

/** Makes the other owners drop a value that had expired here before its touch arrived (rule latest-touch-wins). */
function deleteLateTouch(change: PendingChange, facts: OwnerFacts): PendingChange | undefined {
  const actor = facts.safeActor();
  return actor === undefined ? undefined : addOwnWrite(change, { reason: 'late-touch', actor }, facts);
}

/**
 * Keeps what a merge would lose: receipts that nothing else has (rule idempotent-retries), the touch of a put's other
 * copy (rule latest-touch-wins), and the place of this owner's winner (rule deletes-are-ranked). Undefined if that takes
 * a write, and the owner has no actor.
 */
export function keepRemnants(
  change: PendingChange,
  mine: Siblings,
  theirs: Siblings,
  facts: OwnerFacts,
): PendingChange | undefined {
  const ofWinners = tombstonesOfReplacedWinners(mine, change.stored, facts);
  if (ofWinners.length === 0 && !mine.some(mayLeaveRemnant) && !theirs.some(mayLeaveRemnant)) return change;
  const sides = [...valuesIn(mine), ...valuesIn(theirs)];
  const siblings = withSharedTouches(change.stored.siblings, sides, () => facts.lwwUntil() === LWW_FOREVER);
  const stored = { ...change.stored, siblings };
  const gone = sides.filter(({ dot }) => !hasSibling(stored, dot));
  const versions = [...tombstonesOfOrphans(gone, siblings, facts.nowMs()), ...ofWinners];
  if (versions.length === 0 && sameSiblings(stored, change.stored)) return change;
  const actor = facts.safeActor();
  if (actor === undefined) return undefined;
  return addOwnWrite({ ...change, stored }, { reason: 'remnants', actor, versions }, facts);
}

const mayLeaveRemnant = ({ version }: Sibling): boolean => !isPlain(version) || hasTouch(version);

function tombstonesOfReplacedWinners(before: Siblings, after: Container, facts: OwnerFacts): readonly Uint8Array[] {
  const gone = filtered(valuesIn(before), ({ dot }) => !hasSibling(after, dot));
  const tombstones = gone.length === 0 ? NONE : tombstonesOfWinners(gone, valuesIn(after.siblings), facts.nowMs());
  return tombstones.length > 0 && facts.keepsWinners() ? tombstones : NONE;
}

/** Deletes the values that lose by their rank (rule ranked-races). They stay hidden while the owner may not write. */
function deleteRaceLosers(change: PendingChange, facts: OwnerFacts): PendingChange {
  if (change.stored.siblings.length < 2) return change;
  const values = rankedValuesIn(change.stored.siblings);
  const losers = deleteOfLosers(values, facts.lwwUntil(), facts.nowMs());
  const actor = losers && facts.writingActor();
  if (losers === undefined || actor === undefined) return change;
  const { covered, tombstones } = losers;
  const left = replaceCovered(change.stored, facts.causalClock, dotSetOf(covered), NONE);
  const versions = [...tombstones, ...tombstonesOfReplacedWinners(values, left, facts)];
  return addOwnWrite(change, { reason: 'race', actor, covered, versions }, facts);
}

/**
 * Makes the other owners fetch a key of which LWW has dropped a value. They may have stored it under other settings, and
 * would keep the value although their clocks are equal to this one. The write stays owed while the owner may not write.
 */
function addOwedWrite(change: PendingChange, facts: OwnerFacts): PendingChange {
  const actor = change.owesWrite ? facts.writingActor() : undefined;
  if (actor === undefined) return change;
  return addOwnWrite({ ...change, owesWrite: false }, { reason: 'upkeep', actor }, facts);
}

/** An own write that replaces the siblings `covered` by `versions`. */
interface PlannedWrite {
  readonly reason: OwnWrite['reason'];
  readonly actor: Actor;
  readonly covered?: readonly Dot[];
  readonly versions?: readonly Uint8Array[];
}

export function addOwnWrite(change: PendingChange, write: PlannedWrite, facts: OwnerFacts): PendingChange {
  const { reason, actor, covered = NONE, versions = NONE } = write;
  const counter = Math.max(facts.lastOwnCounter(actor), lastCounter(dotSetOf(allDots(change)), actor)) + 1;
  const added = versions.map((version, i) => ({ dot: { actor, counter: counter + i }, version }));
  const dots = added.length === 0 ? [{ actor, counter }] : added.map(({ dot }) => dot);
  // The covered dots are in the clock after this change, so the stored context need not name them.
  const { siblings } = replaceCovered(change.stored, facts.causalClock, dotSetOf(covered), added);
  const stored = { siblings, context: change.stored.context };
  return { ...change, stored, ownWrites: [...change.ownWrites, { reason, dots }] };
}

export function pendingChange(stored: Container, added: readonly Dot[] = NONE, owesWrite = false): PendingChange {
  return { stored, added, ownWrites: NONE, owesWrite };
}

/** The dots of the own writes that are worth sending before the next sync. */
export function ownDeletesOf({ ownWrites }: PendingChange): readonly Dot[] {
  return ownWrites.length === 0 ? NONE : ownWrites.flatMap(({ reason, dots }) => (reason === 'upkeep' ? NONE : dots));
}

/** All dots that the clock gains. */
export function allDots({ added, ownWrites }: PendingChange): readonly Dot[] {
  return ownWrites.length === 0 ? added : [...added, ...ownWrites.flatMap(({ dots }) => dots)];
}

const NONE: readonly never[] = [];
