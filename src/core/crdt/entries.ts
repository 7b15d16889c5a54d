/**
 * CRDTs: a PN-counter, an observed-remove set, and a map of these and of last-write-wins registers. Each consists of
 * entries. An entry is a sibling of its key, with a dot of its own, so that replicas merge it like all others: an entry
 * is there unless a later write has covered it.
 *
 *     counter   one sum for each actor that has incremented it; their total is the value
 *     set       its members
 *     map       the same two for each field, or registers, of which the one written last counts
 *
 * A removal covers the entries that its client had seen. What was added meanwhile has other dots, and stays (add wins).
 * A sum that has grown since, or may have at an owner that has yet to hear of the removal, loses what its client had
 * seen of it: the removal keeps that for a while, as an entry of its own ({@link ./sum-states.ts}).
 *
 * Only its own actor continues a sum. If two actors did, both new sums would include its total, which would count twice.
 */

import { type ByteReader, ByteWriter, DecodeError } from '../bytes.ts';
import { compareDots, type Dot } from '../causality/dot.ts';
import { addDots, type DotSet, dotSetOf, hasDot, readDotSet, without, writeDotSet } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { dotsOfSiblings } from '../causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampMs } from '../causality/timestamp.ts';
import { isCrdtEntry, isExpiryVersion, isReceiptPage, isRemoval } from '../versions/encoded-version.ts';
import { CRDT_TYPES, type CrdtType, encodeVersion, headOf, openCrdtEntry } from '../versions/version.ts';
import { fieldHash, ReceiptList } from './receipt-list.ts';
import { LatestStates, NO_STATES, readSumStates, type SumState, writeSumStates } from './sum-states.ts';

/** `field` is empty outside maps. */
export type CrdtEntry =
  | SumEntry
  | { readonly kind: 'member'; readonly field: string; readonly member: string }
  | { readonly kind: 'register'; readonly field: string; readonly json: string }
  /** Says when a value began and when it expires ({@link ./expiry-entry.ts}). */
  | { readonly kind: 'expiry'; readonly field: '' }
  | Removal
  | RemovedSums;

/** States of sums that removals have taken away. */
export interface RemovedSums {
  readonly kind: 'removed sums';
  /**
   * Empty if they apply to whichever fields the sums are in. Otherwise the {@link entryName} of the one field that was
   * removed: its owner knew these sums only by a hash, which another field may share.
   */
  readonly field: string;
  readonly states: readonly SumState[];
}

export interface SumEntry {
  readonly kind: 'sum';
  readonly field: string;
  /** The counter of the first write that is in it. */
  readonly since: number;
  /** The total of all that was ever added, without regard to removals. */
  readonly sum: number;
  /** Earlier sums that the actor has taken over: its own, and those of previous incarnations of its node. */
  readonly others: readonly SumState[];
}

/** The removal of entries that its client had seen, but its coordinator had not. It stays until they arrive. */
export interface Removal {
  readonly kind: 'removal';
  readonly field: string;
  /** Undefined: the whole field. */
  readonly member: string | undefined;
  readonly seen: DotSet;
}

/** An entry, with what its sibling's version says beside it. */
export interface DecodedEntry {
  readonly sibling: Sibling;
  readonly type: CrdtType;
  readonly timestamp: Timestamp;
  readonly expiresMs: number | undefined;
  /** When the value began, as far as the writer of the entry knew: with this entry, or earlier. */
  readonly sinceMs: number;
  /** When the entry was stored, if its operation has kept the expiry. Undefined if it has set one, or "never". */
  readonly keptAtMs: number | undefined;
  readonly entry: CrdtEntry;
  /** The state of a sum. An entry with several sums is listed once for each of them. */
  readonly state?: SumState;
  /** The latest state of that sum that removals have taken away. */
  readonly removed?: SumState | undefined;
}

/** One page of the receipts that one actor has given. */
export interface ReceiptPage {
  readonly sibling: Sibling;
  /** When the latest of them was given. */
  readonly timestamp: Timestamp;
  readonly expiresMs: number | undefined;
  readonly list: ReceiptList;
}

export interface DecodedEntries {
  readonly entries: readonly DecodedEntry[];
  readonly receipts: readonly ReceiptPage[];
}

