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
import { bufferOf, DecodeError } from '../bytes.ts';
import type { Page, PageSource } from './page.ts';
import { Tree } from './tree.ts';
import { type Edit, isLeaf, NO_EDITS, type Subtree, type TreeNode } from './tree-node.ts';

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
  const out = new Writer().number(head.contentBytes).number(pagesIn(roots)).text(head.generation).text(head.note);
  out.number(roots.length);
  for (const root of roots) writeSubtree(out, root);
  return { value: out.finish(), pages };
}

const pagesIn = (subtrees: readonly Subtree[]): number => subtrees.reduce((sum, { pages }) => sum + pages, 0);

/** Errors: DecodeError. */
export function decodeHead(value: Uint8Array, source: PageSource): Head {
  const reader = new Reader(value);
  const { contentBytes, generation } = readSummary(reader);
  const note = reader.text();
  const load = (id: string): TreeNode => nodeIn(source.read(pageName(generation, id)));
  return { contentBytes, generation, note, trees: reader.list(() => new Tree(readSubtree(reader), load)) };
}

const SUMMARY_BYTES_MAX = 64;

/** Errors: DecodeError. */
export const summaryOfHead = (value: Uint8Array): HeadSummary =>
  readSummary(new Reader(value.subarray(0, SUMMARY_BYTES_MAX)));

const readSummary = (reader: Reader): HeadSummary => ({
  contentBytes: reader.number(),
  pages: reader.number(),
  generation: reader.text(),
});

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
  const reader = new Reader(value);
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
  const out = new Writer();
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
  const reader = new Reader(bytes);
  const kind = reader.number();
  const keys: string[] = [];
  const afterKey = <T>(read: () => T): T[] =>
    reader.list(() => {
      keys.push(reader.text());
      return read();
    });
  if (kind === LEAF) return { keys, values: afterKey(() => reader.text()) };
  if (kind === BRANCH) return { starts: keys, children: afterKey(() => readSubtree(reader)) };
  throw new DecodeError(`a page of kind ${kind}`);
}

function writeSubtree(out: Writer, { node, count, bytes, pages, edits }: Subtree): void {
  out.text(node as string);
  out.number(count).number(bytes).number(pages).number(edits.length);
  for (const { key, value, replacedBytes = -1 } of edits) {
    out.text(key).text(value);
    out.number(replacedBytes + 1);
  }
}

function readSubtree(reader: Reader): Subtree {
  const [node, count, bytes, pages] = [reader.text(), reader.number(), reader.number(), reader.number()];
  const edits = reader.list((): Edit => {
    const key = reader.text();
    const value = reader.optionalText();
    const replaced = reader.number();
    return { key, value, replacedBytes: replaced === 0 ? undefined : replaced - 1 };
  });
  return { node, edits: edits.length === 0 ? NO_EDITS : edits, count, bytes, pages };
}

/** Builds one byte string, and converts it once: a page has hundreds of short strings, and each conversion is slow. */
class Writer {
  private all = '';

  number(value: number): this {
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.all += String.fromCharCode(128 + (rest % 128));
    this.all += String.fromCharCode(rest);
    return this;
  }

  text(text: string | undefined): this {
    this.number(text === undefined ? 0 : text.length + 1);
    if (text !== undefined) this.all += text;
    return this;
  }

  finish(): Uint8Array {
    return Buffer.from(this.all, 'latin1');
  }
}

/** Errors, in all methods: DecodeError. */
class Reader {
  private readonly all: string;
  private at = 0;

  constructor(bytes: Uint8Array) {
    this.all = bufferOf(bytes).toString('latin1');
  }

  number(): number {
    for (let value = 0, unit = 1; this.at < this.all.length; unit *= 128) {
      const byte = this.all.charCodeAt(this.at++);
      value += (byte & 127) * unit;
      if (byte < 128) return value;
    }
    throw new DecodeError('a page ends within a number');
  }

  optionalText(): string | undefined {
    const length = this.number() - 1;
    if (length < 0) return undefined;
    const start = this.at;
    this.at += length;
    if (this.at > this.all.length) throw new DecodeError('a page ends within a string');
    return this.all.slice(start, this.at);
  }

  text(): string {
    const text = this.optionalText();
    if (text === undefined) throw new DecodeError('a page lacks a string');
    return text;
  }

  list<T>(read: () => T): T[] {
    const items: T[] = [];
    for (let left = this.number(); left > 0; left--) items.push(read());
    return items;
  }
}
