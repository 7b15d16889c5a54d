import { ByteReader } from '../../../src/core/bytes.ts';
import type { Partition } from '../../../src/core/ids.ts';
import type { Sequence } from '../../../src/platform/contracts/ports.ts';
import type {
  PageCache,
  RebuildableTable,
  Salvage,
  Side,
  StateEntry,
  StateSpace,
  StateWrite,
} from '../../../src/storage/devices.ts';
import type { DiskSpace } from '../../../src/storage/disk.ts';
import {
  CHECKSUM_BYTES,
  countKey,
  EVERYTHING,
  isMarksKey,
  isObjectKey,
  objectBounds,
  readCount,
  STORE_KEY,
} from '../../../src/storage/state/state-format.ts';
import { DiskCapacity } from '../../support/disk-capacity.ts';
import { type DeviceOperation, MemoryLogDevice, MemoryStateTable, type Settle } from '../../support/memory-devices.ts';
import { roll } from './chance.ts';
import { LABEL, type NodeLife, type World } from './world.ts';

/** Small, so that segments are used again within a run. */
const SEGMENT_BYTES = 8 * 1024;

/** More than any run writes. */
const DISK_BYTES = 2 ** 30;

/** How the disk fares. */
export interface DiskWeather {
  /** Times as slow as usual. */
  readonly slowness: number;
  readonly isFull: boolean;
  /** Of a read of the state, to fail. Now and then a flush does, too: that is the end of the process. */
  readonly readErrors: number;
}

export const HEALTHY: DiskWeather = { slowness: 1, isFull: false, readErrors: 0 };

/** Typical times of a disk's operations, in ms. */
const OPERATION_MS: Readonly<Record<DeviceOperation, number>> = {
  create: 0.2,
  write: 0.05,
  sync: 0.4,
  renumber: 0.2,
  remove: 0.2,
  commit: 1.5,
};
const READ_STEP_MS = 250;

/**
 * A machine's disk: what a process sees of it, and what is left of that after a crash. It outlives processes; a folder
 * can be emptied, and an older image of it put back.
 */
export class SimulatedDisk {
  weather: DiskWeather = HEALTHY;
  private capacity: DiskCapacity | undefined;
  private log: MemoryLogDevice | undefined;
  private state: MemoryStateTable | undefined;
  private operations = 0;
  private reads = 0;
  private writes = 0;
  private flushedWrites = 0;
  private duringFlush: (() => void) | undefined;

  constructor(
    private readonly world: World,
    private readonly machine: number,
    private readonly noted: (what: string) => void,
  ) {}

  get isEmpty(): boolean {
    return this.log === undefined;
  }

  async space(): Promise<DiskSpace> {
    const { total, free } = this.capacity?.space ?? { total: DISK_BYTES, free: DISK_BYTES };
    return { total, free: this.weather.isFull ? 0 : free };
  }

  /** From now on it fills by what is written: see {@link DiskCapacity}. */
  limit(totalBytes: number, roomBytes: number): void {
    const usedBytes = (): number => (this.log?.bytes ?? 0) + (this.state?.space().bytes ?? 0);
    this.capacity = new DiskCapacity(usedBytes, totalBytes, roomBytes);
  }

  unlimit(): void {
    this.capacity = undefined;
  }

  get segments(): number {
    return this.log?.segmentCount ?? 0;
  }

  /** A power cut would lose something. */
  get isDirty(): boolean {
    return this.writes > this.flushedWrites;
  }

  /** The devices as the next process finds them. */
  devices(life: NodeLife): { readonly log: MemoryLogDevice; readonly state: RebuildableTable } {
    const settle = this.settle(life);
    this.flushedWrites = this.writes;
    this.log =
      this.log?.afterPowerCut(() => Number.POSITIVE_INFINITY, settle) ?? new MemoryLogDevice(SEGMENT_BYTES, settle);
    this.state = this.state?.afterPowerCut(settle) ?? new MemoryStateTable(settle);
    return { log: this.log, state: new FaultyReads(this.state, () => this.failsRead()) };
  }