/** Decodes the entries among the siblings, and skips plain values. Errors: DecodeError. */
export function decodeEntries(siblings: readonly Sibling[]): DecodedEntries {
  const entries: DecodedEntry[] = [];
  const receipts: ReceiptPage[] = [];
  const removed: RemovedSums[] = [];
  for (const sibling of siblings) {
    if (!isCrdtEntry(sibling.version)) continue;
    const { head, value } = openCrdtEntry(sibling.version);
    const { crdtTag, timestamp, expiresMs } = head;
    if (crdtTag === 'receipts') receipts.push({ sibling, timestamp, expiresMs, list: new ReceiptList(value.rest()) });
    else if (crdtTag !== undefined) {
      const sinceMs = value.varint() || timestampMs(timestamp);
      const entry = readEntry(value);
      const keptAtMs = value.remaining === 0 ? undefined : timestampMs(timestamp) + value.signed();
      value.end();
      const type = crdtTag;
      // Spreads with further fields behind them would double the time.
      if (entry.kind !== 'sum') entries.push({ sibling, type, timestamp, expiresMs, sinceMs, keptAtMs, entry });
      else {
        const own = ownState(sibling.dot, entry);
        entries.push({ sibling, type, timestamp, expiresMs, sinceMs, keptAtMs, entry, state: own });
        for (const state of entry.others)
          entries.push({ sibling, type, timestamp, expiresMs, sinceMs, keptAtMs, entry, state });
      }
      if (entry.kind === 'removed sums') removed.push(entry);
    }
  }
  return { entries: removed.length === 0 ? entries : withRemovedStates(entries, removed), receipts };
}

/** The state of the entry's own sum, without those that it has taken over. */
export function ownState({ actor, counter }: Dot, { field, since, sum }: SumEntry): SumState {
  return { field: fieldHash(field), actor, since, upTo: counter, total: sum };
}

function withRemovedStates(
  entries: readonly DecodedEntry[],
  removals: readonly RemovedSums[],
): readonly DecodedEntry[] {
  const removed = statesByField(removals.map(({ field, states }) => [field, states]));
  return entries.map((one) => {
    if (one.state === undefined) return one;
    const inAny = removed.get('')?.of(one.state);
    const inField = removed.get(entryName(one.entry.field, undefined))?.of(one.state);
    return { ...one, removed: (inField?.upTo ?? 0) > (inAny?.upTo ?? 0) ? inField : inAny };
  });
}

function statesByField(lists: readonly (readonly [string, readonly SumState[]])[]): ReadonlyMap<string, LatestStates> {
  const byField = new Map<string, LatestStates>();
  for (const [field, states] of lists) byField.set(field, (byField.get(field) ?? new LatestStates([])).add(states));
  return byField;
}

/** The removals without which one of the sums would be too great. */
export function removalsFrom(sums: readonly DecodedEntry[], entries: readonly DecodedEntry[]): readonly DecodedEntry[] {
  const removals = entries.filter(({ entry }) => entry.kind === 'removed sums');
  if (removals.length === 0) return removals;
  const held = statesByField(
    sums.flatMap(({ entry, state }) =>
      state === undefined ? [] : ['', entryName(entry.field, undefined)].map((field) => [field, [state]] as const),
    ),
  );
  return removals.filter(
    ({ entry }) => entry.kind === 'removed sums' && entry.states.some((one) => held.get(entry.field)?.of(one)),
  );
}

export function isRemovedSum({ state, removed }: DecodedEntry): boolean {
  return state !== undefined && removed !== undefined && removed.upTo >= state.upTo;
}

/** Whether the entry belongs to a value. Removals do not. */
export function isValueEntry({ entry: { kind } }: DecodedEntry): boolean {
  return kind !== 'removal' && kind !== 'removed sums';
}

/**
 * The entries of each value, without removals. Usually there is one. A writer that does not know the value begins
 * another one. The two are one value, and expire together, unless the first had expired by then: what has expired must
 * not come back with a write that knows nothing of it.
 *
 * An entry that keeps the expiry belongs to the value of the moment at which it was stored. Its owner may have missed
 * the expiry: the entry must then neither be lost with the old value, nor revive it.
 */
export function valuesOf(entries: readonly DecodedEntry[]): readonly (readonly DecodedEntry[])[] {
  return CRDT_TYPES.flatMap((type) => {
    const ofType = entries.filter((one) => one.type === type && isValueEntry(one));
    if (ofType.every(neverExpires)) return ofType.length === 0 ? [] : [ofType];
    // The order of a value's entries makes its ETag, so it must not depend on an expired value beside it.
    return splitByExpiry(ofType.toSorted(compareByJoining)).map((value) =>
      value.every(neverExpires) ? value.toSorted((a, b) => compareDots(a.sibling.dot, b.sibling.dot)) : value,
    );
  });
}

