/**
 * Workarounds for three faults of lmdb 3.5.9, in its own code for the list of free pages (`mdb_freelist_save`). They
 * can go with that version. Each fault can fail a commit to an intact file:
 *
 * 1. The allocator reads a leaf of the list while it is empty: `MDB_BAD_VALSIZE`, `MDB_NOTFOUND` or SIGSEGV. The same
 *    file and the same commit repeat that, so a start that replays its log could fail every time.
 * 2. A commit takes exactly the last free page in memory, and misses a record of the list. A second attempt works.
 * 3. A reader is older than the previous commit: the error of fault 2, or SIGABRT.
 *
 * Why not `maxFreeSpaceToRetain: 0`? With it, some commits fail in every attempt.
 */

/** A table shares it with its copies. */
export interface CommitRetries {
  count: number;
}

const ATTEMPTS_MAX = 4;
/** After this many failures, the same commit would probably fail again. */
const PLAIN_ATTEMPTS = 2;

/** The text of faults 2 and 3. It follows `MDB_BAD_TXN`, which otherwise means damage. */
const MISSED_RECORD = 'reserved freelist had a data entry with zero-size';
/** Damage can cause these too. It fails every attempt, and so is reported in the end. */
const EMPTY_LEAF = /^MDB_(BAD_VALSIZE|NOTFOUND)/;

/** All commits to one file go through this, one at a time (rule commits-get-through). */
export class FreeListWorkarounds {
  /** True at first, because the first commit may be the one that has ended the last process. */
  private isChangeDue = true;
  private readonly readers = new Set<Promise<void>>();

  /** `rewriteRecord` commits a record unchanged, which changes only the list of free pages. */
  constructor(
    private readonly rewriteRecord: () => Promise<void>,
    private readonly retries: CommitRetries,
  ) {}

  /** Makes the next commit wait for a read in another thread. Cursors are not covered: none may span a commit. */
  async trackReader(read: Promise<void>): Promise<void> {
    this.readers.add(read);
    await read.finally(() => this.readers.delete(read));
  }

  /** `transact` makes one whole transaction at each call. Errors: those of its last call. */
  async commit<T>(transact: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      const isLastAttempt = attempt === ATTEMPTS_MAX;
      try {
        // The rewrite may be what fails, and the caller does not need it.
        if (this.isChangeDue && !isLastAttempt) {
          await this.afterReaders(this.rewriteRecord);
          this.isChangeDue = false;
        }
        return await this.afterReaders(transact);
      } catch (error) {
        if (!isFreeListFault(error)) throw error;
        if (isLastAttempt) throw error.message.includes(MISSED_RECORD) ? notSaved(error) : error;
        this.retries.count++;
        if (attempt === PLAIN_ATTEMPTS) this.isChangeDue = true;
      }
    }
  }

  /** Commits only the unchanged record. A start then needs no second one, for which a full disk may have no space. */
  changeList(): Promise<void> {
    this.isChangeDue = true;
    return this.commit(async () => {});
  }

  /** Readers that begin meanwhile see the latest commit, so they need not hold back this one. */
  private async afterReaders<T>(transact: () => Promise<T>): Promise<T> {
    await Promise.allSettled(this.readers);
    return transact();
  }
}

function isFreeListFault(error: unknown): error is Error {
  return error instanceof Error && (error.message.includes(MISSED_RECORD) || EMPTY_LEAF.test(error.message));
}

function notSaved(cause: Error): Error {
  const message = 'LMDB could not save its list of free pages: keep the data folder, and start the node again';
  return new Error(message, { cause });
}
