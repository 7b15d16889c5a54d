/**
 * What one key may hold, for a client that waits for each response. It is written from the manual, and knows only what
 * responses have said, and {@link Leftovers.removesUnseen}.
 *
 * A key is a list of items: values, increments, members of sets, fields of maps. While every write is acknowledged
 * without fallbacks, the list is exact, as in a map in memory. Any other write leaves items in doubt, which a read may
 * show or not, until the replicas have converged.
 */

/** Numbers of one field add up. Each string is an element of its own. */
export interface Item {
  readonly field: string;
  readonly value: string | number;
}

/** The range in which an expiry lies, in ms since 1970. Infinity: never. */
export interface Expiry {
  readonly fromMs: number;
  readonly toMs: number;
}

/** When a request was sent, and when it ended. "A single server" (docs/guarantees.md) may apply it at any moment in between. */
export interface Period {
  readonly sentMs: number;
  readonly doneMs: number;
}

/** A write, as a map in memory would apply it. All attempts at one write share this object. */
export interface Write {
  readonly removes: (item: Item) => boolean;
  readonly adds: readonly Item[];
  /** The write deletes a counter, set or map, whose expiry outlasts any other removal of its items. */
  readonly endsExpiry?: boolean;
}

/** One request for a write that may have been applied. */
export interface Attempt {
  /** `exact`: acknowledged without fallbacks. `read one owner`: the same, with `r=1`. */
  readonly outcome: 'exact' | 'read one owner' | 'owner and fallbacks' | 'only fallbacks' | 'unknown';
  /** The new expiry of the whole key. Undefined: it stays. */
  readonly expiry: Expiry | undefined;
  /** The expiry may also stay, since the client does not know whether the bucket has a `ttl`. */
  readonly mayKeepExpiry?: boolean;
  readonly period: Period;
}

/** What an abandoned attempt may do after its retry was acknowledged (docs/reference/retries.md). */
export interface Leftovers {
  /** The write is to a set or map, whose element can return if the attempts have replaced different entries. */
  readonly hasElements: boolean;
  /**
   * Whether the write also removes a member, at an owner that had not received all writes that the removal had seen.
   * Its additions can then return. An attempt that begins late makes this true afterwards.
   */
  readonly removesUnseen: () => boolean;
}

/** Nothing is judged this close to an expiry. */
export const MARGIN_MS = 1000;
export const NEVER: Expiry = { fromMs: Number.POSITIVE_INFINITY, toMs: Number.POSITIVE_INFINITY };

/** How far an item is known to have spread, ascending. */
const STORED = { perhaps: 0, somewhere: 1, majority: 2, allOwners: 3 } as const;

interface Entry extends Item {
  readonly write: Write | undefined;
  stored: number;
  /** `eventually`: once the replicas have converged. */
  removed: 'no' | 'perhaps' | 'eventually';
  expiry: Expiry;
  /** No read may show the item while this is false. Default: true. */
  readonly isPossible?: () => boolean;
}

/** An expiry that the key may have. */
interface KeyExpiry {
  readonly expiry: Expiry;
  /** Whether a majority has it, if any owner does. Only then is an exact write sure to replace it. */
  readonly isKnown: boolean;
}

const NO_EXPIRY: KeyExpiry = { expiry: NEVER, isKnown: true };

type Returning = Item & Pick<Entry, 'isPossible'>;

export class Reference {
  private entries: Entry[] = [];
  /** What an operation without a `ttl` may keep. An empty set or map has an expiry too (docs/data-types.md). */
  private expiries: readonly KeyExpiry[] = [NO_EXPIRY];
  /** Writes that have taken effect for good: their retries change nothing. */
  private readonly applied = new Set<Write>();
  /** The other writes that may have been applied, and whether they were acknowledged. */
  private readonly inDoubt = new Map<Write, boolean>();
  /** Attempts with an unknown outcome, which may take effect after later writes. */
  private pending: (readonly [Write, Attempt])[] = [];
  /** The writes since the replicas have converged. */
  private recent: Write[] = [];
  /** The items on which they have converged. */
  private converged: readonly Item[] = [];
  /** The members and fields that an abandoned attempt may have stored a second time. */
  private readonly duplicates: Item[] = [];
  /** Whether a write may have read no majority. For the rest of a run, the key then hides no duplicate. */
  private hasUncheckedWrite = false;

  /**
   * Applies a write whose retry was exact, and has followed its earlier attempts directly. The write takes effect once,
   * within `attempt.period`, whenever those attempts appear. `leftovers` is what they may still do.
   */
  applyRetried(write: Write, attempt: Attempt, leftovers: Leftovers): void {
    const mayReturn = write.adds.flatMap((item): Returning | [] => {
      if (typeof item.value === 'number' || !leftovers.hasElements) return [];
      this.duplicates.push(item);
      if (this.hasUncheckedWrite || this.mayDiffer(write, item)) return item;
      return { ...item, isPossible: leftovers.removesUnseen };
    });
    this.apply(write, attempt);
    this.allowReturn(mayReturn, this.expiryOfItems(attempt));
  }