  /** For a state that does not fit into memory: each prefetch takes a random time, mostly short. */
  pageCache(life: NodeLife): PageCache {
    let faults = 0;
    const touch = (): Promise<void> =>
      new Promise((resolve) => {
        const usualMs = 0.1 + 10 * roll(this.world.seed, this.machine, this.operations++, 9) ** 8;
        this.noted('a key was prefetched');
        this.afterRead(usualMs, () => {
          if (!life.isOver) life.run(resolve);
        });
      });
    return { faults: () => faults++, touch, readAhead: touch, threads: 2 };
  }

  /** A long read goes on at the disk's current speed, so that it does not outlast the fault that has slowed it. */
  private afterRead(usualMs: number, done: () => void): void {
    const { slowness } = this.weather;
    const leftMs = usualMs - READ_STEP_MS / slowness;
    if (leftMs > 0) this.world.schedule(READ_STEP_MS, LABEL.disk, () => this.afterRead(leftMs, done));
    else this.world.schedule(usualMs * slowness, LABEL.disk, done);
  }

  /** The process is gone, the machine is not: the system still writes what it was given. */
  processEnded(): void {
    this.survive(() => Number.POSITIVE_INFINITY);
  }

  /** The machine loses power: of each write that was not flushed some part is there. */
  powerCut(): void {
    const cut = this.operations++;
    let write = 0;
    this.survive((bytes) => {
      if (write === 0) this.noted('a power cut came during a write');
      const luck = roll(this.world.seed, this.machine, cut, write++, 3);
      if (luck < 0.3) return 0;
      return luck < 0.6 ? bytes : Math.floor(bytes * roll(this.world.seed, this.machine, cut, write, 4));
    });
  }

  /** Calls the task while the next flush of the log is under way. Undefined: never mind. */
  atNextFlush(task: (() => void) | undefined): void {
    this.duringFlush = task;
  }

  /** `restored`: what a restore then writes to the empty folder. */
  wipe(restored?: MemoryStateTable): void {
    this.log = undefined;
    this.state = restored;
  }

  /** Holds a copy of what is on the other disk, as the system there sees it. */
  become(other: SimulatedDisk): void {
    this.log = other.log?.afterPowerCut(() => Number.POSITIVE_INFINITY);
    this.state = other.state?.afterPowerCut();
  }

  /** A copy of the folder as it is at this moment. Returns the function that puts it back. */
  image(): () => void {
    const log = this.log?.afterPowerCut(() => Number.POSITIVE_INFINITY);
    const state = this.state?.afterPowerCut();
    return () => {
      this.log = log?.afterPowerCut(() => Number.POSITIVE_INFINITY);
      this.state = state?.afterPowerCut();
    };
  }

  /** The state table has every change up to here. */
  get completed(): Sequence {
    const record = this.state?.get(STORE_KEY);
    // It follows the version.
    return record === undefined ? 0 : new ByteReader(record.subarray(1)).varint();
  }

  /** The objects of the state table as they lie there, each under its key of the table. */
  objects(): readonly StateEntry[] {
    return [...(this.state?.range(...EVERYTHING) ?? [])].filter((one) => isObjectKey(one.key) && this.holds(one));
  }

  /** The records of fingerprints. */
  marks(): readonly StateEntry[] {
    return [...(this.state?.range(...EVERYTHING) ?? [])].filter((one) => isMarksKey(one.key) && this.holds(one));
  }

  /** A byte of the record is another one from now on. Returns the record as it is then. */
  rot({ key, value }: StateEntry): StateEntry {
    const id = this.operations++;
    const at = Math.floor(value.length * roll(this.world.seed, this.machine, id, 5));
    const flipped = 1 + Math.floor(255 * roll(this.world.seed, this.machine, id, 6));
    const rotten = Uint8Array.from(value).with(at, (value[at] ?? 0) ^ flipped);
    this.state?.spoil(key, rotten);
    return { key, value: rotten };
  }

  /** The record is gone from now on. */
  vanish({ key }: StateEntry): void {
    this.state?.spoil(key, undefined);
  }

  /** A bit of the record's key is another one from now on. */
  flipKey({ key }: StateEntry): void {
    const bit = Math.floor(8 * key.length * roll(this.world.seed, this.machine, this.operations++, 8));
    this.state?.misname(key, Uint8Array.from(key).with(bit >> 3, (key[bit >> 3] ?? 0) ^ (1 << (bit & 7))));
  }

