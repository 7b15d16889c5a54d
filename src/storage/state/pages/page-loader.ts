/**
 * Loads LMDB's pages with ordinary reads. No page is trusted: it may be damaged, or reused by a later transaction.
 *
 * Errors: DecodeError, if a page is missing or of the wrong kind; those of the operating system.
 */
import { fstatSync, readSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { DecodeError } from '../../../core/bytes.ts';
import { PAGE_HEADER_BYTES } from '../lmdb-file.ts';
import { latestTrees, META_BYTES, pageBytesOf, type Trees } from './meta-pages.ts';
import { TreePage } from './tree-page.ts';

export async function loadTrees(file: FileHandle): Promise<Trees> {
  const first = await bytesAt(file, 0, META_BYTES);
  return latestTrees(first, await bytesAt(file, pageBytesOf(first), META_BYTES));
}

export function loadTreesSync(fd: number): Trees {
  const first = bytesAtSync(fd, 0, META_BYTES);
  return latestTrees(first, bytesAtSync(fd, pageBytesOf(first), META_BYTES));
}

export async function loadPage(file: FileHandle, { pageBytes }: Trees, number: number): Promise<TreePage> {
  return new TreePage(await bytesAt(file, number * pageBytes, pageBytes));
}

export function loadPageSync(fd: number, { pageBytes }: Trees, number: number): TreePage {
  return new TreePage(bytesAtSync(fd, number * pageBytes, pageBytes));
}

/** Where the first page of a large value has the number of its pages. */
const VALUE_PAGES_AT = 20;

/** The lengths are checked first, because a damaged one would allocate gigabytes. */
export function loadValueSync(
  fd: number,
  { pageBytes }: Trees,
  page: number,
  bytes: number,
  fileBytes: number,
): Buffer {
  const offset = page * pageBytes;
  const pages = bytesAtSync(fd, offset, PAGE_HEADER_BYTES).readUInt32LE(VALUE_PAGES_AT);
  if (PAGE_HEADER_BYTES + bytes > pages * pageBytes) throw new DecodeError('a value is longer than its pages');
  if (offset + PAGE_HEADER_BYTES + bytes > fileBytes) throw cutShort(fd);
  return bytesAtSync(fd, offset + PAGE_HEADER_BYTES, bytes);
}

async function bytesAt(file: FileHandle, offset: number, length: number): Promise<Buffer> {
  const bytes = bufferFor(file.fd, offset, length);
  for (let done = 0; done < length; )
    done += someBytes(file.fd, (await file.read(bytes, done, length - done, offset + done)).bytesRead);
  return bytes;
}

function bytesAtSync(fd: number, offset: number, length: number): Buffer {
  const bytes = bufferFor(fd, offset, length);
  for (let done = 0; done < length; ) done += someBytes(fd, readSync(fd, bytes, done, length - done, offset + done));
  return bytes;
}

/** A damaged page number can give an offset that Node does not accept. */
function bufferFor(fd: number, offset: number, length: number): Buffer {
  if (!Number.isSafeInteger(offset + length)) throw cutShort(fd);
  return Buffer.allocUnsafe(length);
}

function someBytes(fd: number, bytesRead: number): number {
  if (bytesRead === 0) throw cutShort(fd);
  return bytesRead;
}

export function cutShort(fd: number): DecodeError {
  return new DecodeError(`its state file seems cut short: expected more than ${fstatSync(fd).size} bytes`);
}
