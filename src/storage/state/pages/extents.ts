/** Reads the pages of a large value only so that the page cache has them. */
import { readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { PAGE_HEADER_BYTES } from '../lmdb-file.ts';
import type { LeafNode } from './tree-page.ts';

/** A length may be damaged. */
const VALUE_BYTES_MAX = 64 << 20;
/** Takes the bytes of large values, which nobody looks at. */
const sink = Buffer.allocUnsafeSlow(1 << 20);

/** The place of a large value in the file, with the header of its first page. */
export interface Extent {
  readonly offset: number;
  readonly bytes: number;
}

/** Undefined if the value is within its leaf. */
export function extentOf({ page, valueBytes }: LeafNode, pageBytes: number): Extent | undefined {
  if (page === undefined) return undefined;
  return { offset: page * pageBytes, bytes: PAGE_HEADER_BYTES + Math.min(valueBytes, VALUE_BYTES_MAX) };
}

export async function readExtent(file: FileHandle, { offset, bytes }: Extent): Promise<void> {
  for (let at = 0; at < bytes; at += sink.length)
    await file.read(sink, 0, Math.min(sink.length, bytes - at), offset + at);
}

export function readExtentSync({ fd }: FileHandle, { offset, bytes }: Extent): void {
  for (let at = 0; at < bytes; at += sink.length) readSync(fd, sink, 0, Math.min(sink.length, bytes - at), offset + at);
}
