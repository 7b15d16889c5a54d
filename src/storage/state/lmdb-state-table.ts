import { type FileHandle, mkdir, open as openFile } from 'node:fs/promises';
import { join } from 'node:path';
import { open, type RootDatabase } from 'lmdb';
import { DamagedData } from '../damaged-data.ts';
import type { CountedTable, Side, StateEntry, StateSpace, StateWrite } from '../devices.ts';
import {
  type CopyOnWrite,
  checkSpace,
  copyOnWriteOf,
  diskSpaceOf,
  isNoSpace,
  PRIVATE_FOLDER,
  withFileInMemory,
  writeZeros,
} from '../disk.ts';
import { type CommitRetries, FreeListWorkarounds } from './free-list-workarounds.ts';
import {
  addedByRemovalsMax,
  addedPagesMax,
  countEntries,
  countPages,
  PAGE_HEADER_BYTES,
  type PageCounts,
  removeHalfCreated,
  TABLE_KEY_BYTES_MAX,
  writtenPagesMax,
} from './lmdb-file.ts';
import { MissingKeys } from './missing-keys.ts';
import type { Extent } from './pages/extents.ts';
import { LargeValues } from './pages/large-values.ts';
import { checkHeader } from './pages/meta-pages.ts';
import { EVERYTHING, isBefore, keyAfter } from './state-format.ts';

export const STATE_FILE = 'state.mdb';

/** What a table shares with the copies that replace it. */
export interface ColdReads {
  /** Whether values may be missing from memory. Only then is it worth reading them before LMDB does. */
  isCold: () => boolean;
  /** How many reads ahead of LMDB have failed. */
  errors: number;
}

/**
 * The state as one LMDB environment. Why these options:
 *
 * - `overlappingSync: false`: otherwise a value can be read before it is durable, and stays visible after a failed
 *   flush.
 * - `eventTurnBatching: false`: otherwise each commit has a promise that no caller gets, whose rejection ends the
 *   process. A `batch` is one transaction either way.
 * - `mapSize`: address space only, the file grows with its content; remapping a growing file would stall readers.
 * - no `useWritemap`: a stray pointer could damage the file.
 * - `noReadAhead`, unless a tool reads the whole file: a lookup would read 800 KiB instead of 15, and evict as much.
 * - no compression, cache or encoding: values are checksummed bytes, and the store has a cache of its own.
 */
export class LmdbStateTable implements CountedTable {
  coldReads: ColdReads = { isCold: () => false, errors: 0 };
  private readonly largeValues: LargeValues;
  private readonly workarounds: FreeListWorkarounds;
  /** The number of free pages at the latest {@link releasePages}. */
  private freePages = 0;
  private readonly prefetches = new Set<Promise<void>>();
  private mayPrefetch = true;

  private constructor(
    /** Must be updated when the file is renamed. */
    public path: string,
    private readonly database: RootDatabase<Uint8Array, Uint8Array>,

    /** Blocks are allocated to the file at least up to here. */
    private fileBytes: number,
    private readonly removals: number,

    /** Whether writing to allocated pages needs free disk space. */
    readonly copyOnWrite: CopyOnWrite,
    readonly retries: CommitRetries,
    file: FileHandle,
    private readonly isOffline: boolean,
  ) {
    this.workarounds = new FreeListWorkarounds(() => this.rewriteRecord(), retries);
    this.largeValues = new LargeValues(file, () => void this.coldReads.errors++);
  }

