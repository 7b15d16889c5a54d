import { dotsOf } from '../causality/container.ts';
import type { Dot } from '../causality/dot.ts';
import { type DotSet, dotSetOf, EMPTY_DOTS, hasDot, subtract } from '../causality/dot-set.ts';
import { type Sibling, siblingsIn } from '../causality/sibling-list.ts';
import { type Timestamp, timestampMs } from '../causality/timestamp.ts';
import { groupedBy } from '../lists.ts';
import { valuesIn } from '../versions/sibling-stats.ts';
import type { CrdtType } from '../versions/version.ts';
import { recordOfAttempt } from './attempt-record.ts';
import { effectiveEntries, hasSparedExpiry } from './deleted-expiry.ts';
import {
  type CrdtEntry,
  type DecodedEntries,
  type DecodedEntry,
  decodeEntries,
  encodeEntry,
  entryName,
  expiryOf,
  isValueEntry,
  isValueExpired,
  latestOf,
  latestSetterOf,
  ownState,
  setsExpiry,
  valuesOf,
} from './entries.ts';
import { type Expiry, expiryToCopy, removableAfterExpiry } from './expiry-entry.ts';
import { hiddenEntries } from './hidden-entries.ts';
import { type Operation, onlyRemoves, type Step } from './operation.ts';
import { type NewReceipt, pageWith } from './operation-receipts.ts';
import { BARE_FIELDS, fieldHash, fieldsOfAttempt, type ReceiptFields, UNCHECKED_FIELDS } from './receipt-list.ts';
import { LatestStates, type SumState } from './sum-states.ts';
import { incrementedSum, type RemovalContext, removedSums, statesRemoved, sumOf } from './sums.ts';

export interface OperationContext extends RemovalContext {
  /** The dot of the first new entry; those of the others follow it. */
  readonly dot: Dot;
  /** Entries with a later one are concurrent: the operation replaces none of them. */
  readonly timestamp: Timestamp;
  readonly nowMs: number;
  /** Infinite: never. Undefined: the value keeps its expiry. */
  readonly expiresMs: number | undefined;
  /** Undefined if the client does not retry the operation. */
  readonly receipt: NewReceipt | undefined;
}

/** The change that an operation makes to a key: `added` replaces the siblings that `covered` has. */
export interface OperationDelta {
  readonly covered: DotSet;
  /** Ascending. */
  readonly added: readonly Sibling[];
  /** The states of sums that the client has seen, with those that it has just made. */
  readonly sums: readonly SumState[];
  /** Sums that the client has added to without having seen all that is in them. Its context must not cover them. */
  readonly unseen: DotSet;
}

/** The key holds another type, or its new value would not fit into a number. Nothing is changed. */
export class OperationRejection extends Error {
  override readonly name = 'OperationRefusal';

  constructor(
    readonly reason: 'wrong-type' | 'too-large',
    message: string,
  ) {
    super(message);
  }
}

/** Applies an operation to a replica's siblings of the key. Errors: OperationRejection, DecodeError. */
export function applyOperation(
  siblings: readonly Sibling[],
  operation: Operation,
  ctx: OperationContext,
): OperationDelta {
  const { type, steps } = operation;
  const effective = effectiveEntries(siblings);
  const plainDots = dotsOf({ siblings: valuesIn(siblings) });
  const { entries, receipts } = decodeEntries(effective);
  const ofValue = entries.filter((one) => one.type === type && isValueEntry(one));
  const change = new DeltaBuilder(type, { entries: ofValue, receipts }, ctx, expiryOfOperation(ctx));
  for (const step of steps) change.applyStep(step);
  change.noteExpiry(onlyRemoves(operation) && !hasSparedExpiry(siblings, type, ctx.nowMs));
  if (plainDots.length > 0) change.storeNevers(siblingsIn(effective, plainDots));
  change.noteReceipts(steps);
  change.noteRemovedSums(entries);
  const sums = new LatestStates([...ctx.sums, ...change.counted]).all;
  // A tombstone may count as an entry, but it has to stay for attempts that have yet to arrive.
  const covered = subtract(dotSetOf(change.covered), plainDots);
  return { covered, added: change.added, sums, unseen: dotSetOf(change.unseen) };
}

