import { actorIncarnation, actorMember, compareDots, type Dot, sameMember } from '../causality/dot.ts';
import { contiguousUpTo, type DotSet, floorIncarnation, hasDot } from '../causality/dot-set.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import {
  type DecodedEntry,
  decodeEntries,
  isRemovedSum,
  type ReceiptPage,
  type RemovedSums,
  type SumEntry,
} from './entries.ts';
import { LatestStates, type SumState } from './sum-states.ts';

/**
 * Whether the writer of the second dot may continue the sum of an `earlier` write. For a sum of its own, the clock must
 * have all that it has written since. A sum of a previous incarnation of its node must be retired (rule
 * agreed-retirement).
 */
export function mayContinue(causalClock: DotSet, { actor, counter }: Dot, earlier: Dot): boolean {
  if (earlier.actor === actor) return contiguousUpTo(causalClock, earlier) >= counter - 1;
  if (!sameMember(earlier.actor, actor) || earlier.actor > actor) return false;
  return floorIncarnation(causalClock, actorMember(actor)) >= actorIncarnation(actor) - 1;
}

/**
 * How many earlier sums of an actor and its node are kept apart. Older ones are added to the new sum, so that entries
 * stay small. The price: a removal whose client read them before that no longer finds them, and they stay.
 */
const OTHERS_MAX = 8;

/** The actor's sums after one more increment. `mine` are those that it may continue. */
export function incrementedSum(
  mine: readonly DecodedEntry[],
  { field, by, dot }: { readonly field: string; readonly by: number; readonly dot: Dot },
  receipts: readonly ReceiptPage[],
): SumEntry {
  const latest = mine.toSorted((a, b) => compareDots(lastDot(b), lastDot(a)));
  const own = latest[0]?.state;
  // A sum can overflow although the counter is small, if one node only adds and another only subtracts. Then a new one
  // begins.
  const earlier = own?.actor === dot.actor && Number.isSafeInteger(own.total + by) ? own : undefined;
  let sum = (earlier?.total ?? 0) + by;
  const others: SumState[] = [];
  for (const one of latest) {
    if (one.state === undefined || one.state === earlier || isRemovedSum(one)) continue;
    const both = sumOf([one], field) + sum;
    // Receipts name the sum that has their increment, so that sum must stay apart while its actor has any.
    const hasReceipts = receipts.some(({ sibling }) => sibling.dot.actor === one.state?.actor);
    if (others.length < OTHERS_MAX || hasReceipts || !Number.isSafeInteger(both)) others.push(one.state);
    else sum = both;
  }
  return { kind: 'sum', field, since: earlier?.since ?? dot.counter, sum, others };
}

const lastDot = ({ sibling: { dot }, state }: DecodedEntry): Dot =>
  state === undefined ? dot : { actor: state.actor, counter: state.upTo };

/**
 * Drops entries whose sums are all in later ones. Only a repair of damage brings such entries back (rule
 * compare-content).
 */
export function withoutSupersededSums(siblings: readonly Sibling[]): readonly Sibling[] {
  const sums = decodeEntries(siblings).entries.flatMap(({ sibling, entry, state }) =>
    state === undefined ? [] : { sibling, field: entry.field, state },
  );
  const begun = new Map<string, number>();
  const left = new Set<Sibling>();
  // The latest entry comes first where two have the same state of a sum.
  for (const { sibling, field, state } of sums.reverse().sort((a, b) => b.state.upTo - a.state.upTo)) {
    const name = `${state.actor} ${field}`;
    if (state.upTo >= (begun.get(name) ?? Number.POSITIVE_INFINITY)) continue;
    begun.set(name, state.since);
    left.add(sibling);
  }
  const gone = new Set(sums.flatMap(({ sibling }) => (left.has(sibling) ? [] : sibling)));
  return gone.size === 0 ? siblings : siblings.filter((sibling) => !gone.has(sibling));
}

/** The total of the field's sums, less removals. Exact, even if partial sums exceed the safe range. */
export function sumOf(entries: readonly DecodedEntry[], field: string): number {
  const numbers: number[] = [];
  for (const one of entries) {
    if (one.state === undefined || one.entry.field !== field || isRemovedSum(one)) continue;
    numbers.push(one.state.total);
    if (one.removed !== undefined) numbers.push(-one.removed.total);
  }
  return Number(numbers.reduce((sum, one) => sum + BigInt(one), 0n));
}

export interface RemovalContext {
  readonly causalClock: DotSet;
  /** The context that the client had seen. Undefined: it removes all that is there. */
  readonly context: DotSet | undefined;
  /** The states of sums that the client had seen. */
  readonly sums: readonly SumState[];
  /** Whether the remover's actor may continue the sum with this dot. If so, no other actor can have done so. */
  readonly continues: (dot: Dot) => boolean;
}

/**
 * The states of sums that a removal has to keep, because the sums have grown since its client saw them, or may have at
 * other owners. `isTargeted` chooses among the states that the client had seen: this owner may have yet to hear of
 * their sums.
 */
export function statesRemoved(
  entries: readonly DecodedEntry[],
  { causalClock, context, sums, continues }: RemovalContext,
  isTargeted: (state: SumState) => boolean,
): readonly SumState[] {
  const seen = new LatestStates(sums.filter(isTargeted));
  const current = new LatestStates(entries.flatMap(({ state = [] }) => state));
  const known = entries.flatMap(({ state, removed, sibling: { dot } }) => {
    if (state === undefined) return [];
    const isCovered = context === undefined || hasDot(context, dot);
    const taken = isCovered && !seen.has(state) ? state : seen.of(state);
    const isAgain = taken !== undefined && removed !== undefined && removed.upTo >= taken.upTo;
    // Only this actor can have continued its last sum, and the entry is covered.
    const hasGone = isCovered && removed === undefined && taken?.upTo === state.upTo && continues(dot);
    return taken === undefined || isAgain || hasGone ? [] : taken;
  });
  const unknown = seen.all.filter(
    (state) => current.of(state) === undefined && !hasDot(causalClock, { actor: state.actor, counter: state.upTo }),
  );
  return [...known, ...unknown];
}

/** The entry that records which states a removal has removed. It supersedes the `replaced` entries. */
export function removedSums(
  entries: readonly DecodedEntry[],
  states: readonly SumState[],
  field = '',
): { readonly entry: RemovedSums; readonly replaced: readonly Dot[] } {
  const latest = new LatestStates(states);
  const replaced = entries.filter(
    ({ entry }) =>
      entry.kind === 'removed sums' &&
      (field === '' || entry.field === field) &&
      entry.states.every((one) => latest.has(one)),
  );
  return {
    entry: { kind: 'removed sums', field, states: latest.all },
    replaced: replaced.map(({ sibling }) => sibling.dot),
  };
}
