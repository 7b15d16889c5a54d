import { Tree } from '../tree/tree.ts';
import { SMALL_MEMBERS_MAX } from './dictionary.ts';
import { NUMBER_KEY_BYTES, numberInKey, numberKey } from './number-key.ts';

export type ListEnd = 'first' | 'last';

const FIRST_LABELS = Array.from({ length: SMALL_MEMBERS_MAX }, (_, index) => numberKey(index));

/** Up to this many items are removed one by one, which mostly rewrites no page. */
const REMOVED_SINGLY_MAX = 128;
/** A search doubles its reads up to this size. It restarts after each page fault, so it must have few of those. */
const BATCH_BYTES = 8 * 1024 * 1024;

/**
 * An immutable list of byte strings. It is a tree whose keys are ascending numbers, the *labels* of the items. So a
 * change at any position leaves the other items as they are. Errors, in all methods: MissingPages.
 */
export class List {
  static readonly EMPTY = new List(Tree.EMPTY);

  static of(items: readonly string[]): List {
    const keys = items.map((_, index) => FIRST_LABELS[index] ?? numberKey(index));
    return new List(Tree.of(keys, items));
  }

  constructor(readonly tree: Tree) {}

  get size(): number {
    return this.tree.size;
  }

  /** The total size of all items. */
  get bytes(): number {
    return this.tree.bytes - NUMBER_KEY_BYTES * this.size;
  }

  slice(from = 0, to = this.size): string[] {
    return this.tree.slice(from, to).map(([, item]) => item);
  }

  /** Up to `count` items, beginning with the one at this end. */
  fromEnd(end: ListEnd, count: number): string[] {
    return end === 'first' ? this.slice(0, count) : this.slice(this.size - count).reverse();
  }

  /** The positions of the item among the `within` items at this end, nearest first. It reads no more than it needs. */
  *positionsOf(item: string, end: ListEnd, within = this.size): Generator<number, void> {
    const { size } = this;
    const limit = Math.min(within, size);
    const batchMax = Math.ceil((BATCH_BYTES * size) / (this.tree.bytes + 64 * size));
    for (let done = 0, batch = 16; done < limit; done += batch, batch = Math.min(2 * batch, batchMax)) {
      const upTo = Math.min(limit, done + batch);
      const items = end === 'first' ? this.slice(done, upTo) : this.slice(size - upTo, size - done).reverse();
      for (let at = items.indexOf(item); at >= 0; at = items.indexOf(item, at + 1))
        yield end === 'first' ? done + at : size - 1 - done - at;
    }
  }

  /** Adds the items one by one, so the last of them is at this end. */
  pushed(end: ListEnd, items: readonly string[]): List {
    const step = end === 'first' ? -1 : 1;
    const outermost = Math.round(this.labelAt(end === 'first' ? 0 : this.size - 1) ?? 0);
    return this.edited(items.map((item, index) => [numberKey(outermost + step * (index + 1)), item]));
  }

  withoutEnd(end: ListEnd, count: number): List {
    return end === 'first' ? this.trimmed(count, this.size) : this.trimmed(0, this.size - count);
  }

  /** Keeps only the items of {@link List.slice}. */
  trimmed(from: number, to: number): List {
    const { tree, size } = this;
    if (size - (to - from) > REMOVED_SINGLY_MAX) return new List(tree.trimmed(from, to));
    const removed = [...tree.slice(0, from), ...tree.slice(to, size)];
    return new List(tree.with(new Map(removed.map(([key]) => [key, undefined])), 'ends'));
  }

  /** The position must exist. */
  withItem(position: number, item: string): List {
    return this.edited(this.tree.slice(position, position + 1).map(([key]) => [key, item]));
  }

  without(positions: readonly number[]): List {
    const sorted = positions.toSorted((one, other) => one - other);
    const first = sorted[0] ?? 0;
    const entries = this.tree.slice(first, (sorted.at(-1) ?? -1) + 1);
    return this.edited(sorted.map((position) => [entries[position - first]?.[0] as string, undefined]));
  }

  /**
   * If there is no free label at the position, the items around it get new ones. That window doubles until it is sparse
   * enough, as in order-maintenance lists (Bender and others, ESA 2002).
   */
  inserted(position: number, item: string): List {
    for (let reach = 0; ; reach = Math.max(1, 2 * reach)) {
      const [from, to] = [Math.max(0, position - reach), Math.min(this.size, position + reach)];
      const count = to - from + 1;
      const above = this.labelAt(to);
      const low = this.labelAt(from - 1) ?? (above ?? 0) - count - 1;
      const high = above ?? low + count + 1;
      const gap = (high - low) / (count + 1);
      const precision = Number.EPSILON * Math.max(1, Math.abs(low), Math.abs(high));
      if (gap < Math.min(4 * precision * count, 0.5)) continue;
      const old = this.tree.slice(from, to);
      const items = old.map(([, one]) => one).toSpliced(position - from, 0, item);
      return this.edited([
        ...old.map(([key]) => [key, undefined] as const),
        ...items.map((one, index) => [numberKey(low + gap * (index + 1)), one] as const),
      ]);
    }
  }

  private labelAt(position: number): number | undefined {
    const [entry] = this.tree.slice(position, position + 1);
    return entry && numberInKey(entry[0]);
  }

  private edited(changes: readonly (readonly [key: string, item: string | undefined])[]): List {
    return new List(this.tree.with(new Map(changes)));
  }
}
