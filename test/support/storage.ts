/** Builders for storage tests: a store over memory devices, whose operations the test controls. */

import { type Actor, actorOf, type Dot } from '../../src/core/causality/dot.ts';
import { logIndex, memberNumber, type ObjectKey, objectKey, type Partition, partition } from '../../src/core/ids.ts';
import type { StoreError } from '../../src/platform/contracts/errors.ts';
import type { Logger, Random } from '../../src/platform/contracts/ports.ts';
import { Pacer } from '../../src/platform/scheduling/pacer.ts';
import type { PageCache } from '../../src/storage/devices.ts';
import type { StorageEngine } from '../../src/storage/engine.ts';
import { openStore } from '../../src/storage/open-store.ts';
import type { DiskOptions, StoreLimits } from '../../src/storage/store-options.ts';
import { ManualClock } from './manual-clock.ts';
import { type DeviceOperation, MemoryLogDevice, MemoryStateTable, type Settle } from './memory-devices.ts';

export const p1: Partition = partition(1);
export const p2: Partition = partition(2);
const actor: Actor = actorOf(memberNumber(1), logIndex(1));
export const dot = (counter: number): Dot => ({ actor, counter });
export const key = (name: string): ObjectKey => objectKey('b', name);
export const bytes = (text: string): Uint8Array => Buffer.from(text);
export const text = (value: Uint8Array | undefined): string | undefined =>
  value === undefined ? undefined : Buffer.from(value).toString();

/** FNV-1a: any good hash is enough for tests, and this one needs no loading. */
export function checksum32(source: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (const byte of source) hash = Math.imul(hash ^ byte, 0x01000193);
  return hash >>> 0;
}

/** Records the log messages. */
export class TestLogger implements Logger {
  readonly lines: { readonly level: string; readonly fields: object; readonly message: string }[] = [];
  debug = (fields: object, message: string): void => void this.lines.push({ level: 'debug', fields, message });
  info = (fields: object, message: string): void => void this.lines.push({ level: 'info', fields, message });
  warn = (fields: object, message: string): void => void this.lines.push({ level: 'warn', fields, message });
  error = (fields: object, message: string): void => void this.lines.push({ level: 'error', fields, message });
}

/** Runs everything that does not wait for a device or a timer. */
export function turn(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

/** Holds back device operations until the test releases them. */
export class HeldOperations {
  private pending: {
    readonly operation: DeviceOperation;
    readonly go: () => void;
    readonly fail: (e: Error) => void;
  }[] = [];

  readonly settle: Settle = (operation) =>
    new Promise((go, fail) => {
      this.pending.push({ operation, go, fail });
    });

  get waiting(): readonly DeviceOperation[] {
    return this.pending.map(({ operation }) => operation);
  }

  /** Lets the operation at `index`, modulo their number, take effect. */
  async release(index = 0): Promise<void> {
    const [held] = this.pending.splice(this.pending.length === 0 ? 0 : index % this.pending.length, 1);
    held?.go();
    await turn();
  }

  async failNext(error: Error): Promise<void> {
    this.pending.shift()?.fail(error);
    await turn();
  }

  /** Releases all operations, and those that follow from them. */
  async releaseAll(): Promise<void> {
    while (this.pending.length > 0) await this.release();
  }
}

export const SMALL_LIMITS: Partial<StoreLimits> = {
  ...{ checkpointBytes: 900, batchEntries: 2, spareSegments: 1, splicedBytes: 60 },
};

/** With a cache that holds only some of the objects. */
export const CACHING_LIMITS: Partial<StoreLimits> = { ...SMALL_LIMITS, cachedBytes: 2000, cachedMs: 30_000 };

export interface TestStore {
  readonly store: StorageEngine;
  readonly log: MemoryLogDevice;
  readonly state: MemoryStateTable;
  readonly clock: ManualClock;
  readonly pacer: Pacer;
  readonly logger: TestLogger;
  readonly failures: StoreError[];
}

export interface TestStoreOptions {
  readonly pageCache?: PageCache;
  readonly random?: Pick<Random, 'next'>;
  readonly probesDisk?: boolean;
  readonly log?: MemoryLogDevice;
  readonly state?: MemoryStateTable;
  readonly limits?: Partial<StoreLimits>;
  readonly disk?: DiskOptions;
}

/**
 * A store over the given devices, or over fresh ones whose operations complete immediately. Unless `limits` has
 * `cachedMs`, it uses no cached rows: a read after a checkpoint shows what the state table has.
 */
export async function openTestStore(options: TestStoreOptions = {}): Promise<TestStore> {
  const log = options.log ?? new MemoryLogDevice(1024);
  const state = options.state ?? new MemoryStateTable();
  const clock = new ManualClock();
  const logger = new TestLogger();
  const failures: StoreError[] = [];
  const { limits = {}, probesDisk = false, pageCache, random } = options;
  const failed = (error: StoreError): void => void failures.push(error);
  const disk = options.disk === undefined ? {} : { disk: options.disk };
  const ports = { log, state, clock, logger, checksum32, pageCache, random };
  const store = await openStore({ ...ports, failed, limits: { cachedMs: 0, ...limits }, probesDisk, ...disk });
  return { store, log, state, clock, pacer: new Pacer(clock), logger, failures };
}

/** For a real disk beside a manual clock: one that advances with every turn exceeds any timeout during a slow flush. */
export const NO_COMMIT_TIMEOUT: Partial<StoreLimits> = { commitTimeoutMs: Number.POSITIVE_INFINITY };

/** The maximum delay of a checkpoint with the default settings. */
export const CHECKPOINT_DELAY_MS = 10_000;

/** Waits until a checkpoint has moved everything to the state table. */
export async function checkpointed(store: StorageEngine, clock: ManualClock): Promise<void> {
  clock.advance(CHECKPOINT_DELAY_MS);
  while (store.stats().memtableEntries > 0) {
    await turn();
    clock.advance(1);
  }
}
