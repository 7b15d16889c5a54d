/** The nodes of a {@link ./tree.ts}, and how edits move into them. Keys and values are byte strings. */

export type TreeNode = Leaf | Branch;

export interface Leaf {
  /** Ascending. */
  readonly keys: readonly string[];
  readonly values: readonly string[];
  /** A stored leaf finds one value without decoding the others. */
  find?(key: string): string | undefined;
}

export interface Branch {
  /** No key of a child is below its start. The first start is ignored. */
  readonly starts: readonly string[];
  readonly children: readonly Subtree[];
}

export const isLeaf = (node: TreeNode): node is Leaf => 'keys' in node;

/** A node, and the edits that it lacks. Its totals include their effect. */
export interface Subtree {
  /** The id of its page, or the node itself if it is not stored yet. */
  readonly node: string | TreeNode;
  /** Ascending by key. */
  readonly edits: readonly Edit[];
  readonly count: number;
  /** The total size of all keys and values. */
  readonly bytes: number;
  /** The number of its pages, once it is stored. A leaf has one. */
  readonly pages: number;
}

export interface Edit {
  readonly key: string;
  /** Undefined removes the entry. */
  readonly value: string | undefined;
  /** The size of the entry that it replaces, if there is one. So totals are known without reading the node. */
  readonly replacedBytes: number | undefined;
  /** The edit moves down to its leaf within the same change, to free space. So this flag is never stored. */
  readonly isUrgent?: boolean;
}

export const NO_EDITS: readonly Edit[] = [];

export function subtreeOf(node: TreeNode): Subtree {
  let [count, bytes] = [0, 0];
  if (isLeaf(node)) {
    count = node.keys.length;
    for (let at = 0; at < count; at++) bytes += entryBytes(node, at);
  } else
    for (const child of node.children) {
      count += child.count;
      bytes += child.bytes;
    }
  return { node, edits: NO_EDITS, count, bytes, pages: 0 };
}

export const entryBytes = ({ keys, values }: Leaf, at: number): number =>
  (keys[at] as string).length + (values[at] as string).length;

/** Adds edits that are later than those which the subtree has. */
export function withEdits(subtree: Subtree, later: readonly Edit[]): Subtree {
  if (later.length === 0) return subtree;
  let { count, bytes } = subtree;
  const { edits: earlier, node, pages } = subtree;
  for (const { key, value, replacedBytes } of later) {
    count += Number(value !== undefined) - Number(replacedBytes !== undefined);
    bytes += (value === undefined ? 0 : key.length + value.length) - (replacedBytes ?? 0);
  }
  return { node, edits: earlier.length === 0 ? later : mergedEdits(earlier, later), count, bytes, pages };
}

function mergedEdits(earlier: readonly Edit[], later: readonly Edit[]): readonly Edit[] {
  const edits: Edit[] = [];
  let at = 0;
  for (const edit of later) {
    const { key, value } = edit;
    for (const end = editIndexOf(earlier, key, at); at < end; at++) edits.push(earlier[at] as Edit);
    const same = earlier[at]?.key === key ? earlier[at++] : undefined;
    if (same === undefined) edits.push(edit);
    else if (value !== undefined || same.replacedBytes !== undefined)
      edits.push({ ...edit, replacedBytes: same.replacedBytes });
  }
  for (; at < earlier.length; at++) edits.push(earlier[at] as Edit);
  return edits;
}

/** A leaf takes the edits as entries. A branch passes them to its children. */
export function edited(node: TreeNode, edits: readonly Edit[]): TreeNode {
  if (edits.length === 0) return node;
  if (isLeaf(node)) return editedLeaf(node, edits);
  const { starts } = node;
  let from = 0;
  const children = node.children.map((child, index) => {
    const next = starts[index + 1];
    const to = next === undefined ? edits.length : editIndexOf(edits, next, from);
    const own = from === to ? NO_EDITS : edits.slice(from, to);
    from = to;
    return withEdits(child, own);
  });
  return { starts, children };
}

function editedLeaf(leaf: Leaf, edits: readonly Edit[]): Leaf {
  const keys: string[] = [];
  const values: string[] = [];
  visitEdited(leaf, edits, 0, Number.POSITIVE_INFINITY, (key, value) => {
    keys.push(key);
    values.push(value);
  });
  return { keys, values };
}

/** Visits the entries that the leaf has after the edits, with positions from `from` up to, but without, `to`. */
export function visitEdited(
  { keys, values }: Leaf,
  edits: readonly Edit[],
  from: number,
  to: number,
  visit: (key: string, value: string) => void,
): void {
  let [at, position] = [0, 0];
  for (let index = 0; index <= edits.length && position < to; index++) {
    const edit = edits[index];
    const end = edit === undefined ? keys.length : keyIndexOf(keys, edit.key, at);
    const last = Math.min(end, at + to - position);
    for (let kept = at + Math.max(0, from - position); kept < last; kept++)
      visit(keys[kept] as string, values[kept] as string);
    position += end - at;
    at = edit?.replacedBytes === undefined ? end : end + 1;
    if (edit?.value === undefined) continue;
    if (position >= from && position < to) visit(edit.key, edit.value);
    position++;
  }
}

/** The index of the first key, from `from` on, that is not below `key`. */
export function keyIndexOf(keys: readonly string[], key: string, from = 0): number {
  if (from >= keys.length || (keys[from] as string) >= key) return from;
  let low = from + 1;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** As {@link keyIndexOf}. */
export function editIndexOf(edits: readonly Edit[], key: string, from = 0): number {
  let low = from;
  let high = edits.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((edits[middle] as Edit).key < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function childIndexOf({ starts }: Branch, key: string): number {
  const index = keyIndexOf(starts, key, 1);
  return starts[index] === key ? index : index - 1;
}
