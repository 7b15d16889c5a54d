import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PRIVATE_FILE } from '../../features/backups/folders/chain-files.ts';
import { PRIVATE_FOLDER } from '../../storage/disk.ts';

/**
 * Notes the keys that take several writes, for as long as those are incomplete. So a repeated undo can tell its own
 * partial write from that of a client. A note is an empty file in the follower's folder.
 */
export class BegunKeys {
  private readonly folder: string;

  /** `undo`: the same text for each repetition. */
  constructor(
    folder: string,
    private readonly undo: string,
  ) {
    this.folder = join(folder, '.undo');
  }

  /** The same for each repetition of this undo, and for no other. */
  idOf(key: string): string {
    return createHash('sha256').update(`${this.undo}\0${key}`).digest('hex');
  }

  has(key: string): boolean {
    return existsSync(join(this.folder, this.idOf(key)));
  }

  async clear(key: string): Promise<void> {
    if (this.has(key)) await rm(join(this.folder, this.idOf(key)));
  }

  /** The note stays if `write` fails. */
  async during<Result>(key: string, write: () => Promise<Result>): Promise<Result> {
    const note = join(this.folder, this.idOf(key));
    await mkdir(this.folder, { recursive: true, mode: PRIVATE_FOLDER });
    await writeFile(note, '', { mode: PRIVATE_FILE });
    const result = await write();
    await rm(note);
    return result;
  }
}
