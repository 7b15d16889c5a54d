/** The values of Redis clients. All strings are byte strings: each character stands for one byte. */
import type { Dictionary } from './dictionary.ts';
import type { List } from './list.ts';
import { NUMBER_KEY_BYTES } from './number-key.ts';
import type { SortedSet } from './sorted-set.ts';

export type Value = { readonly type: 'string'; readonly text: string } | Collection;

/** As in Redis, a collection is never stored empty: its key is deleted with its last member. */
export type Collection =
  | Hash
  | { readonly type: 'set'; readonly members: Dictionary }
  | { readonly type: 'zset'; readonly scores: SortedSet }
  | { readonly type: 'list'; readonly items: List };

export interface Hash {
  readonly type: 'hash';
  readonly fields: Dictionary;
  /** Expiry of fields, in ms since 1970. Undefined if none expires. */
  readonly expiries?: SortedSet;
  /** The key's own {@link Entry.expiresMs}, if the store expires the key earlier, with its last field. */
  readonly keyExpiresMs?: number;
}

export type ValueType = Value['type'];

/** A value with its expiry in ms since 1970: {@link NEVER}, or undefined for the bucket's default. */
export interface Entry {
  readonly value: Value;
  readonly expiresMs: number | undefined;
}

export const NEVER = Number.POSITIVE_INFINITY;

export interface StoredValue {
  readonly contentType: string;
  readonly value: Uint8Array;
}

export function sizeOf(value: Value): number {
  switch (value.type) {
    case 'string':
      return value.text.length;
    case 'hash':
      return value.fields.size;
    case 'set':
      return value.members.size;
    case 'zset':
      return value.scores.size;
    case 'list':
      return value.items.size;
  }
}

/** The size of the value's JSON, if nothing in it were escaped, and all scores had one digit. It reads no page. */
export function contentBytesOfValue(value: Value): number {
  switch (value.type) {
    case 'string':
      return value.text.length;
    case 'hash':
      return value.fields.bytes + '"":"",'.length * value.fields.size + (value.expiries?.byMember.bytes ?? 0);
    case 'set':
      return value.members.bytes + '"",'.length * value.members.size;
    case 'zset':
      return value.scores.byMember.bytes + ('"":0,'.length - NUMBER_KEY_BYTES) * value.scores.size;
    case 'list':
      return value.items.bytes + '"",'.length * value.items.size;
  }
}
