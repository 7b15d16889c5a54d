/** Keeps the nodes of a {@link ./tree.ts} within their sizes, by moving edits down, splitting and joining. */
import { type Branch, entryBytes, isLeaf, type Leaf, type Subtree, subtreeOf, type TreeNode } from './tree-node.ts';

const LEAF_BYTES = 4096;
const CHILDREN_MAX = 16;
/** The edits that one branch holds for its children. More make writes faster, and reads by position slower. */
const BUFFER_BYTES = 8192;
/** A child's edits move down at this size, even if the buffer has room: a list's edits all go to its two ends. */
const CHILD_EDIT_BYTES = 1536;
/** What an edit takes beside its key and value. */
const EDIT_BYTES = 4;
/** A node below this share of its maximum size is joined with a neighbour. */
const FILL_MIN = 1 / 4;
/** What a subtree's edits have removed may stay in its pages, up to this share of what is left. */
const REMOVED_SHARE = 1 / 4;

/** Returns the node of a subtree with its edits applied. Errors: MissingPages. */
export type Open = (subtree: Subtree) => TreeNode;

export function editBytes({ edits }: Subtree): number {
  let bytes = 0;
  for (const { key, value } of edits) bytes += EDIT_BYTES + key.length + (value?.length ?? 0);
  return bytes;
}

/** Whether the edits must move down to free space, however small they are: a short edit can remove a large entry. */
export function wastesSpace({ edits, bytes }: Subtree): boolean {
  let removed = 0;
  for (const { key, value, replacedBytes = 0, isUrgent } of edits) {
    if (isUrgent) return true;
    removed += Math.max(0, replacedBytes - (value === undefined ? 0 : key.length + value.length));
  }
  return removed > REMOVED_SHARE * bytes;
}

/** The root of a tree with the content of this node, which may be of any size. */
export function balancedRoot(node: TreeNode, open: Open): Subtree {
  let level = balanced(node, open);
  while (level.children.length > 1) level = splitBranch(level);
  const [root = subtreeOf({ keys: [], values: [] })] = level.children;
  const [only, other] = typeof root.node === 'string' || isLeaf(root.node) ? [] : root.node.children;
  return only !== undefined && other === undefined ? balancedRoot(open(only), open) : root;
}

/** The nodes that replace this one, as the children of a branch: none if it is empty, several if it is too large. */
function balanced(node: TreeNode, open: Open): Branch {
  return isLeaf(node) ? splitLeaf(node) : splitBranch(withoutSmallChildren(flushed(node, open), open));
}

/** Drops empty children. Rewrites those that waste space, and those with most edits until the rest fit into the buffer. */
function flushed(branch: Branch, open: Open): Branch {
  const sizes = branch.children.map((child, index) => ({ index, bytes: child.count === 0 ? 0 : editBytes(child) }));
  let total = sizes.reduce((sum, { bytes }) => sum + bytes, 0);
  const due = new Set<number>();
  for (const { index, bytes } of sizes.sort((one, other) => other.bytes - one.bytes)) {
    if (total <= BUFFER_BYTES && bytes <= CHILD_EDIT_BYTES) break;
    due.add(index);
    total -= bytes;
  }
  const result = new BranchBuilder();
  branch.children.forEach((child, index) => {
    const start = branch.starts[index] as string;
    if (child.count === 0) return;
    if (due.has(index) || wastesSpace(child)) result.addAll(start, balanced(open(child), open));
    else result.add(start, child);
  });
  return result;
}

function withoutSmallChildren(branch: Branch, open: Open): Branch {
  const { starts, children } = branch;
  if (!children.some(isSmall)) return branch;
  const result = new BranchBuilder();
  for (let at = 0; at < children.length; at++) {
    const [left, right] = [children[at] as Subtree, children[at + 1]];
    const isJoined = right !== undefined && (isSmall(left) || (at + 2 === children.length && isSmall(right)));
    const start = starts[at] as string;
    if (isJoined) result.addAll(start, balanced(joined(open(left), starts[++at] as string, open(right)), open));
    else result.add(start, left);
  }
  return result;
}

/** Only nodes that are being rewritten are judged: the others would have to be read. */
function isSmall({ node, bytes }: Subtree): boolean {
  if (typeof node === 'string') return false;
  return isLeaf(node) ? bytes < FILL_MIN * LEAF_BYTES : node.children.length < FILL_MIN * CHILDREN_MAX;
}

/** All leaves have the same depth, so neighbours are of the same kind. */
function joined(left: TreeNode, start: string, right: TreeNode): TreeNode {
  if (isLeaf(left)) {
    const { keys, values } = right as Leaf;
    return { keys: left.keys.concat(keys), values: left.values.concat(values) };
  }
  const { starts, children } = right as Branch;
  return { starts: left.starts.concat(starts.with(0, start)), children: left.children.concat(children) };
}

/** Splits into parts of about equal size. A large entry gets a leaf of its own. */
function splitLeaf(leaf: Leaf): Branch {
  const { keys, values } = leaf;
  const total = subtreeOf(leaf).bytes;
  const partBytes = total / Math.ceil(total / LEAF_BYTES);
  const result = new BranchBuilder();
  for (let from = 0, to = 0; from < keys.length; from = to) {
    let bytes = entryBytes(leaf, to++);
    while (to < keys.length && bytes < partBytes && entryBytes(leaf, to) < LEAF_BYTES) bytes += entryBytes(leaf, to++);
    const start = from === 0 ? '' : shortestAbove(keys[from - 1] as string, keys[from] as string);
    result.add(start, subtreeOf({ keys: keys.slice(from, to), values: values.slice(from, to) }));
  }
  return result;
}

/** The shortest prefix of `key` that is above `lower`. */
function shortestAbove(lower: string, key: string): string {
  let length = 0;
  while (length < lower.length && lower.charCodeAt(length) === key.charCodeAt(length)) length++;
  return key.slice(0, length + 1);
}

function splitBranch({ starts, children }: Branch): Branch {
  const parts = Math.ceil(children.length / CHILDREN_MAX);
  const result = new BranchBuilder();
  for (let part = 0; part < parts; part++) {
    const [from, to] = [part, part + 1].map((index) => Math.floor((index * children.length) / parts));
    const node = { starts: starts.slice(from, to).with(0, ''), children: children.slice(from, to) };
    result.add(starts[from as number] as string, subtreeOf(node));
  }
  return result;
}

class BranchBuilder implements Branch {
  readonly starts: string[] = [];
  readonly children: Subtree[] = [];

  add(start: string, child: Subtree): void {
    this.starts.push(start);
    this.children.push(child);
  }

  addAll(start: string, { starts, children }: Branch): void {
    for (const [index, child] of children.entries()) this.add(index === 0 ? start : (starts[index] as string), child);
  }
}
