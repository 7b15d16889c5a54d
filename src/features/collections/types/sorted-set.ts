import { mapWithPages } from '../../../core/pages/page.ts';
import { Tree } from '../tree/tree.ts';
import { Dictionary, type Named, type ValueCodec } from './dictionary.ts';
import { keyAfterNumber, NUMBER_KEY_BYTES, numberInKey, numberKey } from './number-key.ts';

export type Scored = Named<number>;

const SCORES: ValueCodec<number> = { encode: numberKey, decode: numberInKey };

/** An immutable set of byte strings, ordered by score, then by their bytes. Errors, in all methods: MissingPages. */
export class SortedSet {
  static readonly EMPTY = SortedSet.of([]);

  static of(entries: Iterable<Scored>): SortedSet {
    return new SortedSet(new Dictionary(new Map(entries), SCORES), undefined);
  }

  static ofTrees(byMember: Tree, byScore: Tree): SortedSet {
    return new SortedSet(new Dictionary(byMember, SCORES), byScore);
  }

  /** A small set is sorted only when a command needs its order. */
  private constructor(
    readonly byMember: Dictionary<number>,
    private sorted: Tree | undefined,
  ) {}

  get size(): number {
    return this.byMember.size;
  }

  get(member: string): number | undefined {
    return this.byMember.get(member);
  }

  /** The number of entries before this one, which need not exist. */
  rankOf(score: number, member: string): number {
    return this.byScore.positionOf(numberKey(score) + member);
  }

  /** The number of entries with at most this score. */
  countThrough(score: number): number {
    return this.byScore.positionOf(keyAfterNumber(score));
  }

  slice(from = 0, to = this.size): Scored[] {
    return this.byScore.slice(from, to).map(([key]) => [key.slice(NUMBER_KEY_BYTES), numberInKey(key)]);
  }

  /** Sets or removes entries, in this order. */
  with(changes: readonly Named<number | undefined>[]): SortedSet {
    if (changes.length === 0) return this;
    const byMember = this.byMember.with(changes);
    if (!this.byMember.isTree) return new SortedSet(byMember, undefined);
    const moved = new Map<string, string | undefined>();
    mapWithPages([...new Map(changes)], ([member, score]) => {
      const before = this.get(member);
      if (before !== undefined) moved.set(numberKey(before) + member, undefined);
      if (score !== undefined) moved.set(numberKey(score) + member, '');
    });
    return new SortedSet(byMember, this.byScore.with(moved));
  }

  without(members: readonly string[]): SortedSet {
    return this.with(members.map((member) => [member, undefined]));
  }

  toTrees(): readonly Tree[] {
    return [this.byMember.toTree(), this.byScore];
  }

  private get byScore(): Tree {
    if (this.sorted !== undefined) return this.sorted;
    const keys = this.byMember.slice().map(([member, score]) => numberKey(score) + member);
    this.sorted = Tree.of(keys.sort(), new Array<string>(keys.length).fill(''));
    return this.sorted;
  }
}
