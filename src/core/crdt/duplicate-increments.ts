/**
 * Finds increments that several owners have applied, because each got the operation before it knew of the others.
 *
 * Law: of all attempts of one increment, exactly one counts, or none once a removal has taken any of them.
 *
 * The sums keep every attempt, because a removal names the totals that its client saw. Reads subtract the duplicates.
 */

import type { Actor } from '../causality/dot.ts';
import type { Sibling } from '../causality/sibling-list.ts';
import { groupedBy } from '../lists.ts';
import type { DecodedEntries, DecodedEntry } from './entries.ts';
import { fieldHash, type OperationReceipt, repeatedReceipts } from './receipt-list.ts';
import { sumOf } from './sums.ts';

/** An increment as one actor has applied it. */
export interface AppliedIncrement {
  readonly actor: Actor;
  readonly receipt: OperationReceipt;
  /** The page that has the receipt. */
  readonly page: Sibling;
}

export interface Duplicate extends AppliedIncrement {
  /** The page of the attempt that counts instead, or that a removal has taken. */
  readonly original: Sibling;
}

const NONE: readonly never[] = [];

/** The total of the field's sums, with each increment counted once. `duplicates` has those of the whole key. */
export function totalOf(
  entries: readonly DecodedEntry[],
  field: string,
  duplicates: readonly AppliedIncrement[],
): number {
  const hash = fieldHash(field);
  const sums = entries.filter(({ entry }) => entry.field === field);
  // A receipt of 0.5.0 has only the hash, so it stands for every field with that hash.
  const isInField = (one: AppliedIncrement): boolean =>
    one.receipt.field === hash && (one.receipt.since === undefined || sums.some((sum) => isInSum(sum, one)));
  return duplicates.reduce((total, one) => (isInField(one) ? total - one.receipt.by : total), sumOf(sums, field));
}

/** The attempts that are in the sums, but must not count. */
export function duplicateIncrements({ entries, receipts }: DecodedEntries): readonly Duplicate[] {
  if (receipts.length < 2 || !entries.some(({ entry }) => entry.kind === 'sum')) return NONE;
  const all = repeatedReceipts(receipts).map(
    ({ page: { sibling }, receipt }): AppliedIncrement => ({ actor: sibling.dot.actor, receipt, page: sibling }),
  );
  if (all.length === 0) return NONE;
  const sums = groupedBy(entries, ({ state }) => state?.field);
  return attemptsByIncrement(all).flatMap((attempts) => {
    const counted = attempts.filter((one) => sums.get(one.receipt.field)?.some((sum) => isInSum(sum, one)));
    const original = attempts.find((one) => !counted.includes(one)) ?? attempts[0];
    if (original === undefined) return [];
    return counted.filter((one) => one !== original).map((one) => ({ original: original.page, ...one }));
  });
}

/** An operation may increment several fields with one hash. Each attempt has their receipts in the same order. */
function attemptsByIncrement(all: readonly AppliedIncrement[]): readonly (readonly AppliedIncrement[])[] {
  const increments: AppliedIncrement[][] = [];
  for (const ofHash of groupedBy(all, ({ receipt }) => `${receipt.fingerprint} ${receipt.field}`).values()) {
    // A repair of damage may have brought back an earlier state of a page.
    const distinct = ofHash.filter((one, i) => ofHash.findIndex((other) => isSame(one, other)) === i);
    const placeOf = (one: AppliedIncrement): number =>
      distinct.filter((other) => isOneAttempt(one, other)).indexOf(one);
    increments.push(...groupedBy(distinct, placeOf).values());
  }
  return increments;
}

const isOneAttempt = (a: AppliedIncrement, b: AppliedIncrement): boolean =>
  a.actor === b.actor && a.receipt.counter === b.receipt.counter;

const isSame = (a: AppliedIncrement, b: AppliedIncrement): boolean =>
  isOneAttempt(a, b) && a.receipt.since === b.receipt.since;

/** Whether the sum has the increment, and no removal has taken it. */
export function isInSum({ state, removed }: DecodedEntry, { actor, receipt }: AppliedIncrement): boolean {
  const { counter, field, since } = receipt;
  if (state?.actor !== actor || state.field !== field) return false;
  const isNamed = since === undefined ? state.since <= counter : state.since === since;
  return isNamed && counter <= state.upTo && counter > (removed?.upTo ?? 0);
}
