/**
 * Three-way merge of JSON and of lists in plain text. What only one side has changed since the base is taken from that
 * side, including removals. Without a base, nothing counts as removed. Nor does it if a side may not descend from
 * the base: what looks like its change may be an older state, so each such place is a clash. So is a number or an item
 * that both sides have changed alike: the merge has that change once, and both may be meant to count.
 */

import { positionsIn } from '../text-diff.ts';
import { isDocument, partsOf } from './value-text.ts';

export interface MergedText {
  readonly text: string;
  /** The paths at which the sides contradict each other. The empty path is the value itself. */
  readonly clashes: readonly string[];
}

interface Merging {
  /** Whether all sides are known to descend from the base. */
  readonly isAncestor: boolean;
  readonly hasBase: boolean;
  readonly clashes: Set<string>;
}

/** `texts`: the oldest first. Undefined if they are neither lists nor objects. */
export function mergeTexts(texts: readonly string[], base?: string, isAncestor = true): MergedText | undefined {
  const merging = { isAncestor, hasBase: base !== undefined, clashes: new Set<string>() };
  const text = texts.every(isDocument) ? mergeDocuments(texts, base, merging) : mergePlain(texts, base, merging);
  return text === undefined ? undefined : { text, clashes: [...merging.clashes] };
}

/** As {@link mergeTexts}, for JSON arrays of strings whose order means nothing. */
export function mergeSets(texts: readonly string[], base?: string, isAncestor = true): MergedText {
  const membersOf = (text = '[]'): ReadonlySet<string> => new Set(JSON.parse(text));
  const [before, sides] = [membersOf(base), texts.map(membersOf)];
  const all = [...new Set(sides.flatMap((side) => [...side]))];
  const kept = all.filter((member) => !before.has(member) || sides.every((side) => side.has(member)));
  return {
    text: JSON.stringify(isAncestor ? kept : all),
    clashes: isAncestor || kept.length === all.length ? [] : [''],
  };
}

/** Redis hashes have their numbers in quotes. */
const isNumeric = (json: string): boolean => /^"?-?\d[\d.e+-]*"?$/i.test(json);

const kindOf = (json: string): string => json.trim().charAt(0);

function mergeDocuments(texts: readonly string[], base: string | undefined, merging: Merging): string | undefined {
  if (new Set(texts.map(kindOf)).size > 1) return undefined;
  return texts.reduce((older, newer) => mergeJson({ base, older, newer }, [], merging) ?? newer);
}

function mergePlain(texts: readonly string[], base: string | undefined, merging: Merging): string | undefined {
  const separator = separatorOf(base === undefined ? texts : [base, ...texts]);
  if (separator === undefined) return undefined;
  const end = separator === '\n' && texts.every((text) => text.endsWith('\n')) ? '\n' : '';
  const itemsOf = (text = ''): readonly string[] =>
    text === '' ? [] : (end === '' ? text : text.replace(/\n$/, '')).split(separator);
  const merge = (older: readonly string[], newer: readonly string[]): readonly string[] =>
    mergeItems({ base: itemsOf(base), older, newer }, '', merging);
  return texts.map(itemsOf).reduce(merge).join(separator) + end;
}

/** The separator between the items of all texts: a line break, or a comma on a single line. */
function separatorOf(texts: readonly string[]): string | undefined {
  if (texts.some((text) => text.includes('\n'))) return texts.some((text) => text.includes('\r')) ? undefined : '\n';
  if (!texts.some((text) => text.includes(','))) return undefined;
  return texts.every((text) => !/,(?! )/.test(text)) ? ', ' : ',';
}

interface Sides<T> {
  readonly base: T;
  readonly older: T;
  readonly newer: T;
}

