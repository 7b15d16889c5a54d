/** The two stored forms of a value. A small collection is JSON (./json-form.ts), and a large one is paged. */

import { DecodeError } from '../../../core/bytes.ts';
import { isPaged, PAGED_TYPE } from '../../../core/pages/head.ts';
import { NO_PAGES, type Page, type PageSource } from '../../../core/pages/page.ts';
import { decodeHead, encodeHead } from '../tree/page-format.ts';
import { Tree } from '../tree/tree.ts';
import { Dictionary, SMALL_MEMBERS_MAX, TEXT } from './dictionary.ts';
import { typeOfPlain, valueInPlain } from './json-form.ts';
import { List } from './list.ts';
import { SortedSet } from './sorted-set.ts';
import { type Collection, contentBytesOfValue, type StoredValue, sizeOf, type Value, type ValueType } from './value.ts';

const SMALL_BYTES_MAX = 16 * 1024;
/** A paged collection stays paged until it is this many times below both limits, so its form does not flap. */
const HYSTERESIS = 4;

export function isLarge(value: Collection, wasPaged: boolean): boolean {
  const factor = wasPaged ? HYSTERESIS : 1;
  return factor * sizeOf(value) > SMALL_MEMBERS_MAX || factor * contentBytesOfValue(value) > SMALL_BYTES_MAX;
}

export interface PagedValue extends StoredValue {
  /** The new pages. They must be durable on a majority before the head is proposed (rule pages-before-head). */
  readonly pages: readonly Page[];
}

/** `generation`: that of the head from which the value was derived, if there is one. */
export function pagedValue(value: Collection, generation: string, newId: () => string): PagedValue {
  const note = value.type === 'hash' && value.keyExpiresMs !== undefined ? String(value.keyExpiresMs) : '';
  const head = { contentBytes: contentBytesOfValue(value), generation, note, trees: treesOf(value) };
  const encoded = encodeHead(head, newId);
  return { contentType: PAGED_TYPE + value.type, value: encoded.value, pages: encoded.pages };
}

function treesOf(value: Collection): readonly Tree[] {
  switch (value.type) {
    case 'hash':
      return [value.fields.toTree(), ...(value.expiries?.toTrees() ?? [])];
    case 'set':
      return [value.members.toTree()];
    case 'zset':
      return value.scores.toTrees();
    case 'list':
      return [value.items.tree];
  }
}

export function typeOf(contentType: string): ValueType {
  return isPaged({ contentType }) ? (contentType.slice(PAGED_TYPE.length) as ValueType) : typeOfPlain(contentType);
}

/** A paged value reads its pages when it is used. */
export function valueIn(stored: StoredValue, pages: PageSource = NO_PAGES): Value {
  if (!isPaged(stored)) return valueInPlain(stored);
  const { note, trees } = decodeHead(stored.value, pages);
  const [first = Tree.EMPTY, second = Tree.EMPTY, third] = trees;
  const type = typeOf(stored.contentType);
  switch (type) {
    case 'hash': {
      const fields = new Dictionary(first, TEXT);
      if (third === undefined) return { type, fields };
      const expiries = SortedSet.ofTrees(second, third);
      return note === '' ? { type, fields, expiries } : { type, fields, expiries, keyExpiresMs: Number(note) };
    }
    case 'set':
      return { type, members: new Dictionary(first, TEXT) };
    case 'zset':
      return { type, scores: SortedSet.ofTrees(first, second) };
    case 'list':
      return { type, items: new List(first) };
    default:
      throw new DecodeError(`a paged value of type ${type}`);
  }
}