const neverExpires = ({ expiresMs }: DecodedEntry): boolean => expiresMs === undefined;

/** The moment at which the entry is part of its value. */
const joinedMs = ({ keptAtMs, sinceMs }: DecodedEntry): number => keptAtMs ?? sinceMs;

/** Within one millisecond, the entries that keep the expiry come last, and in the order of their operations. */
function compareByJoining(a: DecodedEntry, b: DecodedEntry): number {
  const keptAt = (one: DecodedEntry): Timestamp => (setsExpiry(one) ? NO_TIMESTAMP : one.timestamp);
  return joinedMs(a) - joinedMs(b) || keptAt(a) - keptAt(b);
}

function splitByExpiry(entries: readonly DecodedEntry[]): readonly (readonly DecodedEntry[])[] {
  const values: DecodedEntry[][] = [];
  let value: DecodedEntry[] | undefined;
  let setter: DecodedEntry | undefined;
  for (const one of entries) {
    if (value === undefined || (setter !== undefined && followsExpiry(one, setter, value))) {
      value = [];
      values.push(value);
      setter = undefined;
    }
    value.push(one);
    if (setsExpiry(one)) setter = later(setter, one);
  }
  return values;
}

/** Whether the entry comes too late for the value, whose expiry `setter` decides. */
function followsExpiry(one: DecodedEntry, setter: DecodedEntry, value: readonly DecodedEntry[]): boolean {
  if (joinedMs(one) < (setter.expiresMs ?? Number.POSITIVE_INFINITY)) return false;
  // A value can expire in the very millisecond of its operations.
  return setsExpiry(one) ? value.at(-1)?.sinceMs !== one.sinceMs : one.timestamp > setter.timestamp;
}

export const setsExpiry = ({ keptAtMs }: Pick<DecodedEntry, 'keptAtMs'>): boolean => keptAtMs === undefined;

/** The entry that decides when the value expires: the latest that sets an expiry, or "never". */
export const latestSetterOf = (value: readonly DecodedEntry[]): DecodedEntry | undefined =>
  value.reduce<DecodedEntry | undefined>((latest, one) => (setsExpiry(one) ? later(latest, one) : latest), undefined);

/** When the value expires, which it does as a whole. */
export function expiryOf(value: readonly DecodedEntry[]): number | undefined {
  return latestSetterOf(value)?.expiresMs;
}

export function isValueExpired(value: readonly DecodedEntry[], nowMs: number): boolean {
  const expiresMs = expiryOf(value);
  return expiresMs !== undefined && expiresMs <= nowMs;
}

export function latestOf(entries: readonly DecodedEntry[]): DecodedEntry | undefined {
  return entries.reduce<DecodedEntry | undefined>(later, undefined);
}

const later = (latest: DecodedEntry | undefined, one: DecodedEntry): DecodedEntry =>
  latest === undefined || one.timestamp >= latest.timestamp ? one : latest;

export function receiptPagesIn(siblings: readonly Sibling[]): readonly ReceiptPage[] {
  return decodeEntries(siblings.filter(({ version }) => isReceiptPage(version))).receipts;
}

export type MaybeVersion = Pick<Sibling, 'dot'> & Partial<Sibling>;

/**
 * The subset of a key's context that a client may cover. Receipts are spared, because their operations may be repeated,
 * and removals, because they wait for entries. A delete may be coordinated by an owner that has yet to get them, and
 * would take them away unseen.
 */
export function coverable(context: DotSet, siblings: readonly MaybeVersion[]): DotSet {
  return siblings.some(outlivesValue) ? contextWithout(context, siblings, siblings.filter(outlivesValue)) : context;
}

export type ValueType = CrdtType | 'value';

/** The types of the siblings' values. There are several only after concurrent writes of different types. */
export function typesIn(siblings: readonly Sibling[]): readonly ValueType[] {
  const types = siblings
    .filter((one) => !outlivesValue(one) && !isExpiryEntry(one))
    .map(({ version }) => headOf(version).crdtTag ?? 'value');
  return [...new Set(types)].filter((type) => type !== 'receipts');
}

export const isExpiryEntry = ({ version }: Sibling): boolean => isExpiryVersion(version);