function expiryOfOperation({ timestamp, nowMs, expiresMs }: OperationContext): Expiry {
  const keptAtMs = expiresMs === undefined ? nowMs : undefined;
  return { timestamp, expiresMs: Number.isFinite(expiresMs) ? expiresMs : undefined, keptAtMs };
}

/** Collects the entries that the steps of one operation replace and add. */
class DeltaBuilder {
  readonly covered: Dot[] = [];
  readonly added: Sibling[] = [];
  /** States of sums that the client has made, and has seen all of. */
  readonly counted: SumState[] = [];
  /** Sums that the client has added to without having seen all of them. */
  readonly unseen: Dot[] = [];
  /** By `RemovedSums.field`. */
  private readonly removedStates = new Map<string, SumState[]>();
  /** The entries that the key has and that have not expired, by field. */
  private readonly fields = new Map<string, FieldEntries>();
  /** The entries of expired values, by field. They count only for removals. */
  private readonly expiredFields = new Map<string, FieldEntries>();
  /** The entries that have not expired, with those for the expiry. */
  private readonly current: readonly DecodedEntry[];
  /** When the value of the new entries began. Undefined: at their timestamp, or no entry of it expires. */
  private readonly sinceMs: number | undefined;
  /** The same for the entries that always record it: see {@link recordsBeginning}. */
  private readonly beganMs: number | undefined;
  private readonly increments: ReceiptFields[] = [];
  /** The entries that the steps have replaced or removed, except the sums that they continue. */
  private readonly replaced: DecodedEntry[] = [];
  private removesUnseen = false;
  private hidden: ReadonlySet<Sibling> | undefined;
  private readonly hashes = new Set<number>();

  constructor(
    private readonly type: CrdtType,
    private readonly before: DecodedEntries,
    private readonly ctx: OperationContext,
    /** That of the new entries. */
    private readonly expiry: Expiry,
  ) {
    const { nowMs } = ctx;
    const all = valuesOf(before.entries);
    const current = all.filter((value) => !isValueExpired(value, nowMs)).flat();
    this.current = current;
    for (const one of current) if (one.entry.kind !== 'expiry') this.field(one.entry.field).entries.push(one);
    // The last of these entries stays, to expire entries that only other owners have.
    const expired = beyondLimit(all.filter((value) => isValueExpired(value, nowMs - EXPIRY_GRACE_MS)));
    const last = latestSetterOf(expired)?.sibling;
    for (const { sibling } of expired) if (sibling !== last) this.covered.push(sibling.dot);
    const ended = all.filter((value) => isValueExpired(value, nowMs));
    for (const one of ended.flatMap(removableAfterExpiry))
      if (one.sibling !== last) this.field(one.entry.field, this.expiredFields).entries.push(one);
    const endedMs = expiryOf(ended.at(-1) ?? []);
    // An entry whose owner had missed the expiry names the beginning of the previous value.
    const beginningOf = ({ sinceMs }: DecodedEntry): number => Math.max(sinceMs, endedMs ?? 0);
    const beganMs = current[0] === undefined ? endedMs : beginningOf(current[0]);
    // The timestamp may be that of the read before the write. An entry that began then would revive the expired value.
    const isLate = beganMs !== undefined && beganMs > timestampMs(ctx.timestamp);
    this.sinceMs = isLate || current.some(({ expiresMs }) => expiresMs !== undefined) ? beganMs : undefined;
    const recorded = current.filter(({ entry }) => recordsBeginning(type, entry)).map(beginningOf);
    this.beganMs = recorded.length === 0 ? this.sinceMs : Math.min(this.sinceMs ?? Infinity, ...recorded);
  }

