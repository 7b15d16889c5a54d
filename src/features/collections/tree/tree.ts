/**
 * An immutable sorted map of byte strings, with access by key and by position.
 *
 * It is a copy-on-write B+ tree whose references carry edits that have not reached their node yet (a Bε-tree: Brodal
 * and Fagerberg, SODA 2003). A change only adds an edit to the root's reference. Edits move down in groups, so the
 * rewrite of a page is shared by many changes.
 */
import { mapWithPages, NO_PAGES } from '../../../core/pages/page.ts';
import { balancedRoot, editBytes, wastesSpace } from './tree-balance.ts';
import {
  type Branch,
  childIndexOf,
  type Edit,
  edited,
  editIndexOf,
  isLeaf,
  keyIndexOf,
  type Subtree,
  subtreeOf,
  type TreeNode,
  visitEdited,
  withEdits,
} from './tree-node.ts';

/** The edits that the root's reference may hold. They are rewritten with every change. */
const ROOT_EDIT_BYTES = 1536;

const FOUND_MAX = 65_536;

export type TreeEntry = readonly [key: string, value: string];

export interface NodeSource {
  /** Errors: MissingPages. */
  load(id: string): TreeNode;
  /** Whether the disks are so full that a removal must not make the tree's pages grow. */
  isShortOfSpace(): boolean;
}

const NOTHING_STORED: NodeSource = { load: (id) => NO_PAGES.read(id) as never, isShortOfSpace: () => false };

const isRemoval = ({ value }: Edit): boolean => value === undefined;
const byKey = (one: Edit, other: Edit): number => (one.key < other.key ? -1 : 1);

/** Errors, in all methods: MissingPages. */
export class Tree {
  static readonly EMPTY = new Tree(subtreeOf({ keys: [], values: [] }), NOTHING_STORED);

  /** Caches lookups. A command looks up each member several times: for its reply, and for each change. */
  private found: Map<string, string | undefined> | undefined;

  /** `keys` must be ascending. */
  static of(keys: readonly string[], values: readonly string[]): Tree {
    return Tree.EMPTY.withRoot({ keys, values });
  }

  constructor(
    readonly root: Subtree,
    private readonly source: NodeSource,
  ) {}

  get size(): number {
    return this.root.count;
  }

  /** The total size of all keys and values. */
  get bytes(): number {
    return this.root.bytes;
  }

  get(key: string): string | undefined {
    if (this.size === 0) return undefined;
    const { found } = this;
    if (found?.has(key)) return found.get(key);
    const value = this.lookUp(key);
    if ((found?.size ?? 0) < FOUND_MAX) this.found = (found ?? new Map()).set(key, value);
    return value;
  }

  private lookUp(key: string): string | undefined {
    for (let subtree = this.root; ; ) {
      const edit = subtree.edits[editIndexOf(subtree.edits, key)];
      if (edit?.key === key) return edit.value;
      const node = this.nodeOf(subtree);
      if (isLeaf(node)) {
        if (node.find !== undefined) return node.find(key);
        const index = keyIndexOf(node.keys, key);
        return node.keys[index] === key ? node.values[index] : undefined;
      }
      subtree = node.children[childIndexOf(node, key)] as Subtree;
    }
  }

  /** The number of keys below this one. */
  positionOf(key: string): number {
    let position = 0;
    for (let node = this.open(this.root); ; ) {
      if (isLeaf(node)) return position + keyIndexOf(node.keys, key);
      const index = childIndexOf(node, key);
      for (let at = 0; at < index; at++) position += (node.children[at] as Subtree).count;
      node = this.open(node.children[index] as Subtree);
    }
  }

  /** The entries with positions from `from` up to, but without, `to`. */
  slice(from: number, to: number): TreeEntry[] {
    const found: TreeEntry[] = [];
    this.collect(this.root, from, to, found);
    return found;
  }

  /**
   * Sets or removes entries. Returns this tree if that changes nothing.
   *
   * A removal takes space until it reaches its leaf, and scattered ones could fill the buffers of all branches first. So
   * they do not wait while space is short. Removals at the `ends` of the tree fill only one buffer of each level.
   */
  with(changes: ReadonlyMap<string, string | undefined>, where: 'anywhere' | 'ends' = 'anywhere'): Tree {
    const edits: Edit[] = [];
    mapWithPages([...changes], ([key, value]) => {
      const before = this.get(key);
      if (before !== value)
        edits.push({ key, value, replacedBytes: before === undefined ? undefined : key.length + before.length });
    });
    if (edits.length === 0) return this;
    edits.sort(byKey);
    const isUrgent = where === 'anywhere' && edits.some(isRemoval) && this.source.isShortOfSpace();
    const root = withEdits(this.root, isUrgent ? edits.map((edit) => ({ ...edit, isUrgent })) : edits);
    if (root.count === 0) return Tree.EMPTY;
    const isDue = editBytes(root) > ROOT_EDIT_BYTES || wastesSpace(root);
    return isDue ? this.withRoot(this.open(root)) : new Tree(root, this.source);
  }

  /** Keeps only the entries of {@link Tree.slice}, without reading the others. */
  trimmed(from: number, to: number): Tree {
    if (from <= 0 && to >= this.size) return this;
    return from >= to ? Tree.EMPTY : this.withRoot(this.trimmedNode(this.root, from, to));
  }

  private trimmedNode(subtree: Subtree, from: number, to: number): TreeNode {
    const node = this.open(subtree);
    const first = Math.max(0, from);
    if (isLeaf(node)) return { keys: node.keys.slice(first, to), values: node.values.slice(first, to) };
    const kept = overlapping(node.children, from, to);
    return {
      starts: kept.map(({ index }) => node.starts[index] as string),
      children: kept.map(({ child, position }) =>
        from <= position && position + child.count <= to
          ? child
          : subtreeOf(this.trimmedNode(child, from - position, to - position)),
      ),
    };
  }

  private collect(subtree: Subtree, from: number, to: number, found: TreeEntry[]): void {
    if (from >= to) return;
    const node = this.nodeOf(subtree);
    if (isLeaf(node)) visitEdited(node, subtree.edits, from, to, (key, value) => found.push([key, value]));
    else
      mapWithPages(overlapping((edited(node, subtree.edits) as Branch).children, from, to), ({ child, position }) =>
        this.collect(child, from - position, to - position, found),
      );
  }

  private withRoot(node: TreeNode): Tree {
    const root = balancedRoot(node, (subtree) => this.open(subtree));
    return new Tree(root, this.source);
  }

  private open(subtree: Subtree): TreeNode {
    return edited(this.nodeOf(subtree), subtree.edits);
  }

  private nodeOf({ node }: Subtree): TreeNode {
    return typeof node === 'string' ? this.source.load(node) : node;
  }
}

/** The children that have entries within the positions, each with the position of its first entry. */
function overlapping(children: readonly Subtree[], from: number, to: number) {
  const found: { readonly child: Subtree; readonly index: number; readonly position: number }[] = [];
  for (let index = 0, position = 0; index < children.length && position < to; index++) {
    const child = children[index] as Subtree;
    if (child.count > 0 && position + child.count > from) found.push({ child, index, position });
    position += child.count;
  }
  return found;
}
