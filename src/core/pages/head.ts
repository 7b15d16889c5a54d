/**
 * The head of a paged value, as far as the store needs it to count a bucket's size.
 *
 *     head     content bytes | pages | generation | note | number of trees | a subtree for each
 *     subtree  page id | entries | bytes | pages | edits | key, value and replaced bytes of each
 *
 * Numbers are varints. A string is its length plus 1, and its bytes. An absent string or number is 0.
 */
import { ByteStringReader, textOf } from './byte-strings.ts';

/** The content type of a head begins with this. No client can send it. */
export const PAGED_TYPE = '\0paged/';

export const isPaged = ({ contentType }: { readonly contentType: string }): boolean =>
  contentType.startsWith(PAGED_TYPE);

export interface HeadTotals {
  /** The size of the value, as clients would count it. */
  readonly contentBytes: number;
  readonly pages: number;
  /** The first part of the name of each page. A copy of the value gets a new one, and keeps the bytes of all pages. */
  readonly generation: string;
}

const TOTALS_BYTES_MAX = 64;

/** Errors: DecodeError. */
export const totalsOfHead = (value: Uint8Array): HeadTotals =>
  readTotals(new ByteStringReader(textOf(value.subarray(0, TOTALS_BYTES_MAX))));

export const readTotals = (reader: ByteStringReader): HeadTotals => ({
  contentBytes: reader.number(),
  pages: reader.number(),
  generation: reader.text(),
});

/** What a leaf needs for the lengths of a short key and of its value. */
const ENTRY_BYTES = 2;

/**
 * What the entries of all trees take in leaves. Unlike the size of the stored pages, it depends on neither garbage nor
 * waiting edits. Every write needs it, so edits are skipped rather than decoded. Errors: DecodeError.
 */
export function liveBytesOfHead(value: Uint8Array): number {
  const reader = new ByteStringReader(textOf(value));
  readTotals(reader);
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