  applyStep(step: Step): void {
    switch (step.kind) {
      case 'remove':
        return this.remove(step.field, step.member);
      case 'increment':
        return this.increment(step);
      case 'add':
        this.replace(this.ofKind(step.field, 'member').withMember(step.member));
        this.add({ kind: 'member', field: step.field, member: step.member });
        return;
      case 'assign':
        this.replace(this.ofKind(step.field, 'register').entries);
        this.add({ kind: 'register', field: step.field, json: step.json });
        return;
      default:
        step satisfies never;
    }
  }

  /** Call it after all steps. `isRemoval`: the operation only removes, and ends no expiry that a delete has left. */
  noteExpiry(isRemoval: boolean): void {
    if (setsExpiry(this.expiry)) return this.addExpiryEntry(this.expiry);
    if (isRemoval && this.covered.length + this.added.length === 0) return;
    const copy = expiryToCopy(this.current);
    if (copy !== undefined) this.addExpiryEntry(copy);
    // This entry only records the beginning, as the sums of a counter do.
    if (!isRemoval && this.type !== 'counter') this.addExpiryEntry(this.expiry);
  }

  /** The "never" that a tombstone counts as depends on entries that the operation may replace (rule deletes-end-expiry). */
  storeNevers(nevers: readonly Sibling[]): void {
    if (setsExpiry(this.expiry)) return;
    for (const { version } of nevers) this.addVersion(version);
    const setters = this.current.filter((one) => one.entry.kind === 'expiry' && setsExpiry(one));
    const never = setters.find(({ sibling }) => nevers.includes(sibling));
    // An entry that records an earlier beginning must stay (rule expiry-names-beginning).
    if (never !== undefined) for (const one of setters) if (one.sinceMs >= never.sinceMs) this.cover(one);
  }

  /** A setter's entry replaces all earlier ones. One that keeps the expiry replaces only its like. */
  private addExpiryEntry(expiry: Expiry): void {
    const entries = this.current.filter(({ entry }) => entry.kind === 'expiry');
    const alike = entries.filter((one) => setsExpiry(one) === setsExpiry(expiry));
    if (alike.some(({ timestamp }) => timestamp > expiry.timestamp)) return;
    for (const one of setsExpiry(expiry) ? entries : alike) this.cover(one);
    this.add({ kind: 'expiry', field: '' }, expiry);
  }

  /** Call it after all entries are added. */
  noteReceipts(steps: readonly Step[]): void {
    const { dot, timestamp, receipt, nowMs } = this.ctx;
    if (receipt === undefined) return;
    const fields = [...this.increments, ...this.fieldsForTwins(steps, receipt)];
    const write = { dot, dots: this.added.length, timestamp, nowMs, receipt };
    const { version, replaced } = pageWith(this.before.receipts, write, fields.length === 0 ? [BARE_FIELDS] : fields);
    this.covered.push(...replaced);
    this.addVersion(version);
  }

  /** An operation that also removes what this owner lacks records no attempt: it cannot name all that it replaces. */
  private fieldsForTwins(steps: readonly Step[], { standing }: NewReceipt): readonly ReceiptFields[] {
    if (standing === undefined || steps.every(({ kind }) => kind === 'increment')) return [];
    if (standing === 'unchecked') return [UNCHECKED_FIELDS];
    const writesTwins = steps.some(({ kind }) => kind === 'add' || kind === 'assign');
    if (!writesTwins || this.removesUnseen || this.removedStates.size > 0) return [];
    return [fieldsOfAttempt(recordOfAttempt(this.ctx.timestamp, this.replaced, this.before.receipts))];
  }

  private remove(field: string, member: string | undefined): void {
    const { context, causalClock } = this.ctx;
    const held = [this.field(field, this.expiredFields), this.field(field)];
    const entries = held.flatMap((one) => (member === undefined ? one.entries : one.withMember(member)));
    for (const one of entries)
      if ((context === undefined || hasDot(context, one.sibling.dot)) && this.cover(one)) this.replaced.push(one);
    if (member === undefined) this.noteStates(field, entries);
    const seen = context === undefined ? EMPTY_DOTS : subtract(context, causalClock);
    if (seen.length === 0) return;
    this.removesUnseen = true;
    this.add({ kind: 'removal', field, member, seen });
  }