  private allowReturn(items: readonly Returning[], expiry: Expiry): void {
    const doubt = { write: undefined, stored: STORED.perhaps, removed: 'perhaps', expiry } as const;
    this.entries.push(...items.map((item) => ({ ...item, ...doubt })));
  }

  /** Whether two owners may hold different entries in the place of the item that the write adds. */
  private mayDiffer(write: Write, item: Item): boolean {
    const isReplaced = (other: Item): boolean => isPartOf(other, item) || write.removes(other);
    const converged = this.converged.filter(isReplaced);
    return this.recent.some(({ adds, removes }) => adds.some(isReplaced) || converged.some(removes));
  }

  apply(write: Write, attempt: Attempt): void {
    const { outcome, period } = attempt;
    if (this.applied.has(write) && outcome === 'exact') return;
    this.recent.push(write);
    if (outcome !== 'exact' && outcome !== 'read one owner') {
      this.hasUncheckedWrite = true;
      this.allowReturn(this.duplicates.splice(0), { ...NEVER, fromMs: 0 });
    }
    const isRetry = this.mayBeApplied(write);
    // An item that no majority has may arrive after this write, and then shares its expiry.
    this.entries = this.entries.filter((entry) => entry.stored < STORED.majority || !isExpired(entry, period));
    const own = this.entries.filter((entry) => entry.write === write && !this.applied.has(write));
    this.dropExpiries(period);
    this.change(write, isRetry ? { ...attempt, outcome: 'unknown' } : attempt);
    const isAcknowledged = outcome !== 'unknown' && !this.applied.has(write);
    const acknowledged = outcome === 'exact' || outcome === 'read one owner' ? STORED.majority : STORED.somewhere;
    const stored = isAcknowledged ? acknowledged : STORED.perhaps;
    const expiry = this.expiryOfItems(attempt);
    for (const entry of own) {
      entry.stored = Math.max(entry.stored, stored);
      entry.expiry = hullOf([entry.expiry, expiry]);
    }
    if (own.length === 0) {
      // The items of an earlier attempt may have expired already.
      const added = { write, stored: isRetry ? STORED.perhaps : stored, removed: 'no', expiry } as const;
      this.entries.push(...write.adds.map((item) => ({ ...item, ...added })));
    }
    for (const [late, its] of this.pending) if (late !== write) this.change(late, { ...its, period });
    if (outcome === 'unknown') this.pending.push([write, attempt]);
    if (outcome === 'exact') this.applied.add(write);
    else this.inDoubt.set(write, isAcknowledged || this.inDoubt.get(write) === true);
  }

  /** An expiry ends with its value. The next value begins without one. */
  private dropExpiries(period: Period): void {
    if (this.expiries.some((one) => mayBeExpired(one, period)))
      this.expiries = [NO_EXPIRY, ...this.expiries.filter((one) => one !== NO_EXPIRY && !isExpired(one, period))];
  }

  /** The expiry of the items that the attempt has just added. */
  private expiryOfItems({ outcome, expiry, mayKeepExpiry }: Attempt): Expiry {
    if (expiry !== undefined && !mayKeepExpiry) return expiry;
    // An attempt with an unknown outcome may begin after the value has expired.
    return hullOf([...this.expiries.map((one) => one.expiry), ...(outcome === 'unknown' ? [NEVER] : [])]);
  }

  mayBeApplied(write: Write): boolean {
    return this.applied.has(write) || this.inDoubt.has(write);
  }

  isApplied(write: Write): boolean {
    return this.applied.has(write);
  }

  /** Whether a read has only one right result. */
  isExact(period: Period): boolean {
    const { certain, possible } = this.visible(period, false);
    return certain.length === possible.length;
  }

  mayHold(isWanted: (item: Item) => boolean, period: Period): boolean {
    return this.visible(period, false).possible.some(isWanted);
  }

  /** Why the key cannot exist now, or cannot be missing. Undefined if it can. */
  checkPresence(exists: boolean, period: Period): string | undefined {
    const { certain, possible } = this.visible(period, false);
    if (exists) return possible.length === 0 ? 'the key exists, but should not' : undefined;
    return certain.length > 0 ? `the key is missing, but should have ${describe(certain)}` : undefined;
  }

  /** Why a read cannot show these items, and this expiry if it shows one. Undefined if it can. */
  check(shown: readonly Item[], expiry: Expiry | undefined, period: Period, hasConverged = false): string | undefined {
    const { certain, possible } = this.visible(period, hasConverged);
    const lost = certain.filter((entry) => !shown.some((item) => isPartOf(entry, item)));
    if (lost.length > 0) return `lost: ${describe(lost)}`;
    for (const item of shown) {
      const parts = possible.filter((entry) => isPartOf(entry, item));
      if (parts.length === 0) return `should be gone: ${describe([item])}`;
      if (typeof item.value === 'number' && !sumsOf(parts, certain).has(item.value))
        return `wrong sum: ${describe([item])}, of ${describe(parts)}`;
      const { fromMs, toMs } = hullOf(parts.map((entry) => entry.expiry));
      if (expiry !== undefined && (expiry.toMs < fromMs - MARGIN_MS || expiry.fromMs > toMs + MARGIN_MS))
        return `wrong expiry: in ${expiry.fromMs - period.doneMs} ms, but should be in ${fromMs - period.doneMs} to ${toMs - period.doneMs} ms`;
    }
    return undefined;
  }

