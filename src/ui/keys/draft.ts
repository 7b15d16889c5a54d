import { withStoredExpiry } from './hash-expiry.ts';
import { type Content, indented, inOneLine, isDocument, type Version } from './value-text.ts';

export interface Draft extends Content {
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
  return withStoredExpiry({ contentType, value, valueBase64, meta, ...expiry });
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
  return versions.length > 0 && versions.every((version) => haveSameContent(version, draft));
}

export function haveSameContent(one: Content, other: Content): boolean {
  const restOf = (content: Content): string => JSON.stringify([content.contentType, notesOf(content)]);
  return haveSameBytes(one, other) && restOf(one) === restOf(other);
}

export const haveSameBytes = (one: Content, other: Content): boolean =>
  one.value === other.value && one.valueBase64 === other.valueBase64;

/** The metadata, as the UI shows it. */
export const notesOf = ({ meta }: Content): readonly string[] =>
  Object.entries(meta)
    .map(([name, text]) => `${name}: ${text}`)
    .sort();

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

export function latestExpiry(versions: readonly Pick<Version, 'expires'>[]): string {
  const ends = versions.map(({ expires }) => expires ?? 'never');
  return ends.includes('never') ? 'never' : ends.reduce((a, b) => (Date.parse(a) < Date.parse(b) ? b : a));
}