  private noteStates(field: string, entries: readonly DecodedEntry[]): void {
    const hash = fieldHash(field);
    const held = new LatestStates(entries.flatMap(({ state = [] }) => state));
    for (const state of statesRemoved(entries, this.ctx, (one) => one.field === hash)) {
      const name = held.of(state) === undefined ? entryName(field, undefined) : '';
      const states = this.removedStates.get(name);
      if (states === undefined) this.removedStates.set(name, [state]);
      else states.push(state);
    }
  }

  /** Call it last: the entries that it adds must not be among those that the client's context covers. */
  noteRemovedSums(entries: readonly DecodedEntry[]): void {
    const earlier = entries.filter(({ entry }) => entry.kind === 'removed sums');
    for (const [field, states] of this.removedStates) {
      const { entry, replaced } = removedSums(earlier, states, field);
      this.covered.push(...replaced);
      this.add(entry);
    }
  }

  /** Continues this actor's last sum, and takes over its other sums and those of its previous incarnations. */
  private increment({ field, by }: Step & { readonly kind: 'increment' }): void {
    const { context, dot } = this.ctx;
    const sums = this.ofKind(field, 'sum').left;
    const total = sumOf(sums, field) + by;
    if (!Number.isSafeInteger(total) && Math.sign(total) === Math.sign(by))
      throw new OperationRejection('too-large', `the counter would be ${total}`);
    const mine = sums.filter(({ sibling }) => this.ctx.continues(sibling.dot));
    for (const one of mine) this.cover(one);
    const hash = fieldHash(field);
    // Hash and first dot name a sum. If two fields' hashes collide, the second sum begins with its own entry's dot.
    const first = this.hashes.has(hash) ? { ...dot, counter: dot.counter + this.added.length } : dot;
    this.hashes.add(hash);
    const entry = incrementedSum(mine, { field, by, dot: first }, this.before.receipts);
    const continued = mine.find(({ state }) => state?.actor === dot.actor && state.since === entry.since)?.state;
    this.increments.push({ by, field: hash, since: entry.since, previous: continued?.upTo ?? dot.counter - 1 });
    // A sum that a later operation has written still says of the expiry what that has said.
    const sibling = this.add(entry, latestOf(mine.filter((one) => this.isLater(one))));
    if (context === undefined || mine.every((one) => hasDot(context, one.sibling.dot)))
      this.counted.push(ownState(sibling.dot, entry), ...entry.others);
    else this.unseen.push(sibling.dot);
  }

  private field(name: string, fields = this.fields): FieldEntries {
    let field = fields.get(name);
    if (field === undefined) {
      field = new FieldEntries();
      fields.set(name, field);
    }
    return field;
  }

  /** Errors: OperationRejection, if the field holds something else. */
  private ofKind(name: string, kind: keyof typeof BEGINNINGS): FieldEntries {
    const field = this.field(name);
    const other = field.kindLeft((one) => one.entry.kind === kind || !this.isHidden(one));
    if (other === undefined || other === kind) return field;
    const message = `the field ${JSON.stringify(name)} holds a ${NAMES[other]}, not a ${NAMES[kind]}`;
    throw new OperationRejection('wrong-type', `${message}: remove the field, and begin it with ${BEGINNINGS[kind]}`);
  }

  private isHidden({ sibling }: DecodedEntry): boolean {
    this.hidden ??= hiddenEntries(this.before);
    return this.hidden.has(sibling);
  }

  private replace(entries: readonly DecodedEntry[]): void {
    for (const one of entries) if (!this.isLater(one) && this.cover(one)) this.replaced.push(one);
  }

  private isLater({ timestamp }: DecodedEntry): boolean {
    return timestamp > this.ctx.timestamp;
  }

