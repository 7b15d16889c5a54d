/**
 * A value that is too large to rewrite with each change is *paged*: its key holds a small *head*, which refers to
 * immutable *pages*. Each page is an object of its own, in the partition of that key.
 */
import { bucketOf, decodedObjectKey, type ObjectKey, objectKey } from '../../../core/ids.ts';

export interface Page {
  /** Unique among all pages that the key will ever have. It contains no NUL. */
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** The pages of one key. */
export interface PageSource {
  /** Errors: {@link MissingPages}. */
  read(name: string): Uint8Array;
  /** Whether the disks are so full that a removal must not make the value's pages grow. Default: false. */
  isShortOfSpace?(): boolean;
}

/** A page fault. The caller fetches the pages from other nodes, and repeats the computation. */
export class MissingPages extends Error {
  override readonly name = 'MissingPages';

  constructor(readonly names: readonly string[]) {
    super('pages of the value are not on this node');
  }
}

export const NO_PAGES: PageSource = {
  read(name) {
    throw new MissingPages([name]);
  },
};

const MISSING_MAX = 1024;

/** Like `map`, but goes on after a page fault, so that one fetch serves many items. Errors: {@link MissingPages}. */
export function mapWithPages<T, R>(items: readonly T[], compute: (item: T, index: number) => R): R[] {
  const results: R[] = [];
  let missing: Set<string> | undefined;
  for (let index = 0; index < items.length && (missing?.size ?? 0) < MISSING_MAX; index++) {
    try {
      results.push(compute(items[index] as T, index));
    } catch (error) {
      if (!(error instanceof MissingPages)) throw error;
      missing ??= new Set();
      for (const name of error.names) missing.add(name);
    }
  }
  if (missing !== undefined) throw new MissingPages([...missing]);
  return results;
}

/** Holds the pages of all keys. No client can name it. */
export const PAGES_BUCKET = '#pages';

/** With an empty name: a key before all pages of `owner`, and their common prefix. */
export const pageKeyOf = (owner: ObjectKey, name: string): ObjectKey => objectKey(PAGES_BUCKET, `${owner}\0${name}`);

export const isPageKey = (key: ObjectKey): boolean => key.startsWith('#') && bucketOf(key) === PAGES_BUCKET;

export const pageNameIn = (pageKey: ObjectKey): string => pageKey.slice(pageKey.lastIndexOf('\0') + 1);

/** The key whose hash decides the partition: for a page, the key that it belongs to. */
export const ownerKeyOf = (key: ObjectKey): ObjectKey =>
  isPageKey(key) ? decodedObjectKey(key.slice(PAGES_BUCKET.length + 1, key.lastIndexOf('\0'))) : key;

/** Makes the ids of pages and generations. They are unique among all generators, and contain neither a dot nor NUL. */
export function pageIdGenerator(randomBytes: (length: number) => Uint8Array): () => string {
  let prefix: string | undefined;
  let count = 0;
  return () => {
    prefix ??= Buffer.from(randomBytes(9)).toString('base64url');
    return prefix + (count++).toString(36);
  };
}
