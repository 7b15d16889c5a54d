import { fdatasync, writev, writevSync } from 'node:fs';
import { type FileHandle, mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { LogDevice, LogSegment } from '../devices.ts';
import { checkSpace, isNoSpace, namesIn, PRIVATE_FOLDER, syncFolder, writeContent, writeZeros } from '../disk.ts';
import { pageStart, unwritten, WholePages } from './whole-pages.ts';

/** The log as numbered files in one folder, such as `0000000000000001.log`. Unfinished ones end in `.new`. */
export class FileLogDevice implements LogDevice {
  private readonly opened = new Set<FileLogSegment>();

  private constructor(
    private readonly folder: string,
    readonly segmentBytes: number,
  ) {}

  static async open(folder: string, segmentBytes: number): Promise<FileLogDevice> {
    await mkdir(folder, { recursive: true, mode: PRIVATE_FOLDER });
    await removeHalfCreated(folder);
    return new FileLogDevice(folder, segmentBytes);
  }

  async list(): Promise<readonly number[]> {
    const names = await readdir(this.folder);
    return names
      .filter((name) => SEGMENT_NAME.test(name))
      .map((name) => Number.parseInt(name, 10))
      .sort((a, b) => a - b);
  }

  async create(number: number, bytes: number): Promise<LogSegment> {
    const file = await createFile(this.folder, number, bytes, (created) => writeZeros(created, 0, bytes));
    return new FileLogSegment(this.folder, number, bytes, file, this.opened);
  }

  async open(number: number): Promise<LogSegment> {
    const file = await open(segmentPath(this.folder, number), 'r+');
    const { size } = await file.stat();
    return new FileLogSegment(this.folder, number, size, file, this.opened);
  }

  async close(): Promise<void> {
    for (const segment of this.opened) await segment.close();
  }
}

/** Creates a segment's file atomically, possibly over an existing one. It gets its name once all of it is on disk. */
async function createFile(
  folder: string,
  number: number,
  bytes: number,
  fill: (file: FileHandle) => Promise<void>,
): Promise<FileHandle> {
  const path = segmentPath(folder, number);
  await checkSpace(folder, bytes);
  const file = await open(path + NEW, 'w+');
  try {
    await fill(file);
    await file.sync();
    await rename(path + NEW, path);
    await syncFolder(folder);
    return file;
  } catch (error) {
    await file.close();
    await rm(path + NEW, { force: true });
    throw error;
  }
}

export async function removeHalfCreated(folder: string): Promise<void> {
  for (const name of await readdir(folder)) if (name.endsWith(NEW)) await rm(join(folder, name));
}

/** Whether a change was ever written to the log in this folder, if there is one. New segments contain only zeros. */
export async function hasLoggedChanges(folder: string): Promise<boolean> {
  for (const name of await namesIn(folder)) {
    if (!SEGMENT_NAME.test(name)) continue;
    const file = await open(join(folder, name), 'r');
    const { buffer } = await file.read({ position: 0 }).finally(() => file.close());
    if (buffer.some((byte) => byte !== 0)) return true;
  }
  return false;
}

class FileLogSegment implements LogSegment {
  private pages: WholePages;

  constructor(
    private readonly folder: string,
    public number: number,
    readonly bytes: number,
    private file: FileHandle,
    private readonly opened: Set<FileLogSegment>,
  ) {
    this.pages = new WholePages(bytes);
    opened.add(this);
  }

  get name(): string {
    return segmentPath(this.folder, this.number);
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const bytes = Buffer.allocUnsafeSlow(length);
    let done = 0;
    while (done < length) {
      const { bytesRead } = await this.file.read(bytes, done, length - done, offset + done);
      if (bytesRead === 0) throw new Error(`${this.name} ends at ${offset + done}`);
      done += bytesRead;
    }
    return bytes;
  }

  /** Writes a small group synchronously: 3 us to the page cache, against 50 us of CPU for another thread. */
  async write(offset: number, bytes: Uint8Array): Promise<void> {
    const start = pageStart(offset);
    // Only once, if a start continues the log in the middle of a segment.
    if (!this.pages.knowsBytesBefore(offset)) this.pages.onWritten(start, await this.read(start, offset - start));
    const pieces = this.pages.around(offset, bytes);
    let done = bytes.length <= SYNCHRONOUS_BYTES ? writevSync(this.file.fd, pieces, start) : 0;
    for (let left = unwritten(pieces, done); left.length > 0; left = unwritten(pieces, done))
      done += (await writeAt(this.file.fd, left, start + done)).bytesWritten;
    this.pages.onWritten(offset, bytes);
  }

  /** Flushes the data alone (fdatasync): blocks and length are on disk since the segment was created. */
  sync(): Promise<void> {
    return flushData(this.file.fd);
  }

  /** On a full disk it writes in place, which fails if a block is bad. */
  async renew(content: Uint8Array): Promise<void> {
    const { file: old, folder, number } = this;
    this.pages = new WholePages(this.bytes);
    try {
      this.file = await createFile(folder, number, content.length, (created) => writeContent(created, content));
      await old.close();
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      await writeContent(old, content);
      await old.sync();
    }
  }

  async renumber(number: number): Promise<void> {
    await rename(this.name, segmentPath(this.folder, number));
    this.number = number;
    await syncFolder(this.folder);
  }

  async remove(): Promise<void> {
    await rm(this.name);
    await this.close();
    await syncFolder(this.folder);
  }

  async close(): Promise<void> {
    if (this.opened.delete(this)) await this.file.close();
  }
}

// The promises of a file handle take twice the processor time.
const writeAt = promisify(writev);
const flushData = promisify(fdatasync);

const NEW = '.new';
const SYNCHRONOUS_BYTES = 64 * 1024;
const SEGMENT_NAME = /^\d{16}\.log$/;

function segmentPath(folder: string, number: number): string {
  return join(folder, `${String(number).padStart(16, '0')}.log`);
}
