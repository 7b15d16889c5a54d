/** Suggested replacements for conflicting values. None is automatic: only the user knows what the values mean. */

import { type Draft, EMPTY, latestExpiry } from './draft.ts';
import { mergeTexts } from './merge-texts.ts';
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
  const merged = mergeTexts(texts, base?.value, isAncestor);
  if (merged === undefined) return undefined;
  const { text, clashes } = merged;
  const value = newest.trim().includes('\n') ? (indented(text) ?? text) : inOneLine(text, newest);
  const name = texts.every((text) => text.trim().startsWith('{'))
    ? 'All fields, the newest of each'
    : `${texts.length === 2 ? 'Both' : 'All'} lists joined`;
  return { name, clashes, draft: { ...blankFor(sides, base), value } };
}

/** An empty value with the merged properties of all sides, the oldest first. It lives as long as any of them. */
export function blankFor(sides: readonly Draft[], base: Draft | undefined): Draft {
  if (sides.length === 0) return EMPTY;
  const types = sides.map(({ contentType }) => contentType);
  const contentType = latestChange(types, base?.contentType) ?? EMPTY.contentType;
  const expires = sides.some(({ expires }) => expires === undefined) ? undefined : latestExpiry(sides);
  return { ...EMPTY, contentType, meta: mergedMeta(sides, base), expires };
}

/** Each entry as the newest side has it that has changed it. */
export function mergedMeta(sides: readonly Pick<Draft, 'meta'>[], base: Draft | undefined): Draft['meta'] {
  const [before, ...metas] = [base, ...sides].map((side) => new Map(Object.entries(side?.meta ?? {})));
  const names = new Set(metas.flatMap((meta) => [...meta.keys()]));
  const entries = [...names].flatMap((name) => {
    const texts = metas.map((meta) => meta.get(name));
    const text = latestChange(texts, before?.get(name));
    return text === undefined ? [] : [[name, text] as const];
  });
  return Object.fromEntries(entries);
}

function latestChange<T>(values: readonly T[], base: T): T {
  return values.reduce((chosen, value) => (value === base ? chosen : value), base);
}
