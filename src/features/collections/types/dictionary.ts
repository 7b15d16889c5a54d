import { Tree } from '../tree/tree.ts';
import { uint32At, uint32Key } from './number-key.ts';

/** Up to this many members, a collection may be stored in one piece, and a dictionary keeps its order of insertion. */
export const SMALL_MEMBERS_MAX = 512;

const HASH_BYTES = 4;

export type Named<V> = readonly [name: string, value: V];

/** How the values of a dictionary become byte strings. */
export interface ValueCodec<V> {
  encode(value: V): string;
  decode(text: string): V;
}

export const TEXT: ValueCodec<string> = { encode: (text) => text, decode: (text) => text };

/**
 * An immutable map from byte strings: the fields of a hash, or the members of a set. A small one is a `Map`. A large one
 * is a tree in the order of the names' hashes, so that a number is enough to continue a scan.
 *
 * Errors, in all methods: MissingPages.
 */
export class Dictionary<V = string> {
  static readonly EMPTY = Dictionary.of([]);

  static of(entries: Iterable<Named<string>>): Dictionary {
    return new Dictionary(new Map(entries), TEXT);
  }

  /** A set: its values are empty. */
  static ofNames(names: Iterable<string>): Dictionary {
    const entries = new Map<string, string>();
    for (const name of names) entries.set(name, '');
    return new Dictionary(entries, TEXT);
  }

  constructor(
    private readonly content: ReadonlyMap<string, V> | Tree,
    private readonly codec: ValueCodec<V>,
  ) {}

  get size(): number {
    return this.content.size;
  }

  get isTree(): boolean {
    return this.content instanceof Tree;
  }

  /** The total size of all names and encoded values. */
  get bytes(): number {
    const { content, codec } = this;
    if (content instanceof Tree) return content.bytes - HASH_BYTES * content.size;
    let bytes = 0;
    for (const [name, value] of content) bytes += name.length + codec.encode(value).length;
    return bytes;
  }

  get(name: string): V | undefined {
    const { content } = this;
    if (!(content instanceof Tree)) return content.get(name);
    const text = content.get(keyOf(name));
    return text === undefined ? undefined : this.codec.decode(text);
  }

  has(name: string): boolean {
    return this.get(name) !== undefined;
  }

  slice(from = 0, to = this.size): Named<V>[] {
    const { content, codec } = this;
    if (!(content instanceof Tree)) return [...content].slice(from, to);
    return content.slice(from, to).map(([key, text]) => [key.slice(HASH_BYTES), codec.decode(text)]);
  }

  names(from = 0, to = this.size): string[] {
    return this.slice(from, to).map(([name]) => name);
  }

  /**
   * About `count` entries from the cursor on, and the next cursor. A scan begins and ends with 0, and returns each
   * entry that exists all the while. A small dictionary returns everything at once.
   */
  scan(cursor: number, count: number): readonly [next: number, found: readonly Named<V>[]] {
    const { content } = this;
    if (!(content instanceof Tree)) return [0, this.slice()];
    if (cursor >= 2 ** 32) return [0, []];
    const from = content.positionOf(uint32Key(cursor));
    const [last] = content.slice(from + count - 1, from + count);
    // The cursor is a hash, so it cannot point between two names with the same hash.
    const next = last === undefined ? 2 ** 32 : uint32At(last[0], 0) + 1;
    const to = next === 2 ** 32 ? content.size : content.positionOf(uint32Key(next));
    return [to === content.size ? 0 : next, this.slice(from, to)];
  }

  /** Sets or removes entries, in this order. */
  with(changes: readonly Named<V | undefined>[]): Dictionary<V> {
    const { content, codec } = this;
    if (changes.length === 0) return this;
    if (content instanceof Tree) {
      const encoded = changes.map(
        ([name, value]) => [keyOf(name), value === undefined ? undefined : codec.encode(value)] as const,
      );
      return new Dictionary(content.with(new Map(encoded)), codec);
    }
    const entries = new Map(content);
    for (const [name, value] of changes)
      if (value === undefined) entries.delete(name);
      else entries.set(name, value);
    const changed = new Dictionary(entries, codec);
    return entries.size > SMALL_MEMBERS_MAX ? new Dictionary(changed.toTree(), codec) : changed;
  }

  without(names: readonly string[]): Dictionary<V> {
    return this.with(names.map((name) => [name, undefined]));
  }

  toTree(): Tree {
    const { content, codec } = this;
    if (content instanceof Tree) return content;
    const keys = Array.from(content.keys(), keyOf).sort();
    return Tree.of(
      keys,
      keys.map((key) => codec.encode(content.get(key.slice(HASH_BYTES)) as V)),
    );
  }
}

/** Prefixes the name with its FNV-1a hash. This must never change: stored trees are in its order. */
function keyOf(name: string): string {
  let hash = 0x811c_9dc5;
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x0100_0193);
  return uint32Key(hash) + name;
}
