import { positionsIn } from '../text-diff.ts';
import { indented, inOneLine, isDocument, partsOf, type Version } from './value-text.ts';

export interface Draft {
  readonly contentType: string;
  readonly value?: string | undefined;
  readonly valueBase64?: string | undefined;
  readonly meta: Readonly<Record<string, string>>;
  /** The expiry time, or `never`. Undefined: the bucket's default. */
  readonly expires?: string | undefined;
  /** The TTL from the time of writing, instead of `expires`. Empty if the user has not entered one. */
  readonly ttl: string;
}

export const EMPTY: Draft = { value: '', contentType: 'text/plain', meta: {}, ttl: '' };

/** The draft that would not change the version. */
export function draftOf({ contentType, value, valueBase64, meta, expires = 'never' }: Version): Draft {
  return { contentType, value, valueBase64, meta, expires, ttl: '' };
}

export function fieldsOf({ contentType, value, valueBase64, meta, expires, ttl }: Draft): object {
  const asked = ttl.trim();
  const expiry = asked === 'never' ? { expires: asked } : asked === '' ? { expires } : { ttl: asked };
  return { contentType, value, valueBase64, meta, ...expiry };
}

/**
 * The draft, which was made from the versions `before`, for replacing the `present` ones. If their expiry has changed,
 * the old one would end the key early or late. Without a value there is none to keep: the old one may have passed.
 */
export function withPresentExpiry<D extends Draft>(
  draft: D,
  before: readonly Version[],
  present: readonly Version[],
): D {
  if (haveSameExpiries(before, present)) return draft;
  return { ...draft, expires: present.length === 0 ? undefined : latestExpiry(present) };
}

export function haveSameExpiries(some: readonly Version[], others: readonly Version[]): boolean {
  return some.length === others.length && some.every(({ expires }, i) => expires === others[i]?.expires);
}

/** Whether the key has just the draft's content, so that writing the draft loses nothing. */
export function isHeldBy(versions: readonly Version[], draft: Draft): boolean {
  const contentOf = ({ contentType, value, valueBase64, meta }: Draft | Version): string =>
    JSON.stringify([contentType, value, valueBase64, Object.entries(meta).sort()]);
  return versions.length > 0 && versions.every((version) => contentOf(version) === contentOf(draft));
}

export interface Edited extends Draft {
  /** The original JSON if it was on a single line. It is indented for editing, and then formatted as before. */
  readonly line?: string | undefined;
}

export function editedFrom(draft: Draft): Edited {
  const { value = '' } = draft;
  if (!isDocument(value) || value.trim().includes('\n')) return draft;
  return { ...draft, value: indented(value), line: value };
}

export function storedFrom({ line, ...draft }: Edited): Draft {
  return line === undefined || draft.value === undefined ? draft : { ...draft, value: inOneLine(draft.value, line) };
}

/** A suggested merge of siblings. Not automatic: an element that a sibling lacks may have been removed. */
export interface Offer {
  readonly name: string;
  readonly draft: Draft;
}

export function offersFor(versions: readonly Version[]): readonly Offer[] {
  const byAge = versions.toSorted((a, b) => Date.parse(a.lastModified) - Date.parse(b.lastModified));
  const newest = byAge.at(-1);
  if (newest === undefined) return [];
  const draft = draftOf(newest);
  const offers = [{ name: 'Newest', draft }];
  const texts = byAge.flatMap(({ value }) => value ?? []);
  if (texts.length < byAge.length || texts.length < 2) return offers;
  const value = joined(texts);
  if (value === undefined || value === draft.value) return offers;
  const all = texts.length === 2 ? 'Both' : 'All';
  const name = texts.every((text) => text.trim().startsWith('{'))
    ? 'All fields, the newest of each'
    : `${all} lists joined`;
  return [...offers, { name, draft: { ...draft, value, expires: latestExpiry(versions) } }];
}

/** Merges texts, the oldest first. Undefined if they are neither lists nor objects. */
export function joined(texts: readonly string[]): string | undefined {
  const [first = ''] = texts;
  if (texts.every(isDocument)) {
    const isOneKind = new Set(texts.map((text) => text.trim().charAt(0))).size === 1;
    return isOneKind ? texts.slice(1).reduce(joinJson, first) : undefined;
  }
  const separator = separatorOf(texts);
  if (separator === undefined) return undefined;
  const end = separator === '\n' && texts.every((text) => text.endsWith('\n')) ? '\n' : '';
  const lists = texts.map((text) => (end === '' ? text : text.slice(0, -1)).split(separator));
  return lists.reduce(union, []).join(separator) + end;
}

/** The older list, with the elements that only the newer one has inserted after their predecessors there. */
function union(older: readonly string[], newer: readonly string[]): string[] {
  const known = new Set(older);
  const positions = positionsIn(newer, older);
  const all: string[] = [];
  let added: string[] = [];
  let next = 0;
  for (const [i, item] of newer.entries()) {
    const position = positions[i] ?? -1;
    if (position < 0) {
      if (!known.has(item)) added.push(item);
      continue;
    }
    all.push(...older.slice(next, position), ...added, item);
    added = [];
    next = position + 1;
  }
  return [...all, ...older.slice(next), ...added];
}

/** Merges lists, and objects recursively. If a field in both objects cannot be merged, the newer one wins. */
function joinJson(older: string, newer: string): string {
  const [some, others] = [partsOf(older), partsOf(newer)];
  const [sign] = older.trim();
  if (some === undefined || others === undefined || sign !== newer.trim().charAt(0)) return newer;
  if (sign === '[') {
    const items = [some, others].map((parts) => parts.map(({ text }) => text));
    return `[${items.reduce(union, []).join()}]`;
  }
  const fields = new Map(some.map(({ name, text }) => [name, text]));
  for (const { name, text } of others) fields.set(name, joinJson(fields.get(name) ?? text, text));
  return `{${Array.from(fields, ([name, text]) => `${name}:${text}`).join()}}`;
}

/** The separator between the items of all texts: a line break, or a comma on a single line. */
function separatorOf(texts: readonly string[]): string | undefined {
  if (texts.some((text) => text.includes('\n'))) return texts.some((text) => text.includes('\r')) ? undefined : '\n';
  if (!texts.some((text) => text.includes(','))) return undefined;
  return texts.every((text) => !/,(?! )/.test(text)) ? ', ' : ',';
}

export function blankFor(versions: readonly Version[]): Draft {
  const [newest] = versions.toSorted((a, b) => Date.parse(b.lastModified) - Date.parse(a.lastModified));
  if (newest === undefined) return EMPTY;
  return { ...draftOf(newest), value: '', valueBase64: undefined, expires: latestExpiry(versions) };
}

function latestExpiry(versions: readonly Version[]): string {
  const ends = versions.map(({ expires }) => expires ?? 'never');
  return ends.includes('never') ? 'never' : ends.reduce((a, b) => (Date.parse(a) < Date.parse(b) ? b : a));
}
