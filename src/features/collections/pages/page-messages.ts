/**
 * The messages about pages.
 *
 *     changePages  pages that an owner has stored or deleted, with their dots -> nothing, once they are flushed
 *     stagePages   pages that the receiver is to store on a majority -> nothing
 *     fetchPages   names -> those of the pages that the node has, as far as they fit
 *     holdPages    a key, and the head whose pages are being read; a notice
 */

import type { SpaceClaim } from '../../../contracts/ports.ts';
import { type ByteReader, type ByteWriter, DecodeError } from '../../../core/bytes.ts';
import { type Container, readContainer, writeContainer } from '../../../core/causality/container.ts';
import { type Dot, readDot, writeDot } from '../../../core/causality/dot.ts';
import type { Page } from '../../../core/pages/page.ts';
import { type KeyAddress, readAddress, writeAddress } from '../../../replica/messages/key-address.ts';
import { defineMethod } from '../../../rpc/method.ts';

export const CHANGE_PAGES = defineMethod('changePages', 40, { hasEpoch: true });
export const STAGE_PAGES = defineMethod('stagePages', 41, { hasEpoch: true });
export const FETCH_PAGES = defineMethod('fetchPages', 42);

export interface PageChange {
  readonly name: string;
  readonly dot: Dot;
  /** Without siblings for a delete. */
  readonly container: Container;
}

/** In the order of their codes. Release 0.6.0 reads 2 as 0. */
const CLAIMS = ['copying', 'growing', 'replacing'] as const satisfies readonly SpaceClaim[];
export type PageClaim = (typeof CLAIMS)[number];

/** The address is that of the key to which the pages belong. */
export interface PageChanges extends KeyAddress {
  readonly changes: readonly PageChange[];
  readonly claim: PageClaim;
}

export function writePageChanges(out: ByteWriter, request: PageChanges): void {
  writeAddress(out, request);
  out.u8(CLAIMS.indexOf(request.claim)).varint(request.changes.length);
  for (const { name, dot, container } of request.changes) {
    writeDot(out.string(name), dot);
    writeContainer(out, container);
  }
}

export function readPageChanges(source: ByteReader): PageChanges {
  const address = readAddress(source);
  const claim = CLAIMS[source.u8()] ?? 'growing';
  const read = (): PageChange => ({ name: source.string(), dot: readDot(source), container: readContainer(source) });
  return { ...address, claim, changes: readList(source, read) };
}

export function writePages(out: ByteWriter, pages: readonly Page[]): void {
  out.varint(pages.length);
  for (const { name, bytes } of pages) out.string(name).bytes(bytes);
}

/** Copies the bytes. */
export const readPages = (source: ByteReader): readonly Page[] =>
  readList(source, () => ({ name: source.string(), bytes: new Uint8Array(source.bytes()) }));

export function writeNames(out: ByteWriter, names: readonly string[]): void {
  out.varint(names.length);
  for (const name of names) out.string(name);
}

export const readNames = (source: ByteReader): readonly string[] => readList(source, () => source.string());

function readList<T>(source: ByteReader, read: () => T): readonly T[] {
  const length = source.varint();
  if (length > source.remaining) throw new DecodeError('a list longer than the message');
  return Array.from({ length }, read);
}
