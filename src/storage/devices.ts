/**
 * The ports through which the storage engine uses a disk: a log of preallocated segments, and an ordered table. The
 * same engine runs over files and LMDB, and in tests over memory that can lose what was not flushed.
 */

/** Numbered files of a fixed length. All their blocks are written once in advance, so that a flush writes data only. */
export interface LogDevice {
  /** The usual size. A change that does not fit gets a larger segment. */
  readonly segmentBytes: number;
  /** The numbers of all segments, ascending. */
  list(): Promise<readonly number[]>;
  /** Creates a segment of zeros. When this resolves, segment and name survive a power cut. */
  create(number: number, bytes: number): Promise<LogSegment>;
  open(number: number): Promise<LogSegment>;
  close(): Promise<void>;
}

export interface LogSegment {
  readonly number: number;
  readonly bytes: number;
  readonly name: string;
  /** Returns a copy of exactly `length` bytes. */
  read(offset: number, length: number): Promise<Uint8Array>;
  /**
   * Writes at the end of the log, one call at a time: what follows the bytes may become zeros. Resolves when the
   * operating system has them. They must not change until then.
   */
  write(offset: number, bytes: Uint8Array): Promise<void>;
  /** Resolves when everything that was written before the call survives a power cut. */
  sync(): Promise<void>;
  /**
   * Rewrites the segment's `content`, as it was read, to other blocks. When this resolves, it survives a power cut.
   * Another flush in place would prove nothing: after a failed fsync, Linux marks the pages as clean and continues to
   * show them.
   */
  renew(content: Uint8Array): Promise<void>;
  /** Renames the segment, and keeps its content. When this resolves, the name survives a power cut. */
  renumber(number: number): Promise<void>;
  remove(): Promise<void>;
}

/**
 * An ordered table of byte strings, LMDB's contract:
 *
 * 1. A write is atomic, and durable when it resolves. It is visible at the latest then, and never before it is durable.
 * 2. Reads are synchronous and see one snapshot within an event-loop tick.
 * 3. A failed write is final, unless the disk was full ({@link isNoSpace}): then nothing was written, and it may be
 *    retried.
 */
export interface StateTable {
  /** Returns a copy of the value. Throws if the table is unreadable. */
  get(key: Uint8Array): Uint8Array | undefined;
  /**
   * The entries with `start <= key < end`, in byte order or its reverse. Lazy: consume or end them within one tick, or
   * before the next write. An open cursor can fail LMDB's commits.
   */
  range(start: Uint8Array, end: Uint8Array, isReverse?: boolean): Iterable<StateEntry>;
  /** The keys of {@link StateTable.range}, without reading their values. */
  keys(start: Uint8Array, end: Uint8Array): Iterable<Uint8Array>;
  /** Counts the entries with `start <= key < end`, by scanning all of them. */
  count(start: Uint8Array, end: Uint8Array): number;
  /**
   * Whether a search for the key ends at a wrong place, as it may if a key in a B+tree is damaged. Checks the keys on
   * one side of that place.
   */
  misleads(key: Uint8Array, side: Side): boolean;
  /** Keys and values must not change before this resolves. */
  write(batch: readonly StateWrite[]): Promise<void>;
  space(): StateSpace;
  close(): Promise<void>;
}

export const BOTH_SIDES = ['above', 'below'] as const;
export type Side = (typeof BOTH_SIDES)[number];

/** What the next step of a scan will read: the first entries within the bounds, up to either limit. */
export interface ScanRange {
  readonly bounds: readonly [start: Uint8Array, end: Uint8Array];
  readonly keys: number;
  readonly bytes: number;
  readonly withValues: boolean;
}

/** How the pages of a mapped state table get into memory. */
export interface PageCache {
  /** Grows whenever any thread of the process reads from the disk. */
  faults(): number;
  /** Looks the keys up in another thread. Never rejects: an error shows when they are read. */
  touch(keys: readonly Uint8Array[]): Promise<void>;
  /** How many calls of `touch` may run at once. */
  readonly threads: number;
  /** How many reads have failed without rejecting. */
  readonly errors?: number;
  /** Like `touch`, for keys that are not known yet. */
  readAhead?(range: ScanRange): Promise<void>;
  /** Reads the whole table, if it fits into memory. Never rejects. */
  warm?(isStopped?: () => boolean): Promise<void>;
}

export interface RebuildableTable extends StateTable {
  /**
   * Atomically replaces a damaged table by a sorted one, with the entries that `salvage` returns. A key
   * that is there twice gets an empty value, since either may be outdated. Writes wait meanwhile.
   */
  rebuild(salvage: Salvage): Promise<void>;
}

/** What a rebuild copies in place of an entry. Undefined drops it. */
export type Salvage = (entry: StateEntry) => StateEntry | undefined;

export interface CountedTable extends StateTable {
  /** The number of entries, as the table has recorded it: without a scan. */
  readonly entries: number;
}

/** A new, empty table that is to replace the state table, the original. A start ignores it until then. */
export interface StateCopy {
  readonly table: CountedTable;
  /** Closes and removes the copy, instead of replacing the original. */
  discard(): Promise<void>;
  /**
   * Atomically makes the copy the table that a start opens. When this resolves, that survives a power cut.
   *
   * Errors: FatalError, if a start may open either table. After any other, it opens the original.
   */
  replaceOriginal(): Promise<void>;
  /** Closes the replaced original, and frees its disk space in pieces. Yields the bytes that are left. */
  freeReplaced(): AsyncIterable<number>;
}

/** The table's file, in bytes. */
export interface StateSpace {
  /** The size up to the last page that was ever used. */
  readonly bytes: number;
  /** The free pages within that. A large value may not fit between the used pages. */
  readonly reusable: number;
  /** The blocks after it that are already allocated to the file. */
  readonly ahead: number;
}

export interface StateEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

export interface StateWrite {
  readonly key: Uint8Array;
  /** Undefined removes the entry. */
  readonly value: Uint8Array | undefined;
  /** Whether the key sorts after all others. Appends fill pages: with 1 KB values the file is a third smaller. */
  readonly isLast?: boolean;
  /**
   * Called before the write resolves, if its search has not found the key. It may also be called if that has happened
   * to another such write of the batch.
   */
  readonly onMissing?: (() => void) | undefined;
}

/** Computes a 32-bit checksum, which detects damage, not tampering. */
export type Checksum32 = (bytes: Uint8Array) => number;