export function contextWithout(
  context: DotSet,
  siblings: readonly MaybeVersion[],
  excluded: readonly MaybeVersion[],
): DotSet {
  const gone = dotSetOf(dotsOfSiblings(excluded));
  const others = siblings.filter(({ dot }) => hasDot(context, dot) && !hasDot(gone, dot));
  // `without` drops a floor as a whole, so dots of the other siblings may have gone with it.
  return addDots(without(context, gone), dotsOfSiblings(others));
}

/** Whether the sibling is a removal or a page of receipts, which stay when the value is deleted. */
export function outlivesValue({ version }: MaybeVersion): boolean {
  return version !== undefined && (isRemoval(version) || isReceiptPage(version));
}

/** Names a field, or a member in it, uniquely. */
export const entryName = (field: string, member: string | undefined): string =>
  member === undefined ? `:${field}` : `${field.length}:${field}${member}`;

const scratch = new ByteWriter();
/** The index of a kind is its number in an encoded entry. */
const KINDS = [
  'sum',
  'member',
  'register',
  'removal',
  'removal of a member',
  'expiry',
  'sum of several',
  'removed sums',
] as const;

function kindOf(entry: CrdtEntry): (typeof KINDS)[number] {
  if (entry.kind === 'removal' && entry.member !== undefined) return 'removal of a member';
  return entry.kind === 'sum' && entry.others.length > 0 ? 'sum of several' : entry.kind;
}

interface EntryTimes {
  readonly timestamp: Timestamp;
  readonly expiresMs?: number | undefined;
  /** Undefined if the value begins with this entry. */
  readonly sinceMs?: number | undefined;
  /** See {@link DecodedEntry.keptAtMs}. Only from folder format 10 on. */
  readonly keptAtMs?: number | undefined;
}

export function encodeEntry(crdtTag: CrdtType, entry: CrdtEntry, times: EntryTimes): Uint8Array {
  const { timestamp, sinceMs = 0, keptAtMs } = times;
  const isTombstone = entry.kind === 'removal' || entry.kind === 'removed sums';
  const out = scratch
    .reset()
    .varint(sinceMs)
    .u8(KINDS.indexOf(kindOf(entry)))
    .string(entry.field);
  writeRest(out, entry);
  if (keptAtMs !== undefined && !isTombstone) out.signed(keptAtMs - timestampMs(timestamp));
  const expiresMs = isTombstone ? undefined : times.expiresMs;
  const value = out.view();
  return encodeVersion({ timestamp, expiresMs, isTombstone, crdtTag, receipts: [], contentType: '', meta: [], value });
}

function writeRest(out: ByteWriter, entry: CrdtEntry): void {
  switch (entry.kind) {
    case 'sum':
      out.varint(entry.since).signed(entry.sum);
      if (entry.others.length > 0) writeSumStates(out, entry.others);
      return;
    case 'member':
      out.string(entry.member);
      return;
    case 'register':
      out.string(entry.json);
      return;
    case 'removal':
      if (entry.member !== undefined) out.string(entry.member);
      return writeDotSet(out, entry.seen);
    case 'removed sums':
      return writeSumStates(out, entry.states);
    case 'expiry':
  }
}

export function receiptsVersion(value: Uint8Array, timestamp: Timestamp, expiresMs: number): Uint8Array {
  const isTombstone = false;
  const crdtTag = 'receipts';
  return encodeVersion({ timestamp, expiresMs, isTombstone, crdtTag, receipts: [], contentType: '', meta: [], value });
}

function readEntry(source: ByteReader): CrdtEntry {
  const kind = KINDS[source.u8()];
  const field = source.string();
  switch (kind) {
    case 'sum':
      return { kind, field, since: source.varint(), sum: source.signed(), others: NO_STATES };
    case 'sum of several':
      return { kind: 'sum', field, since: source.varint(), sum: source.signed(), others: readSumStates(source) };
    case 'member':
      return { kind, field, member: source.string() };
    case 'register':
      return { kind, field, json: source.string() };
    case 'removal':
      return { kind, field, member: undefined, seen: readDotSet(source) };
    case 'removal of a member':
      return { kind: 'removal', field, member: source.string(), seen: readDotSet(source) };
    case 'expiry':
      return { kind, field: '' };
    case 'removed sums':
      return { kind, field, states: readSumStates(source) };
    default:
      throw new DecodeError('a part of an unknown kind');
  }
}