  /**
   * `isNew`: nothing was ever stored. A transaction with up to `removals` removals succeeds even on a full disk.
   * `isOffline`: for a tool, which reads the whole file, and whose writes may block.
   */
  static async open(
    folder: string,
    isNew: boolean,
    removals: number,
    { name = STATE_FILE, isOffline = false, retries = { count: 0 } } = {},
  ): Promise<LmdbStateTable> {
    await mkdir(folder, { recursive: true, mode: PRIVATE_FOLDER });
    const path = join(folder, name);
    if (isNew) await removeHalfCreated(path);
    const fileBytes = await checkHeader(path);
    const database = await withFileInMemory(`${path}-lock`, () =>
      open<Uint8Array, Uint8Array>({
        path,
        encoding: 'binary',
        encoder: BINARY_VALUES,
        keyEncoder: BINARY_KEYS,
        overlappingSync: false,
        eventTurnBatching: false,
        // lmdb-js documents this option, but its types lack it.
        ...{ noReadAhead: !isOffline },
        mapSize: MAP_BYTES,
        maxDbs: 1,
        maxReaders: 32,
      }),
    );
    const copyOnWrite = await copyOnWriteOf(path);
    return new LmdbStateTable(
      path,
      database,
      fileBytes,
      removals,
      copyOnWrite,
      retries,
      await openFile(path),
      isOffline,
    );
  }

  /** Copies the value to Node's shared slab. `getBinary` would allocate an array: 1 us more, of 2.6 per read. */
  get(key: Uint8Array): Uint8Array | undefined {
    if (this.coldReads.isCold()) this.largeValues.readSync(this.largeValues.find(key));
    const reused = this.database.getBinaryFast(key);
    return reused && copyOf(reused);
  }

  async prefetch(keys: readonly Uint8Array[]): Promise<void> {
    if (!this.mayPrefetch) return;
    const done = this.fetchPages(keys.filter((key) => key.length < TABLE_KEY_BYTES_MAX));
    this.prefetches.add(done);
    await done;
    this.prefetches.delete(done);
  }

  private async fetchPages(keys: readonly Uint8Array[]): Promise<void> {
    // The search for a key's successor ends in the same leaf, but does not touch a large value page by page.
    await this.touch(keys.map(keyAfter));
    const touched: Uint8Array[] = [];
    const extents: Extent[] = [];
    for (const key of keys) {
      const extent = this.largeValues.find(key);
      if (extent === undefined) continue;
      if (suitsPrefetch(extent)) touched.push(key);
      else extents.push(extent);
    }
    await this.touch(touched);
    // The caller has only one thread of the pool.
    for (const extent of extents) await this.largeValues.read(extent);
  }

  private touch(keys: Uint8Array[]): Promise<void> {
    return this.workarounds.trackReader(this.database.prefetch(keys));
  }

  /** Call it before the file is truncated: a thread that touched a page beyond its end would kill the process. */
  async endPrefetches(): Promise<void> {
    this.mayPrefetch = false;
    await Promise.all(this.prefetches);
  }

  range(start: Uint8Array, end: Uint8Array, isReverse = false): Iterable<StateEntry> {
    const entries = this.database.getRange(
      isReverse ? { start: end, end: start, reverse: true, exclusiveStart: true, inclusiveEnd: true } : { start, end },
    );
    return this.coldReads.isCold() ? this.largeValues.readAlong(entries, start, end, isReverse) : entries;
  }

  /** A key takes 0.2 us. */
  keys(start: Uint8Array, end: Uint8Array): Iterable<Uint8Array> {
    return this.database.getKeys({ start, end });
  }

  /** LMDB counts an entry in 0.07 us; reading it takes 2. */
  count(start: Uint8Array, end: Uint8Array): number {
    return this.database.getKeysCount({ start, end });
  }

  /**
   * Cursors in both directions begin with the same search, so they return the neighbours of the place where it ends.
   * The nearest may be the damaged key that has misled it, which only the one beyond shows.
   */
  misleads(key: Uint8Array, side: Side): boolean {
    const reverse = side === 'below';
    const [nearest, beyond] = this.database.getKeys({ start: key, end: NO_END, reverse, exclusiveStart: reverse });
    if (nearest === undefined) return false;
    if (isBefore(nearest, key) !== reverse) return true;
    return beyond !== undefined && !(reverse ? isBefore(beyond, nearest) : isBefore(nearest, beyond));
  }

