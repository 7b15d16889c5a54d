import type { ObjectKey } from '../../../core/ids.ts';
import type { ListedKey, OwnedPage, PageScope, Position } from '../list-request.ts';
import type { Group } from '../partition-groups.ts';

/** The order in which one listing passes its keys: what each round asks the owners for, and how their pages merge. */
export interface Traversal {
  /** Where the listing begins, or continues from a cursor's position. Undefined if no keys can follow. */
  startAt(position: Position | undefined): Position | undefined;
  roundFrom(position: Position, limit: number): Round;
  after(key: ObjectKey): Position;
  /** Adds what the next request should know. */
  forCursor(position: Position): Position;
  /** How many partitions the rounds so far have asked for. */
  readonly partitionCount: number;
}

export interface Round {
  /** Undefined: all. */
  readonly partitions: Group | undefined;
  /** What one owner is asked for, who is to list these of the round's partitions. */
  scopeOf(partitions: Group): PageScope;
  /** Of the copies of a key, the first is kept. */
  merge(pages: readonly OwnedPage[]): MergedPage;
}

export interface MergedPage {
  readonly entries: readonly ListedKey[];
  /** Undefined at the end of the listing. */
  readonly next: Position | undefined;
}
