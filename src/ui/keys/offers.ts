/** Suggested replacements for conflicting values. None is automatic: only the user knows what the values mean. */

import { type Draft, EMPTY, haveSameContent, latestExpiry } from './draft.ts';
import { mergeSets, mergeTexts } from './merge-texts.ts';
import { isSet } from './redis-collection.ts';
import { indented, inOneLine } from './value-text.ts';

export interface Offer {
  readonly name: string;
  readonly draft: Draft;
  /** The places at which the merged values contradict each other. */
  readonly clashes: readonly string[];
}

/**
 * `sides`: the oldest first. `base`: the value that the user began with. `isAncestor`: whether all sides are known to
 * descend from it. Undefined unless all are objects, or all are lists.
 */
export function mergeOffer(sides: readonly Draft[], base: Draft | undefined, isAncestor = true): Offer | undefined {
  const texts = sides.flatMap(({ value }) => value ?? []);
  const newest = texts.at(-1);
  if (newest === undefined || texts.length < 2 || texts.length < sides.length) return undefined;
  const areSets = sides.concat(base ?? []).every(({ contentType, value }) => isSet(contentType, value));
  const merged = (areSets ? mergeSets : mergeTexts)(texts, base?.value, isAncestor);
  if (merged === undefined) return undefined;
  const { text, clashes } = merged;
  const value = newest.trim().includes('\n') ? (indented(text) ?? text) : inOneLine(text, newest);
  const name = texts.every((text) => text.trim().startsWith('{'))
    ? 'All fields, the newest of each'
    : `${texts.length === 2 ? 'Both' : 'All'} lists joined`;
  return { name, clashes, draft: { ...blankFor(sides, base, isAncestor), value } };
}

/**
 * The different results of {@link mergeOffer} from the base, and from each draft that was `sent` without a confirmation.
 * Only one of these is the value that the other client has changed, and nothing tells which.
 */
export function mergeOffers(
  sides: readonly Draft[],
  base: Draft | undefined,
  isAncestor: boolean,
  sent: readonly Draft[],
): readonly Offer[] {
  const offers = [base, ...sent].flatMap((from, i) => {
    const offer = mergeOffer(sides, from, isAncestor);
    const save = sent.length === 1 ? 'your save' : `your save no. ${i}`;
    return offer === undefined ? [] : { ...offer, premise: i === 0 ? 'nothing of yours' : save };
  });
  const distinct = offers.filter(
    (offer, i) => !offers.slice(0, i).some((one) => haveSameContent(one.draft, offer.draft)),
  );
  if (distinct.length === 1) return distinct;
  return distinct.map((offer) => ({ ...offer, name: `${offer.name}, if ${offer.premise} was stored` }));
}

/** An empty value with the merged properties of all sides, the oldest first. It lives as long as any of them. */
export function blankFor(sides: readonly Draft[], base: Draft | undefined, isAncestor: boolean): Draft {
  if (sides.length === 0) return EMPTY;
  const types = sides.map(({ contentType }) => contentType);
  const contentType = latestChange(types, base?.contentType) ?? EMPTY.contentType;
  const expires = sides.some(({ expires }) => expires === undefined) ? undefined : latestExpiry(sides);
  return { ...EMPTY, contentType, meta: mergedMeta(sides, base, isAncestor), expires };
}

/** Each entry as the newest side has it that has changed it. A side that may never have seen one does not remove it. */
export function mergedMeta(
  sides: readonly Pick<Draft, 'meta'>[],
  base: Draft | undefined,
  isAncestor: boolean,
): Draft['meta'] {
  const [before, ...metas] = [base, ...sides].map((side) => new Map(Object.entries(side?.meta ?? {})));
  const names = new Set(metas.flatMap((meta) => [...meta.keys()]));
  const entries = [...names].flatMap((name) => {
    const texts = metas.map((meta) => meta.get(name)).filter((text) => isAncestor || text !== undefined);
    const text = latestChange(texts, before?.get(name));
    return text === undefined ? [] : [[name, text] as const];
  });
  return Object.fromEntries(entries);
}

/** The entries of the metadata for which the sides have different texts. */
export function disputedNotes(sides: readonly Draft[]): readonly string[] {
  const entries = sides.flatMap(({ meta }) => Object.entries(meta));
  const last = new Map(entries);
  return [...new Set(entries.flatMap(([name, text]) => (last.get(name) === text ? [] : name)))];
}

function latestChange<T>(values: readonly T[], base: T): T {
  return values.reduce((chosen, value) => (value === base ? chosen : value), base);
}