  async write(batch: readonly StateWrite[]): Promise<void> {
    try {
      await this.preallocate(batch);
      for (const { onMissing } of await this.workarounds.commit(() => this.transact(batch))) onMissing?.();
    } catch (error) {
      throw explained(error);
    }
  }

  /** Resolves to the writes whose `onMissing` is due. */
  private async transact(batch: readonly StateWrite[]): Promise<readonly StateWrite[]> {
    const checks: Promise<boolean>[] = [];
    try {
      const missing = new MissingKeys(batch, this);
      const writeAll = (): void => {
        for (const write of batch) {
          const { key, value, isLast } = write;
          if (missing.needsProbe(write)) checks.push(this.database.ifNoExists(key, doNothing));
          if (value === undefined) this.database.remove(key);
          else if (!isLast) this.database.put(key, value);
          else if (this.isOffline) this.database.putSync(key, value, { append: true });
          // An append has a promise of its own, which rejects with the batch.
          else this.database.put(key, value, APPEND).catch(doNothing);
        }
      };
      // Handing each append to LMDB's thread takes more processor time than the append itself.
      const committed = this.isOffline ? this.database.transactionSync(writeAll) : this.database.batch(writeAll);
      const [, areMissing] = await Promise.all([committed, Promise.all(checks)]);
      this.largeValues.forgetPages();
      return missing.suspects(areMissing);
    } catch (error) {
      throw await reasonOf(error);
    }
  }

  /**
   * Commits the first record unchanged: `STORE_KEY`, except in a backup or a freshly restored table, which lack it. A new
   * key could break the appends of a copy, and no space is allocated for a large value.
   */
  private async rewriteRecord(): Promise<void> {
    const [first] = this.database.getRange({ start: EVERYTHING[0], end: EVERYTHING[1] });
    if (first === undefined || first.value.length > REWRITTEN_BYTES_MAX) return;
    await this.transact([first]);
    this.database.resetReadTxn();
  }

  get entries(): number {
    return countEntries(this.database.getStats());
  }

  space(): StateSpace {
    const { total, free, pageBytes } = this.pages();
    const bytes = total * pageBytes;
    const ahead = this.copyOnWrite === 'no' ? Math.max(0, this.fileBytes - bytes) : 0;
    return { bytes, reusable: free * pageBytes, ahead };
  }

  async close(): Promise<void> {
    await this.endPrefetches();
    await this.database.close();
    await this.largeValues.close();
  }

  pages(): PageCounts {
    return countPages(this.database.getStats());
  }

  /**
   * Allocates disk space before LMDB needs it, because even removals copy pages, and would fail on a full disk. When
   * the disk is nearly full, this first writes the blocks that the batch may need, and then those that a batch of
   * removals may need after others have filled the disk.
   */
  private async preallocate(batch: readonly StateWrite[]): Promise<void> {
    const pages = this.pages();
    if (this.copyOnWrite !== 'no') {
      await checkSpace(this.path, writtenPagesMax(pages, batch) * pages.pageBytes + COPIED_BYTES);
      return this.releasePages(pages);
    }
    const needed = (pages.total + addedPagesMax(pages, batch)) * pages.pageBytes;
    const wanted = needed + addedByRemovalsMax(pages, this.removals) * pages.pageBytes;
    if (wanted > this.fileBytes) {
      const { free } = await diskSpaceOf(this.path);
      if (free > wanted - this.fileBytes + AMPLE_BYTES) return;
    }
    await this.releasePages(pages);
    this.fileBytes = Math.max(this.fileBytes, pages.total * pages.pageBytes);
    await this.extend(needed);
    await this.extend(wanted).catch((error: unknown) => {
      if (!isNoSpace(error)) throw error;
    });
  }

