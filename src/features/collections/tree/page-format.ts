/**
 * Encodes trees as a head and pages. `core/pages/head.ts` has the layout of a head and of a subtree.
 *
 *     leaf     0 | entries | key and value of each
 *     branch   1 | children | start and subtree of each
 */

import { DecodeError } from '../../../core/bytes.ts';
import { ByteStringReader, ByteStringWriter, textOf } from '../../../core/pages/byte-strings.ts';
import { type HeadTotals, readTotals } from '../../../core/pages/head.ts';
import type { Page, PageReference, PageSource } from '../../../core/pages/page.ts';
import { type NodeSource, Tree } from './tree.ts';
import { type Edit, isLeaf, type Leaf, NO_EDITS, type Subtree, type TreeNode } from './tree-node.ts';

export interface Head extends Omit<HeadTotals, 'pages'> {
  /** Data that belongs to no tree. A hash with expiring fields keeps its key's own expiry here. */
  readonly note: string;
  readonly trees: readonly Tree[];
}

const LEAF = 0;
const BRANCH = 1;

const pageName = (generation: string, id: string): string => `${generation}.${id}`;

/** The roots of encoded heads. The next update of a Paxos round reads the head just written, and need not decode it. */
const ROOTS = new WeakMap<Uint8Array, readonly Subtree[]>();

/** Returns the head's bytes, and a page for each node that is not stored yet. */
export function encodeHead(head: Head, newId: () => string): { readonly value: Uint8Array; readonly pages: Page[] } {
  const pages: Page[] = [];
  const stored = (subtree: Subtree): Subtree => {
    const { node } = subtree;
    if (typeof node === 'string') return subtree;
    const encoded = isLeaf(node) ? node : { starts: node.starts, children: node.children.map(stored) };
    const id = newId();
    pages.push({ name: pageName(head.generation, id), bytes: encodeNode(encoded) });
    return { ...subtree, node: id, pages: 1 + (isLeaf(encoded) ? 0 : pagesIn(encoded.children)) };
  };
  const roots = head.trees.map(({ root }) => stored(root));
  const out = new ByteStringWriter()
    .number(head.contentBytes)
    .number(pagesIn(roots))
    .text(head.generation)
    .text(head.note);
  out.number(roots.length);
  for (const root of roots) writeSubtree(out, root);
  const value = out.finish();
  ROOTS.set(value, roots);
  return { value, pages };
}

const pagesIn = (subtrees: readonly Subtree[]): number => subtrees.reduce((sum, { pages }) => sum + pages, 0);

/** Errors: DecodeError. */
export function decodeHead(value: Uint8Array, source: PageSource): Head {
  const reader = new ByteStringReader(textOf(value));
  const { contentBytes, generation } = readTotals(reader);
  const note = reader.text();
  const nodes: NodeSource = {
    load: (id) => nodeIn(source.read(pageName(generation, id))),
    isShortOfSpace: () => source.isShortOfSpace?.() === true,
  };
  const roots = ROOTS.get(value) ?? reader.list(() => readSubtree(reader));
  return { contentBytes, generation, note, trees: roots.map((root) => new Tree(root, nodes)) };
}

/** Makes the ids of pages and generations. They are unique among all generators, and contain neither a dot nor NUL. */
export function pageIdGenerator(randomBytes: (length: number) => Uint8Array): () => string {
  let prefix: string | undefined;
  let count = 0;
  return () => {
    prefix ??= Buffer.from(randomBytes(9)).toString('base64url');
    return prefix + (count++).toString(36);
  };
}

/** The name that a page has in a copy with this generation. */
export const nameInGeneration = (name: string, generation: string): string =>
  pageName(generation, name.slice(name.indexOf('.') + 1));

/** The roots of a head. Errors: DecodeError. */
export function referencesOfHead(value: Uint8Array): readonly PageReference[] {
  const reader = new ByteStringReader(textOf(value));
  const { generation } = readTotals(reader);
  reader.text();
  return reader.list(() => referenceTo(readSubtree(reader), generation));
}

/** Errors: DecodeError. */
export function referencesOfPage({ name, bytes }: Page): readonly PageReference[] {
  if (bytes[0] === LEAF) return [];
  const node = nodeIn(bytes);
  const generation = name.slice(0, name.indexOf('.'));
  return isLeaf(node) ? [] : node.children.map((child) => referenceTo(child, generation));
}

const referenceTo = ({ node, pages }: Subtree, generation: string): PageReference => ({
  name: pageName(generation, node as string),
  isLeaf: pages === 1,
});

/** A node stays decoded as long as some cache has its page. */
const DECODED = new WeakMap<Uint8Array, TreeNode>();

function nodeIn(bytes: Uint8Array): TreeNode {
  let node = DECODED.get(bytes);
  if (node === undefined) {
    node = decodeNode(bytes);
    DECODED.set(bytes, node);
  }
  return node;
}

function encodeNode(node: TreeNode): Uint8Array {
  const out = new ByteStringWriter();
  if (isLeaf(node)) {
    out.number(LEAF).number(node.keys.length);
    for (const [index, key] of node.keys.entries()) out.text(key).text(node.values[index]);
  } else {
    out.number(BRANCH).number(node.children.length);
    for (const [index, child] of node.children.entries()) writeSubtree(out.text(node.starts[index]), child);
  }
  return out.finish();
}

function decodeNode(bytes: Uint8Array): TreeNode {
  const text = textOf(bytes);
  if (bytes[0] === LEAF) return new StoredLeaf(text);
  if (bytes[0] !== BRANCH) throw new DecodeError(`a page of kind ${bytes[0]}`);
  const reader = new ByteStringReader(text, 1);
  const starts: string[] = [];
  const children = reader.list(() => {
    starts.push(reader.text());
    return readSubtree(reader);
  });
  return { starts, children };
}

/** Most leaves of a large tree are read for a single key, so a leaf is decoded only if more is needed. */
class StoredLeaf implements Leaf {
  private decoded: Leaf | undefined;

  constructor(private readonly text: string) {}

  get keys(): readonly string[] {
    return this.entries.keys;
  }

  get values(): readonly string[] {
    return this.entries.values;
  }

  find(key: string): string | undefined {
    if (!this.text.includes(key)) return undefined;
    const reader = new ByteStringReader(this.text, 1);
    for (let left = reader.number(); left > 0; left--) {
      if (reader.isText(key)) return reader.text();
      reader.skipText();
    }
    return undefined;
  }

  private get entries(): Leaf {
    if (this.decoded !== undefined) return this.decoded;
    const reader = new ByteStringReader(this.text, 1);
    const keys: string[] = [];
    const values = reader.list(() => {
      keys.push(reader.text());
      return reader.text();
    });
    this.decoded = { keys, values };
    return this.decoded;
  }
}

function writeSubtree(out: ByteStringWriter, { node, count, bytes, pages, edits }: Subtree): void {
  out.text(node as string);
  out.number(count).number(bytes).number(pages).number(edits.length);
  for (const { key, value, replacedBytes = -1 } of edits) {
    out.text(key).text(value);
    out.number(replacedBytes + 1);
  }
}

function readSubtree(reader: ByteStringReader): Subtree {
  const [node, count, bytes, pages] = [reader.text(), reader.number(), reader.number(), reader.number()];
  const edits = reader.list((): Edit => {
    const key = reader.text();
    const value = reader.optionalText();
    const replaced = reader.number();
    return { key, value, replacedBytes: replaced === 0 ? undefined : replaced - 1 };
  });
  return { node, edits: edits.length === 0 ? NO_EDITS : edits, count, bytes, pages };
}
