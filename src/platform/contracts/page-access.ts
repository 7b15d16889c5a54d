/** Paged values, as requests and their results have them. */

import type { Page, PageReference, PageSource } from '../../core/pages/page.ts';

/** The pages of one key, wherever they are. Errors, in all promises: quorum-impossible, value-too-large. */
export interface PageAccess extends PageSource {
  /** Repeats a computation without side effects until it has all its pages. */
  run<T>(compute: () => T): Promise<T>;
  /** As {@link PageAccess.run} for each computation, and lets other requests run in between. */
  runPaced<T>(computations: readonly (() => T)[]): Promise<T[]>;
  /** Keeps the head's pages until the returned function is called. Needed for more than a few seconds. */
  hold(head: Uint8Array): () => void;
  /** Visits all pages that the head reaches, a few at a time. Only those that are `wanted` are read. */
  walk(head: Uint8Array, isWanted: (page: PageReference) => boolean): AsyncIterable<readonly Page[]>;
  /** Afterwards, {@link PageSource.read} finds these pages. */
  fetchMissing(names: readonly string[]): Promise<void>;
}

/** The pages of a value that was computed outside a round, for example from other keys. */
export interface StagedPages {
  readonly batches: AsyncIterable<readonly Page[]> | Iterable<readonly Page[]>;
  /** About their total size. */
  readonly bytes: number;
  /** The value replaces a larger one, so the bucket's quota does not apply. */
  readonly isShrinking?: boolean;
}