  /** False if an earlier step has covered it. */
  private cover(one: DecodedEntry): boolean {
    const { gone } = this.field(one.entry.field);
    if (gone.has(one)) return false;
    gone.add(one);
    this.covered.push(one.sibling.dot);
    return true;
  }

  private add(entry: CrdtEntry, { timestamp, expiresMs, keptAtMs } = this.expiry): Sibling {
    const sinceMs = recordsBeginning(this.type, entry) ? this.beganMs : this.sinceMs;
    return this.addVersion(encodeEntry(this.type, entry, { timestamp, expiresMs, sinceMs, keptAtMs }));
  }

  private addVersion(version: Uint8Array): Sibling {
    const { actor, counter } = this.ctx.dot;
    const sibling = { dot: { actor, counter: counter + this.added.length }, version };
    this.added.push(sibling);
    return sibling;
  }
}

/**
 * Whether the entry records when its value began even if nothing expires. These are the entries that decide the expiry.
 * An earlier operation with a TTL may still arrive. If that TTL had passed before the latest entry began, the value would
 * split in two, and its older half would expire (rule expiry-names-beginning).
 */
const recordsBeginning = (type: CrdtType, { kind }: CrdtEntry): boolean =>
  kind === 'expiry' || (kind === 'sum' && type === 'counter');

/** Limits for the expired values of a key: all stay for this long, and older ones up to this size. */
const EXPIRY_GRACE_MS = 60_000;
const EXPIRED_BYTES_MAX = 16 * 1024;

/**
 * The entries of expired values for which there is no room, given those values in their order.
 *
 * An owner that has not been heard may have prolonged a value, so it is dropped only once its expiry is stable (rule
 * drop-on-proof). But during an outage, a key with a short TTL may begin thousands of values. The first always
 * stays, since the absent owner knew it. So does the last, since this owner may be the one that was absent.
 */
function beyondLimit(expired: readonly (readonly DecodedEntry[])[]): readonly DecodedEntry[] {
  const between = expired.slice(1, -1);
  let bytes = 0;
  const last = between.findLastIndex((value) => {
    for (const { sibling } of value) bytes += sibling.version.length;
    return bytes > EXPIRED_BYTES_MAX;
  });
  return between.slice(0, last + 1).flat();
}

const NAMES: Readonly<Record<CrdtEntry['kind'], string>> = {
  sum: 'counter',
  member: 'set',
  register: 'value',
  removal: 'removal',
  'removed sums': 'removal',
  expiry: 'expiry',
};

const BEGINNINGS = {
  sum: '{"increment":0} instead of a number',
  member: '{"add":[...]} instead of a list',
  register: 'a value',
};

/** Linear searches for a member before an index is built, which costs more than a few searches. */
const SEARCHES_MAX = 8;

class FieldEntries {
  readonly entries: DecodedEntry[] = [];
  readonly gone = new Set<DecodedEntry>();
  private searches = 0;
  private byMember: ReadonlyMap<string | undefined, DecodedEntry[]> | undefined;
  private kind: { readonly left: CrdtEntry['kind'] | undefined } | undefined;

  /** The entries that the operation has not covered. */
  get left(): readonly DecodedEntry[] {
    return this.entries.filter((one) => !this.gone.has(one));
  }

  /** The kind of the latest entry that is left, and counts. Call it after all removals. */
  kindLeft(counts: (one: DecodedEntry) => boolean): CrdtEntry['kind'] | undefined {
    this.kind ??= { left: latestOf(this.left.filter(counts))?.entry.kind };
    return this.kind.left;
  }

  withMember(member: string): readonly DecodedEntry[] {
    if (this.searches++ < SEARCHES_MAX)
      return this.entries.filter(({ entry }) => entry.kind === 'member' && entry.member === member);
    this.byMember ??= groupedBy(this.entries, ({ entry }) => (entry.kind === 'member' ? entry.member : undefined));
    return this.byMember.get(member) ?? [];
  }
}
