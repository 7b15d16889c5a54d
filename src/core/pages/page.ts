/**
 * A value that is too large to rewrite with each change is *paged*: its key holds a small *head*, which refers to
 * immutable *pages*. Each page is an object of its own, in the partition of that key.
 */

export interface Page {
  /** Unique among all pages that the key will ever have. It contains no NUL. */
  readonly name: string;
  readonly bytes: Uint8Array;
}

export interface PageReference {
  readonly name: string;
  /** A leaf refers to no further pages, so a walk that only collects names need not read it. */
  readonly isLeaf: boolean;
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
