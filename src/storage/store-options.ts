import type { StoreError } from '../platform/contracts/errors.ts';
import type { Clock, Compaction, Logger, Random } from '../platform/contracts/ports.ts';
import type { Checksum32, LogDevice, PageCache, RebuildableTable } from './devices.ts';
import type { DiskSpace } from './disk.ts';

export interface StoreOptions {
  readonly log: LogDevice;
  readonly state: RebuildableTable;
  /** Default: the state table is never compacted. */
  readonly compaction?: Compaction | undefined;
  /** Default: the state table is always in memory. */
  readonly pageCache?: PageCache | undefined;
  /** How often a commit to the state table or a copy of it was tried again. Default: never. */
  readonly commitRetries?: () => number;
  readonly clock: Clock;
  /** Varies the delay of checkpoints, and the hashes of keys in memory. Default: each delay is the longest. */
  readonly random?: Pick<Random, 'next'> | undefined;
  readonly logger: Logger;
  readonly checksum32: Checksum32;
  readonly limits?: Partial<StoreLimits>;
  /** Default: the disk is never full. */
  readonly disk?: DiskOptions;
  /** Whether an idle log flushes every few seconds, so that a slow disk is noticed. Default: false. */
  readonly probesDisk?: boolean;
  /** Called once when a write failed: nothing further becomes durable, and the process must end. */
  readonly failed: (error: StoreError) => void;
  /** Releases the data folder. Runs last when the store closes. */
  readonly release?: () => Promise<void>;
}

export interface DiskOptions {
  readonly name: string;
  readonly space: () => Promise<DiskSpace>;
  /** Bytes to keep free. 0: a share of the disk. */
  readonly keptBytes: number;
  /** Whether a full disk also rejects changes within a file. */
  readonly copiesOnWrite?: boolean;
}

export interface StoreLimits {
  /** A checkpoint begins when the memtable holds this much, or half of `memtableBytesMax` ... */
  readonly checkpointBytes: number;
  /**
   * ... or when its first change is this old, at the latest. The rarer checkpoints are, the more changes of one page
   * reach the state together: with 3,600 random writes a second to 100,000 keys on three nodes, one in 10 s instead of
   * one in 0.5 s allowed 1.12x as many writes.
   */
  readonly checkpointDelayMs: number;
  /** ... or when this many values of the state are removed: each costs a listing 4 us until then. */
  readonly goneValuesMax: number;
  /** A transaction of a checkpoint ends after this many entries ... */
  readonly batchEntries: number;
  /** ... or with the entry that brings it to this size. It is in memory a second time until it is committed. */
  readonly batchBytes: number;
  readonly commitTimeoutMs: number;
  /** Above this the disk is overloaded, and writers are rejected. */
  readonly memtableBytesMax: number;
  /** Objects that the state table has stay in memory while they fit into this, beside the memtables ... */
  readonly cachedBytes: number;
  /** ... and are used for this long: see `RowCache`. */
  readonly cachedMs: number;
  readonly spareSegments: number;
  /** From this size on, the log gets only the changed parts of an object, if it has the rest. */
  readonly splicedBytes: number;
  /** From this size on, an object has an outline, which listings read in its place. */
  readonly outlinedBytes: number;
}

export const STORE_LIMITS: StoreLimits = {
  checkpointBytes: 16 << 20,
  checkpointDelayMs: 10_000,
  goneValuesMax: 10_000,
  batchEntries: 512,
  batchBytes: 4 << 20,
  commitTimeoutMs: 30_000,
  memtableBytesMax: 64 << 20,
  cachedBytes: 64 << 20,
  cachedMs: 30_000,
  spareSegments: 4,
  splicedBytes: 4096,
  outlinedBytes: 8192,
};

export type StoreSettings = StoreOptions & { readonly limits: StoreLimits; readonly pageCache: PageCache };

const IN_MEMORY: PageCache = { faults: () => 0, touch: async () => {}, threads: 1 };

export function settingsOf(options: StoreOptions): StoreSettings {
  const limits = { ...STORE_LIMITS, ...options.limits };
  // A small memtable must not be full before its checkpoint is due.
  const checkpointBytes = Math.min(limits.checkpointBytes, limits.memtableBytesMax / 2);
  const cachedBytes = Math.min(limits.cachedBytes, limits.memtableBytesMax);
  return { ...options, pageCache: options.pageCache ?? IN_MEMORY, limits: { ...limits, checkpointBytes, cachedBytes } };
}

/** The largest share by which a checkpoint begins early. */
const CHECKPOINT_JITTER = 0.4;

/**
 * All replicas get the same first write. With equal delays they would checkpoint together, and a quorum cannot hide
 * what slows all of them.
 */
export function nextCheckpointDelayMs({ limits, random }: StoreSettings): number {
  return limits.checkpointDelayMs * (1 - CHECKPOINT_JITTER * (random?.next() ?? 0));
}