  /**
   * Makes an empty transaction, so that the next one can reuse the pages that the last one has freed. They can be
   * reused by the next but one, once no reader uses the snapshot before it. Otherwise large values would take disk
   * space right after removals have freed some within the file.
   */
  private async releasePages({ free }: PageCounts): Promise<void> {
    if (free > this.freePages) await this.workarounds.changeList();
    this.freePages = free;
  }

  private async extend(end: number): Promise<void> {
    if (end <= this.fileBytes) return;
    await checkSpace(this.path, end - this.fileBytes);
    const file = await openFile(this.path, 'r+');
    try {
      await writeZeros(file, this.fileBytes, end);
      this.fileBytes = end;
    } finally {
      await file.close();
    }
  }
}

/**
 * lmdb-js's prefetch takes many values in one call, but waits for each page. And it counts their pages without the
 * header, so it misses the last page of some sizes.
 */
function suitsPrefetch({ bytes }: Extent): boolean {
  const touches = Math.ceil((bytes - PAGE_HEADER_BYTES) / TOUCHED_BYTES);
  return touches <= TOUCHES_MAX && bytes <= touches * TOUCHED_BYTES;
}

const TOUCHED_BYTES = 4096;
const TOUCHES_MAX = 8;

/** Like lmdb-js's `keyEncoding: 'binary'`, but copies keys to Node's shared slab instead of allocating an array each. */
const BINARY_KEYS = {
  writeKey(key: Uint8Array, target: Uint8Array, start: number): number {
    target.set(key, start);
    return start + key.length;
  },
  readKey(source: Uint8Array, start: number, end: number): Uint8Array {
    const key = Buffer.allocUnsafe(end - start);
    for (let at = start; at < end; at++) key[at - start] = source[at] ?? 0;
    return key;
  },
};

/** The same for the values of a range. lmdb-js marks its reused buffer as global; any other is already a copy. */
const BINARY_VALUES = {
  encode: (value: Uint8Array): Uint8Array => value,
  decode: (value: Uint8Array & { readonly isGlobal?: boolean }): Uint8Array => (value.isGlobal ? copyOf(value) : value),
};

/** lmdb-js overrides the `length` of its reused buffer, which `set` ignores. */
function copyOf(reused: Uint8Array): Uint8Array {
  const value = Buffer.allocUnsafe(reused.length);
  value.set(reused.subarray(0, reused.length));
  return value;
}

/** Without it, lmdb-js ends a reverse range at the key 5 if keys have a custom encoder. */
const NO_END = Buffer.alloc(0);

function doNothing(): void {}

/** lmdb-js accepts options in place of the version, as for `putSync`. Its types do not say so. */
const APPEND = { append: true } as unknown as number;
/** With this much free, no other process fills the disk during one transaction. */
const AMPLE_BYTES = 256 << 20;
const REWRITTEN_BYTES_MAX = 8192;
const MAP_BYTES = 2 ** 38;
/** Space that counts as free, but that a copy-on-write file system may need for its own trees. */
const COPIED_BYTES = 2 << 20;

/** LMDB's errors for a damaged tree. lmdb-js reports a batch's last error, which is `BAD_TXN` after any of them. */
const DAMAGE = /^MDB_(PAGE_NOTFOUND|CORRUPTED|CURSOR_FULL|PAGE_FULL|PROBLEM|BAD_TXN)/;

function explained(error: unknown): unknown {
  const name = error instanceof Error ? DAMAGE.exec(error.message)?.[0] : undefined;
  if (name === undefined) return error;
  const detail = `Stored data is damaged: a page of the state file cannot be changed (${name}).`;
  return new DamagedData(detail, { outcome: 'unknown' });
}

/** Unwraps lmdb-js's error. Its `commitError` is a promise that counts as unhandled unless it is awaited. */
async function reasonOf(error: unknown): Promise<unknown> {
  if (!(error instanceof Error) || !('commitError' in error)) return error;
  try {
    await error.commitError;
    return error;
  } catch (reason) {
    return reason;
  }
}