  /** Ends all doubt: the replicas have converged on these items, which {@link check} has allowed. */
  converge(shown: readonly Item[], expiry: Expiry | undefined): void {
    const hasSiblings = new Set(shown.filter(({ field }) => field === VALUE).map(({ value }) => value)).size > 1;
    this.entries = shown.map((item) => ({
      ...item,
      write: undefined,
      stored: STORED.allOwners,
      // Last write wins drops all siblings but one, if the bucket changes to it.
      removed: hasSiblings && item.field === VALUE ? 'perhaps' : 'no',
      expiry: expiry ?? hullOf(this.possibleEntries.filter((one) => isPartOf(one, item)).map((one) => one.expiry)),
    }));
    this.expiries = (expiry ? [{ expiry }] : this.expiries).map((one) => ({ ...one, isKnown: true }));
    for (const [write, isAcknowledged] of this.inDoubt) if (isAcknowledged) this.applied.add(write);
    this.inDoubt.clear();
    this.pending = [];
    this.recent = [];
    this.converged = shown;
  }

  /** Applies a write to the earlier items. Only an exact write is sure to have seen those that a majority has. */
  private change({ removes, endsExpiry }: Write, { outcome, expiry, mayKeepExpiry, period }: Attempt): void {
    const hasSeen = (entry: Entry): boolean => outcome === 'exact' && entry.stored >= STORED.majority;
    // An item that a delete has missed stays without the expiry that the delete has seen.
    const next = endsExpiry ? NEVER : expiry;
    this.entries = this.entries.filter((entry) => !(removes(entry) && hasSeen(entry)));
    for (const entry of this.entries) {
      const hasReadOwner = outcome === 'owner and fallbacks' || outcome === 'read one owner';
      const isReplaced = removes(entry) && hasReadOwner && entry.stored === STORED.allOwners;
      const mayBeGone = removes(entry) || (expiry !== undefined && mayBeExpired(entry, period));
      if (isReplaced) entry.removed = 'eventually';
      else if (mayBeGone && entry.removed === 'no') entry.removed = 'perhaps';
      if (next !== undefined) entry.expiry = hasSeen(entry) && !mayKeepExpiry ? next : hullOf([entry.expiry, next]);
    }
    if (next === undefined) return;
    const kept = this.expiries.filter(({ isKnown }) => !isKnown || outcome !== 'exact' || mayKeepExpiry);
    this.expiries = [...kept, { expiry: next, isKnown: outcome === 'exact' || endsExpiry === true }];
  }

  private get possibleEntries(): readonly Entry[] {
    return this.entries.filter(({ isPossible }) => isPossible?.() ?? true);
  }

  /** The items that a read without fallbacks must show, and those that it may. */
  private visible(period: Period, hasConverged: boolean) {
    const needed = hasConverged ? STORED.somewhere : STORED.majority;
    const possible = this.possibleEntries.filter(
      (entry) => !isExpired(entry, period) && !(hasConverged && entry.removed === 'eventually'),
    );
    const certain = possible.filter(
      (entry) => entry.stored >= needed && entry.removed === 'no' && !mayBeExpired(entry, period),
    );
    return { certain, possible };
  }
}

/** The field of plain values. */
export const VALUE = 'value';

const isExpired = ({ expiry }: Entry | KeyExpiry, { sentMs }: Period): boolean => sentMs > expiry.toMs + MARGIN_MS;
const mayBeExpired = ({ expiry }: Entry | KeyExpiry, { doneMs }: Period): boolean =>
  doneMs >= expiry.fromMs - MARGIN_MS;

const isPartOf = (entry: Item, item: Item): boolean =>
  entry.field === item.field && (typeof item.value === 'number' || entry.value === item.value);

export const hullOf = (expiries: readonly Expiry[]): Expiry => ({
  fromMs: Math.min(...expiries.map(({ fromMs }) => fromMs)),
  toMs: Math.max(...expiries.map(({ toMs }) => toMs)),
});

/** The sums of all certain increments with any of the others. */
function sumsOf(increments: readonly Entry[], certain: readonly Entry[]): ReadonlySet<number> {
  let sums = new Set([0]);
  for (const entry of increments) {
    const added = [...sums].map((sum) => sum + Number(entry.value));
    sums = new Set(certain.includes(entry) ? added : [...sums, ...added]);
  }
  return sums;
}

const describe = (items: readonly Item[]): string =>
  items
    .slice(-12)
    .map(({ field, value }) => `${field}=${value}`)
    .join(' ');
