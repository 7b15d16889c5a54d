/**
 * The bytes of heads and pages.
 *
 *     head     content bytes | pages | generation | note | number of trees | a subtree for each
 *     leaf     0 | entries | key and value of each
 *     branch   1 | children | start and subtree of each
 *     subtree  page id | entries | bytes | pages | edits | key, value and replaced bytes of each
 *
 * Numbers are varints. A string is its length plus 1, and its bytes. An absent string or number is 0.
 */
import { bufferOf, DecodeError } from '../../../core/bytes.ts';
import { ByteStringReader, ByteStringWriter } from './byte-strings.ts';
import type { Page, PageSource } from './page.ts';
import { type NodeSource, Tree } from './tree.ts';
import { type Edit, isLeaf, type Leaf, NO_EDITS, type Subtree, type TreeNode } from './tree-node.ts';

/** The content type of a head begins with this. No client can send it. */
export const PAGED_TYPE = '\0paged/';

export const isPaged = ({ contentType }: { readonly contentType: string }): boolean =>
  contentType.startsWith(PAGED_TYPE);

export interface HeadSummary {
  /** The size of the value, as clients would count it. */
  readonly contentBytes: number;
  readonly pages: number;
  /** The first part of the name of each page. A copy of the value has another one, and else the same bytes. */
  readonly generation: string;
}

export interface Head extends Omit<HeadSummary, 'pages'> {
  /** What the value has beside its trees. */
  readonly note: string;
  readonly trees: readonly Tree[];
}

const LEAF = 0;
const BRANCH = 1;

const pageName = (generation: string, id: string): string => `${generation}.${id}`;

/** Each update of a round continues with the head that the last one has encoded. */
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
  const { contentBytes, generation } = readSummary(reader);
  const note = reader.text();
  const nodes: NodeSource = {
    load: (id) => nodeIn(source.read(pageName(generation, id))),
    isShortOfSpace: () => source.isShortOfSpace?.() === true,
  };
  const roots = ROOTS.get(value) ?? reader.list(() => readSubtree(reader));
  return { contentBytes, generation, note, trees: roots.map((root) => new Tree(root, nodes)) };
}

const SUMMARY_BYTES_MAX = 64;

/** Errors: DecodeError. */
export const summaryOfHead = (value: Uint8Array): HeadSummary =>
  readSummary(new ByteStringReader(textOf(value.subarray(0, SUMMARY_BYTES_MAX))));

const readSummary = (reader: ByteStringReader): HeadSummary => ({
  contentBytes: reader.number(),
  pages: reader.number(),
  generation: reader.text(),
});

/** The lengths of a key and of its value. */
const ENTRY_BYTES = 2;

/**
 * What the entries of all trees take in leaves. Unlike the size of the stored pages, it depends on neither garbage nor
 * waiting edits. Every write needs it, so edits are skipped rather than decoded. Errors: DecodeError.
 */
export function liveBytesOfHead(value: Uint8Array): number {
  const reader = new ByteStringReader(textOf(value));
  readSummary(reader);
  reader.skipText();
  let bytes = 0;
  for (let trees = reader.number(); trees > 0; trees--) {
    reader.skipText();
    bytes += ENTRY_BYTES * reader.number() + reader.number();
    reader.number();
    for (let edits = trees > 1 ? reader.number() : 0; edits > 0; edits--) {
      reader.skipText();
      reader.optionalText();
      reader.number();
    }
  }
  return bytes;
}

/** The name that a page has in a copy with this generation. */
export const nameInGeneration = (name: string, generation: string): string =>
  pageName(generation, name.slice(name.indexOf('.') + 1));

export interface PageReference {
  readonly name: string;
  /** If not, it refers to further pages. */
  readonly isLeaf: boolean;
}

/** The roots of a head. Errors: DecodeError. */
export function referencesOfHead(value: Uint8Array): readonly PageReference[] {
  const reader = new ByteStringReader(textOf(value));
  const { generation } = readSummary(reader);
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

const textOf = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');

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
