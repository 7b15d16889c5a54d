/**
 * Finds the entries of a large set or map that an operation concerns, so that it need not visit thousands of others.
 *
 * Law: `applyOperation` makes the same change of what {@link affectedBy} finds as of the whole list.
 */

import { compareDots } from '../causality/dot.ts';
import {
  type Difference,
  inOrder,
  LONG_LIST,
  NO_SIBLINGS,
  type Sibling,
  type Siblings,
} from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp } from '../causality/timestamp.ts';
import { type CrdtType, headOf } from '../versions/version.ts';
import { hasDeletedExpiry } from './deleted-expiry.ts';
import {
  type DecodedEntry,
  decodeEntries,
  entryName,
  isValueEntry,
  isValueExpired,
  latestSetterOf,
  outlivesValue,
  setsExpiry,
} from './entries.ts';
import type { Operation } from './operation.ts';

export interface AffectedEntries {
  readonly siblings: Siblings;
  /** No entry of the value has a later one. */
  readonly lastTimestamp: Timestamp;
}

/** The indexes of long lists on which operations were made. Each lives as long as its list. */
const indexes = new WeakMap<Siblings, EntryIndex>();

/**
 * Undefined if all siblings may matter: there are few, or they are more than one value, or the operation is about a
 * whole set in a map. Errors: DecodeError.
 */
export function affectedBy(siblings: Siblings, operation: Operation, nowMs: number): AffectedEntries | undefined {
  if (siblings.length < LONG_LIST) return undefined;
  let index = indexes.get(siblings);
  if (index === undefined) {
    index = new EntryIndex();
    index.change({ removed: [], added: siblings });
    indexes.set(siblings, index);
  }
  return index.affectedBy(siblings, operation, nowMs);
}

/** Hands the index of a list on to the list that replaces it. */
export function moveIndex(before: Siblings, after: Siblings, changed: Difference): void {
  const index = before === after || before.length < LONG_LIST ? undefined : indexes.get(before);
  if (index === undefined) return;
  indexes.delete(before);
  if (after.length < LONG_LIST) return;
  index.change(changed);
  indexes.set(after, index);
}

class EntryIndex {
  private readonly byName = new Map<string, Siblings>();
  /** The number of set members in each field. */
  private readonly members = new Map<string, number>();
  /** Receipts, tombstones, removals and entries that say when the value expires. They matter to every operation. */
  private readonly alwaysAffected = new Set<Sibling>();
  /** The type of the first entry. `foreignCount` counts the siblings of other types. */
  private type: CrdtType | undefined;
  private foreignCount = 0;
  private expiring = 0;
  /** When the value began, by its first entry. Entries that disagree may belong to another value, if it expires. */
  private sinceMs: number | undefined;
  private otherStartCount = 0;
  /** No sibling has a later timestamp. */
  private lastTimestamp = NO_TIMESTAMP;
  /** The entries of fields that set the expiry: their number, a bound of their timestamps, and the latest, if known. */
  private setterCount = 0;
  private lastSetterTimestamp = NO_TIMESTAMP;
  private latestSetter: DecodedEntry | undefined;

  change({ removed, added }: Difference): void {
    for (const sibling of removed) this.count(sibling, -1);
    for (const sibling of added) this.count(sibling, 1);
  }

  affectedBy(siblings: Siblings, { type, steps }: Operation, nowMs: number): AffectedEntries | undefined {
    if (type !== this.type || this.foreignCount > 0) return undefined;
    const found = new Set(this.alwaysAffected);
    for (const step of steps) {
      const member = step.kind === 'add' || step.kind === 'remove' ? step.member : undefined;
      const rest = entryName(step.field, undefined);
      // The whole field would have to be read.
      if (member === undefined ? this.members.has(step.field) : this.byName.has(rest)) return undefined;
      const name = member === undefined ? rest : entryName(step.field, member);
      for (const one of this.byName.get(name) ?? NO_SIBLINGS) found.add(one);
    }
    if (this.expiring > 0) {
      if (this.otherStartCount > 0) return undefined;
      // The value expires when its latest setter says so, whatever is removed.
      if (this.setterCount > 0) {
        this.latestSetter ??= latestSetterOf(decodeEntries(siblings).entries.filter(isFieldEntry));
        if (this.latestSetter?.expiresMs === undefined) return undefined;
        found.add(this.latestSetter.sibling);
      }
      const deciding = inOrder([...found]);
      if (isValueExpired(decodeEntries(deciding).entries.filter(isValueEntry), nowMs) || hasDeletedExpiry(deciding))
        return undefined;
    }
    return { siblings: inOrder([...found]), lastTimestamp: this.lastTimestamp };
  }

  private count(sibling: Sibling, by: 1 | -1): void {
    const [decoded] = decodeEntries([sibling]).entries;
    const { timestamp } = decoded ?? headOf(sibling.version);
    if (timestamp > this.lastTimestamp) this.lastTimestamp = timestamp;
    if (decoded !== undefined && isValueEntry(decoded)) this.type ??= decoded.type;
    if (decoded !== undefined && isValueEntry(decoded) && decoded.type === this.type) {
      this.sinceMs ??= decoded.sinceMs;
      if (decoded.sinceMs !== this.sinceMs) this.otherStartCount += by;
      if (decoded.expiresMs !== undefined) this.expiring += by;
    } else if (!outlivesValue(sibling) && !headOf(sibling.version).isTombstone) this.foreignCount += by;
    if (decoded !== undefined && isFieldEntry(decoded)) this.countField(decoded, by);
    else if (by === 1) this.alwaysAffected.add(sibling);
    else this.alwaysAffected.delete(sibling);
  }

  private countField(decoded: DecodedEntry, by: 1 | -1): void {
    const { entry, sibling } = decoded;
    const member = entry.kind === 'member' ? entry.member : undefined;
    const name = entryName(entry.field, member);
    const others = (this.byName.get(name) ?? NO_SIBLINGS).filter((one) => one !== sibling);
    const all = by === 1 ? [...others, sibling] : others;
    if (all.length > 0) this.byName.set(name, all);
    else this.byName.delete(name);
    if (member !== undefined) {
      const count = (this.members.get(entry.field) ?? 0) + by;
      if (count > 0) this.members.set(entry.field, count);
      else this.members.delete(entry.field);
    }
    if (setsExpiry(decoded)) this.countSetter(decoded, by);
  }

  private countSetter(setter: DecodedEntry, by: 1 | -1): void {
    const { latestSetter: latest } = this;
    this.setterCount += by;
    if (by === -1) {
      if (setter.sibling === latest?.sibling) this.latestSetter = undefined;
    } else if (setter.timestamp > this.lastSetterTimestamp || (latest !== undefined && isLater(setter, latest))) {
      this.latestSetter = setter;
      this.lastSetterTimestamp = setter.timestamp;
    }
  }
}

const isFieldEntry = (decoded: DecodedEntry): boolean => isValueEntry(decoded) && decoded.entry.kind !== 'expiry';

/** Orders entries like {@link latestSetterOf}, but for any order in which they come. */
const isLater = (one: DecodedEntry, other: DecodedEntry): boolean =>
  one.timestamp > other.timestamp ||
  (one.timestamp === other.timestamp && compareDots(one.sibling.dot, other.sibling.dot) > 0);