  /** Whether the table has lost an object of the partition, or has one under a wrong key. */
  hasLoss(partition: Partition): boolean {
    const { state } = this;
    const record = state?.get(countKey(partition));
    if (state === undefined || record === undefined) return false;
    const bounds = objectBounds(partition);
    return state.hasMisnamed(...bounds) || readCount(record.subarray(0, -CHECKSUM_BYTES)) !== state.count(...bounds);
  }

  /** Whether the table holds exactly that. */
  holds({ key, value }: StateEntry): boolean {
    const present = this.state?.get(key);
    return present !== undefined && Buffer.compare(present, value) === 0;
  }

  private survive(kept: (bytes: number) => number): void {
    this.log = this.log?.afterPowerCut(kept);
    this.state = this.state?.afterPowerCut();
  }

  private settle(life: NodeLife): Settle {
    return (operation, addedBytes = 0) => {
      const id = this.operations++;
      if (operation === 'write') this.writes++;
      const { writes } = this;
      const usualMs = OPERATION_MS[operation] * (0.5 + 3 * roll(this.world.seed, this.machine, id, 1) ** 4);
      if (operation === 'sync') this.flushing(usualMs * this.weather.slowness * 0.9);
      return new Promise((resolve, reject) => {
        this.world.schedule(usualMs * this.weather.slowness, LABEL.disk, () => {
          // A process that has ended waits for nothing; its half-done operations are dealt with in `survive`.
          if (life.isOver) return;
          life.run(() => {
            if (operation === 'sync' && this.failsFlush(id)) return reject(new Error('input/output error'));
            if (operation === 'sync') this.flushedWrites = Math.max(writes, this.flushedWrites);
            if (!(this.weather.isFull ? grows(operation) : this.capacity?.lacks(addedBytes))) return resolve();
            this.noted('a disk was full');
            reject(Object.assign(new Error('no space left on device'), { code: 'ENOSPC' }));
          });
        });
      });
    };
  }

  private flushing(forMs: number): void {
    const task = this.duringFlush;
    this.duringFlush = undefined;
    if (task !== undefined) this.world.schedule(forMs, LABEL.fault, task);
  }

  private failsFlush(id: number): boolean {
    return roll(this.world.seed, this.machine, id, 7) < this.weather.readErrors * FLUSH_ERRORS;
  }

  /** For the simulator's own reads, which must show what is stored. Damaged records stay damaged. */
  withoutReadErrors<Result>(read: () => Result): Result {
    const { weather } = this;
    this.weather = { ...weather, readErrors: 0 };
    try {
      return read();
    } finally {
      this.weather = weather;
    }
  }

  private failsRead(): boolean {
    const { readErrors } = this.weather;
    const fails = readErrors > 0 && roll(this.world.seed, this.machine, this.reads++, 2) < readErrors;
    if (fails) this.noted('a disk read failed');
    return fails;
  }
}

/** For each read that fails. */
const FLUSH_ERRORS = 0.02;

function grows(operation: DeviceOperation): boolean {
  return operation === 'create' || operation === 'commit';
}

class FaultyReads implements RebuildableTable {
  constructor(
    private readonly inner: RebuildableTable,
    private readonly fails: () => boolean,
  ) {}

  get(key: Uint8Array): Uint8Array | undefined {
    if (this.fails()) throw new Error('input/output error');
    return this.inner.get(key);
  }

  range(start: Uint8Array, end: Uint8Array, isReverse?: boolean): Iterable<StateEntry> {
    return this.inner.range(start, end, isReverse);
  }

  keys(start: Uint8Array, end: Uint8Array): Iterable<Uint8Array> {
    return this.inner.keys(start, end);
  }

  rebuild(salvage: Salvage): Promise<void> {
    return this.inner.rebuild(salvage);
  }

  count(start: Uint8Array, end: Uint8Array): number {
    return this.inner.count(start, end);
  }

  misleads(key: Uint8Array, side: Side): boolean {
    return this.inner.misleads(key, side);
  }

  write(batch: readonly StateWrite[]): Promise<void> {
    return this.inner.write(batch);
  }

  space(): StateSpace {
    return this.inner.space();
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}
