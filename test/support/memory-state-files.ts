import { FatalError } from '../../src/platform/contracts/errors.ts';
import type { CountedTable, StateCopy, StateSpace } from '../../src/storage/devices.ts';
import { EVERYTHING } from '../../src/storage/state/state-format.ts';
import { MemoryStateTable } from './memory-devices.ts';

export type FileStep = 'create' | 'commit' | 'commit-copy' | 'rename' | 'sync-name' | 'free' | 'discard';

/** A table in memory that keeps its largest size, as a file does. */
export class MemoryStateFile extends MemoryStateTable implements CountedTable {
  private fileBytes = 0;
  isClosed = false;

  get entries(): number {
    return this.count(...EVERYTHING);
  }

  override async write(...batch: Parameters<CountedTable['write']>): Promise<void> {
    await super.write(...batch);
    if (this.isClosed) throw new Error('a closed table was written');
    this.fileBytes = this.space().bytes;
  }

  override space(): StateSpace {
    const used = super.space().bytes;
    const bytes = Math.max(this.fileBytes, used);
    return { bytes, reusable: bytes - used, ahead: 0 };
  }

  override async close(): Promise<void> {
    this.isClosed = true;
  }
}

/** The files of a compaction in memory. Every step awaits `settle` before it takes effect, and fails if that rejects. */
export class MemoryStateFiles {
  /** The table that has the state file's name. */
  named: MemoryStateFile;
  /** The table that has this name on disk. */
  durable: MemoryStateFile;
  copy: MemoryStateFile | undefined;

  constructor(private readonly settle: (step: FileStep) => Promise<void> = () => Promise.resolve()) {
    this.named = this.newFile();
    this.durable = this.named;
  }

  readonly createCopy = async (): Promise<StateCopy> => {
    const { settle, named: original } = this;
    await settle('create');
    const table = this.newFile();
    this.copy = table;
    return {
      table,
      discard: async () => {
        await settle('discard');
        await table.close();
        this.copy = undefined;
      },
      replaceOriginal: async () => {
        await settle('rename');
        this.named = table;
        this.copy = undefined;
        await settle('sync-name').catch((cause: unknown) => {
          throw new FatalError('the name is not durable', 1, { cause });
        });
        this.durable = table;
      },
      async *freeReplaced() {
        yield original.space().bytes;
        await settle('free');
        await original.close();
      },
    };
  };

  private newFile(): MemoryStateFile {
    const file: MemoryStateFile = new MemoryStateFile(() => this.settle(file === this.copy ? 'commit-copy' : 'commit'));
    return file;
  }
}