/** Undefined stands for a missing field. At a clash the newer side wins, but a change wins over a removal. */
function mergeJson(sides: Sides<string | undefined>, path: readonly string[], merging: Merging): string | undefined {
  const { base, older, newer } = sides;
  if (older === newer) {
    if (newer === undefined || newer === base || !merging.hasBase) return newer;
    if (isNumeric(newer)) merging.clashes.add(path.join('.'));
    if (!isDocument(newer)) return newer;
  }
  const changed = newer === base ? older : newer;
  if ((older === base || newer === base) && (merging.isAncestor || base === undefined)) return changed;
  if (older === undefined || newer === undefined || kindOf(older) !== kindOf(newer) || !isDocument(newer)) {
    merging.clashes.add(path.join('.'));
    return changed ?? newer ?? older;
  }
  const kind = kindOf(newer);
  const parts = <T>(read: (found: NonNullable<ReturnType<typeof partsOf>>) => T): Sides<T> => {
    const of = (json = ''): T => read((kindOf(json) === kind && partsOf(json)) || []);
    return { base: of(base), older: of(older), newer: of(newer) };
  };
  if (kind === '[') {
    const items = parts((found) => found.map(({ text }) => text));
    return `[${mergeItems(items, path.join('.'), merging).join()}]`;
  }
  // Writers differ in the characters that they escape.
  const fields = parts((found) => new Map(found.map((part) => [String(JSON.parse(part.name)), part])));
  const merged = Array.from(new Map([...fields.older, ...fields.newer]), ([key, { name }]) => {
    const [base, older, newer] = [fields.base, fields.older, fields.newer].map((side) => side.get(key)?.text);
    const text = mergeJson({ base, older, newer }, [...path, key], merging);
    return text === undefined ? [] : `${name}:${text}`;
  });
  return `{${merged.flat().join()}}`;
}

function mergeItems(
  sides: Sides<readonly string[]>,
  path: string,
  { isAncestor, hasBase, clashes }: Merging,
): readonly string[] {
  const clash = (): unknown => clashes.add(path);
  const merged = mergeLists(sides, clash);
  if (hasBase && hasDoubtfulCount(sides, merged)) clash();
  if (isAncestor) return merged;
  const all = union(sides.older, sides.newer);
  if (all.length !== merged.length) clash();
  return all;
}

/** Whether both sides have added an item, or the merge lacks a change of its number, as when one side has moved it. */
function hasDoubtfulCount({ base, older, newer }: Sides<readonly string[]>, merged: readonly string[]): boolean {
  const counts = [base, older, newer, merged].map((items) =>
    items.reduce((all, item) => all.set(item, (all.get(item) ?? 0) + 1), new Map<string, number>()),
  );
  return [...new Set([...older, ...newer])].some((item) => {
    const [before = 0, some = 0, others = 0, after = 0] = counts.map((all) => all.get(item));
    return Math.min(some, others) > before || after !== Math.max(0, some + others - before);
  });
}

/**
 * As in diff3, the items that both sides have kept divide the lists. Between them stands what either side has added. If
 * both have replaced one item differently, that is a clash, and both replacements stay.
 */
function mergeLists({ base, older, newer }: Sides<readonly string[]>, clash: () => unknown): readonly string[] {
  const [inOlder, inNewer] = [positionsIn(base, older), positionsIn(base, newer)];
  const [oldInOlder, oldInNewer] = [new Set(inOlder), new Set(inNewer)];
  const runs: (readonly string[])[] = [];
  let [olderStart, newerStart, isDroppedByBoth] = [0, 0, false];
  for (let i = 0; i <= base.length; i++) {
    const [olderEnd, newerEnd] = [inOlder[i] ?? older.length, inNewer[i] ?? newer.length];
    isDroppedByBoth ||= olderEnd < 0 && newerEnd < 0;
    if (olderEnd < 0 || newerEnd < 0) continue;
    const some = older.slice(olderStart, olderEnd).filter((_, at) => !oldInOlder.has(olderStart + at));
    const others = newer.slice(newerStart, newerEnd).filter((_, at) => !oldInNewer.has(newerStart + at));
    const added = union(some, others);
    if (isDroppedByBoth && added.length > Math.min(some.length, others.length)) clash();
    runs.push(added, base.slice(i, i + 1));
    [olderStart, newerStart, isDroppedByBoth] = [olderEnd + 1, newerEnd + 1, false];
  }
  return runs.flat();
}

/** The older list, with the items that the newer one has more often inserted after their predecessors there. */
function union(older: readonly string[], newer: readonly string[]): readonly string[] {
  const surplus = new Map<string, number>();
  const count = (item: string, by: number): unknown => surplus.set(item, (surplus.get(item) ?? 0) + by);
  for (const item of newer) count(item, 1);
  for (const item of older) count(item, -1);
  const positions = positionsIn(newer, older);
  const runs: (readonly string[])[] = [];
  let added: string[] = [];
  let next = 0;
  for (const [i, item] of newer.entries()) {
    const position = positions[i] ?? -1;
    if (position >= 0) {
      runs.push(older.slice(next, position), added, [item]);
      [added, next] = [[], position + 1];
    } else if ((surplus.get(item) ?? 0) > 0) {
      added.push(item);
      count(item, -1);
    }
  }
  return [...runs, older.slice(next), added].flat();
}
