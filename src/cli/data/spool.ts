import { randomUUID } from 'node:crypto';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { bufferOf } from '../../core/bytes.ts';
import { FatalError, messageOf } from '../../platform/contracts/errors.ts';
import { linesOf } from '../../platform/encoding/lines.ts';
import { EXIT } from '../exit-codes.ts';

const CHUNK_BYTES = 1024 * 1024;

/**
 * Keeps JSON documents in a temporary file, to read them back in order. The file loses its name at once, so not even a
 * killed process leaves data behind. Errors of all methods: FatalError.
 */
export class Spool<Item> {
  private pending = '';

  private constructor(
    private readonly file: FileHandle,
    private readonly folder: string,
  ) {}

  static async open<Item>(folder: string): Promise<Spool<Item>> {
    const path = join(folder, `.quorate-${randomUUID()}`);
    try {
      const file = await open(path, 'wx+', 0o600);
      await rm(path);
      return new Spool(file, folder);
    } catch (cause) {
      throw spoolError(folder, cause);
    }
  }

  async add(item: Item): Promise<void> {
    this.pending += `${JSON.stringify(item)}\n`;
    if (this.pending.length >= CHUNK_BYTES) await this.flush();
  }

  async *items(): AsyncGenerator<Item, void> {
    await this.flush();
    try {
      const chunks = this.file.createReadStream({ start: 0, autoClose: false, highWaterMark: CHUNK_BYTES });
      for await (const line of linesOf(chunks)) yield JSON.parse(bufferOf(line).toString());
    } catch (cause) {
      throw spoolError(this.folder, cause);
    }
  }

  close(): Promise<void> {
    return this.file.close();
  }

  private async flush(): Promise<void> {
    try {
      await this.file.appendFile(this.pending);
      this.pending = '';
    } catch (cause) {
      throw spoolError(this.folder, cause);
    }
  }
}

const spoolError = (folder: string, cause: unknown): FatalError =>
  new FatalError(`cannot use a temporary file in ${folder}: ${messageOf(cause)}`, EXIT.error, { cause });
