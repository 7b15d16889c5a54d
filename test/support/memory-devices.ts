/**
 * The store's devices in memory: they simulate power cuts, and a test or simulator controls when operations take
 * effect.
 */
import { invariant } from '../../src/core/invariant.ts';
import type {
  LogDevice,
  LogSegment,
  RebuildableTable,
  Salvage,
  StateEntry,
  StateSpace,
  StateWrite,
} from '../../src/storage/devices.ts';

/**
 * A log in memory that knows which of its bytes would survive a power cut.
 *
 * Every operation awaits `settle` before it takes effect, so that a test or a simulator controls their time and order;
 * if it rejects, the operation fails.
 */
export class MemoryLogDevice implements LogDevice {
  private readonly segments = new Map<number, MemorySegment>();

  constructor(
    readonly segmentBytes: number,
    private readonly settle: Settle = atOnce,
  ) {}

  get segmentCount(): number {
    return this.segments.size;
  }

  /** Of all segments. */
  get bytes(): number {
    return [...this.segments.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  async list(): Promise<readonly number[]> {
    return [...this.segments.keys()].sort((a, b) => a - b);
  }

  async create(number: number, bytes: number): Promise<LogSegment> {
    await this.settle('create', bytes);
    return this.add(number, Buffer.alloc(bytes));
  }

  async open(number: number): Promise<LogSegment> {
    const segment = this.segments.get(number);
    if (segment === undefined) throw new Error(`there is no segment ${number}`);
    return segment;
  }

  async close(): Promise<void> {}

  /**
   * The device after a power cut at this moment. For each write that was not flushed, complete or not, `kept` returns
   * how many of its bytes have reached the disk. The new device is independent of this one.
   */
  afterPowerCut(kept: (writeBytes: number) => number, settle?: Settle): MemoryLogDevice {
    const device = new MemoryLogDevice(this.segmentBytes, settle);
    for (const [number, segment] of this.segments) device.add(number, segment.survivor(kept));
    return device;
  }

  /**
   * The device after a crash of the process: it shows everything that was written, flushed or not, and a power cut may
   * still lose it.
   */
  afterProcessCrash(settle?: Settle): MemoryLogDevice {
    const device = new MemoryLogDevice(this.segmentBytes, settle);
    for (const [number, segment] of this.segments)
      segment.copyTo(
        device.add(
          number,
          segment.survivor(() => 0),
        ),
      );
    return device;
  }

  /**
   * The device after a failed flush and a crash of the process: the operating system shows what was written, and
   * considers it flushed.
   */
  afterFailedFlush(settle?: Settle): MemoryLogDevice {
    const device = this.afterProcessCrash(settle);
    for (const segment of device.segments.values()) segment.forgetUnflushed();
    return device;
  }

  /** The bytes of a segment as the operating system shows them; for tests that damage them. */
  bytesOf(number: number): Buffer {
    const segment = this.segments.get(number);
    if (segment === undefined) throw new Error(`there is no segment ${number}`);
    return segment.present;
  }

  private add(number: number, content: Buffer): MemorySegment {
    const segment = new MemorySegment(number, content, this.segments, this.settle);
    this.segments.set(number, segment);
    return segment;
  }
}

export type DeviceOperation = 'create' | 'write' | 'sync' | 'renumber' | 'remove' | 'commit';
/** `addedBytes`: by how much the operation makes its device grow. */
export type Settle = (operation: DeviceOperation, addedBytes?: number) => Promise<void>;

const atOnce: Settle = () => Promise.resolve();

interface UnflushedWrite {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

class MemorySegment implements LogSegment {
  /** The content that a process sees, flushed or not. */
  readonly present: Buffer;
  private readonly flushed: Buffer;
  private unflushed: UnflushedWrite[] = [];

  constructor(
    public number: number,
    content: Buffer,
    private readonly siblings: Map<number, MemorySegment>,
    private readonly settle: Settle,
  ) {
    this.flushed = content;
    this.present = Buffer.from(content);
  }

  get bytes(): number {
    return this.present.length;
  }

  get name(): string {
    return `segment ${this.number}`;
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    return Uint8Array.prototype.slice.call(this.present, offset, offset + length);
  }

  async write(offset: number, bytes: Uint8Array): Promise<void> {
    const copy = new Uint8Array(bytes);
    // A write in progress may be partly on the disk.
    this.unflushed.push({ offset, bytes: copy });
    await this.settle('write');
    this.present.set(copy, offset);
  }

  async sync(): Promise<void> {
    const covered = new Set(this.unflushed);
    await this.settle('sync');
    for (const { offset, bytes } of covered) this.flushed.set(bytes, offset);
    this.unflushed = this.unflushed.filter((write) => !covered.has(write));
  }

  async renew(content: Uint8Array): Promise<void> {
    await this.settle('create');
    this.present.set(content);
    this.flushed.set(content);
    this.unflushed = [];
  }

  async renumber(number: number): Promise<void> {
    await this.settle('renumber');
    this.siblings.delete(this.number);
    this.number = number;
    this.siblings.set(number, this);
  }

  async remove(): Promise<void> {
    await this.settle('remove');
    this.siblings.delete(this.number);
  }

  copyTo(next: MemorySegment): void {
    next.present.set(this.present);
    next.unflushed = [...this.unflushed];
    for (const { offset, bytes } of next.unflushed) next.present.set(bytes, offset);
  }

  forgetUnflushed(): void {
    this.unflushed = [];
  }

  survivor(kept: (writeBytes: number) => number): Buffer {
    const content = Buffer.from(this.flushed);
    for (const { offset, bytes } of this.unflushed) content.set(bytes.subarray(0, kept(bytes.length)), offset);
    return content;
  }
}

/**
 * The state table in memory: only committed data survives a power cut. A commit fails while a cursor is open, which with
 * LMDB happens only by chance.
 */
export class MemoryStateTable implements RebuildableTable {
  private openCursors = 0;

  constructor(
    private readonly settle: Settle = () => Promise.resolve(),
    /** Keys as Latin-1 strings, which compare like bytes. */
    private readonly records = new Map<string, Uint8Array>(),
    private bytes = 0,
  ) {}

  get(key: Uint8Array): Uint8Array | undefined {
    const value = this.records.get(textOf(key));
    return value === undefined ? undefined : Buffer.from(value);
  }

  *range(start: Uint8Array, end: Uint8Array, isReverse = false): Generator<StateEntry, void> {
    const [from, to] = [textOf(start), textOf(end)];
    const found: (readonly [string, Uint8Array])[] = [];
    for (const entry of this.records) if (entry[0] >= from && entry[0] < to) found.push(entry);
    found.sort(([a], [b]) => (a < b ? -1 : 1));
    if (isReverse) found.reverse();
    this.openCursors++;
    try {
      for (const [key, value] of found) yield { key: nameOf(key), value: Buffer.from(value) };
    } finally {
      this.openCursors--;
    }
  }

  *keys(start: Uint8Array, end: Uint8Array): Iterable<Uint8Array> {
    const [from, to] = [textOf(start), textOf(end)];
    const found = [...this.records.keys()].filter((key) => key >= from && key < to).sort();
    this.openCursors++;
    try {
      for (const key of found) yield nameOf(key);
    } finally {
      this.openCursors--;
    }
  }

  async rebuild(salvage: Salvage): Promise<void> {
    await this.settle('commit', 0);
    for (const [place, value] of [...this.records]) {
      const found = { key: nameOf(place), value };
      const kept = salvage(found);
      if (kept === found && !place.includes(MISNAMED)) continue;
      this.set(place, undefined);
      if (kept) this.set(textOf(kept.key), this.records.has(textOf(kept.key)) ? new Uint8Array(0) : kept.value);
    }
  }

  /** Changes a record's key where it lies, as in a B+tree: scans show it there, and no lookup finds it. */
  misname(key: Uint8Array, name: Uint8Array): void {
    const value = this.records.get(textOf(key));
    this.set(textOf(key), undefined);
    this.set(textOf(key) + MISNAMED + textOf(name), value);
  }

  hasMisnamed(start: Uint8Array, end: Uint8Array): boolean {
    const [from, to] = [textOf(start), textOf(end)];
    return [...this.records.keys()].some((key) => key >= from && key < to && key.includes(MISNAMED));
  }

  count(start: Uint8Array, end: Uint8Array): number {
    const [from, to] = [textOf(start), textOf(end)];
    let count = 0;
    for (const key of this.records.keys()) if (key >= from && key < to) count++;
    return count;
  }

  misleads(): boolean {
    return false;
  }

  async write(batch: readonly StateWrite[]): Promise<void> {
    const addedBytes = batch.reduce((sum, { key, value }) => sum + this.growthBy(textOf(key), value), 0);
    await this.settle('commit', addedBytes);
    invariant(this.openCursors === 0, 'no cursor of the state table spans a commit');
    for (const { key, value } of batch) this.set(textOf(key), value);
  }

  /** Damages a record, as a disk may do: replaces its bytes, or removes it. */
  spoil(key: Uint8Array, value: Uint8Array | undefined): void {
    this.set(textOf(key), value);
  }

  private set(key: string, value: Uint8Array | undefined): void {
    this.bytes += this.growthBy(key, value);
    if (value === undefined) this.records.delete(key);
    else this.records.set(key, new Uint8Array(value));
  }

  private growthBy(key: string, value: Uint8Array | undefined): number {
    const sizeOf = (one: Uint8Array | undefined): number => (one === undefined ? 0 : key.length + one.length);
    return sizeOf(value) - sizeOf(this.records.get(key));
  }

  space(): StateSpace {
    return { bytes: this.bytes, reusable: 0, ahead: 0 };
  }

  async close(): Promise<void> {}

  /** The table after a power cut at this moment. */
  afterPowerCut(settle?: Settle): MemoryStateTable {
    return new MemoryStateTable(settle, new Map(this.records), this.bytes);
  }
}

/** Separates the place of a record from the key that it has by damage. */
const MISNAMED = '\0\u0100';

const nameOf = (place: string): Buffer =>
  Buffer.from(place.includes(MISNAMED) ? (place.split(MISNAMED).at(-1) ?? place) : place, 'latin1');

function textOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
}
