import type { SpaceClaim, Timer } from '../platform/contracts/ports.ts';
import type { Checkpointer } from './checkpoint.ts';
import type { Contents } from './contents.ts';
import type { StateSpace } from './devices.ts';
import type { DiskSpace } from './disk.ts';
import type { DiskOptions, StoreSettings } from './store-options.ts';

/**
 * Admission control by disk space: decides how many more bytes the store may accept. It checks the disk once a second,
 * and whenever the log or the state has grown, and sets a limit for the memtables until the next check. So a write
 * costs one comparison.
 */
export class SpaceMonitor {
  /** The limit of the memtables, in memory. */
  bytesMax: number;
  /** The limit of the memtables' size in the state table, for each kind of change. */
  storedBytesMax: Readonly<Record<SpaceClaim, number>> = NO_LIMITS;
  free: number | undefined;
  total: number | undefined;
  bytesForMoves: number | undefined;
  /** The latest check of the disk, and what the state took just before it. */
  private checked: { readonly disk: DiskSpace; readonly stateBytes: number } | undefined;
  private watched: WatchedStore | undefined;
  private timer: Timer | undefined;
  /** The size of the latest change that was rejected. 0 once there is space for it. */
  private rejectedBytes = 0;
  /** The most of the reserve that has been free since it was last whole. Undefined while it is whole. */
  private reserveFound: number | undefined;
  private isPolling = false;
  private isFull = false;
  private hasFailed = false;

  constructor(
    private readonly settings: StoreSettings,
    private readonly contents: Contents,
    private readonly checkpointer: Checkpointer,
  ) {
    this.bytesMax = settings.limits.memtableBytesMax;
  }

  async start(watched: WatchedStore): Promise<void> {
    this.watched = watched;
    await this.poll();
  }

  /** Checks the disk, never twice concurrently: if the disk hangs, checks must not block all threads. */
  async poll(): Promise<void> {
    const { disk, clock, logger } = this.settings;
    if (disk === undefined || this.watched === undefined || this.isPolling) return;
    this.isPolling = true;
    this.timer?.cancel();
    try {
      const stateBytes = allocatedBytes(this.settings.state.space());
      this.checked = { stateBytes, disk: await disk.space() };
      this.update();
    } catch (error) {
      if (!this.hasFailed) logger.warn({ err: error }, 'cannot determine free disk space');
      this.hasFailed = true;
    }
    this.isPolling = false;
    if (this.watched !== undefined) this.timer = clock.after(POLL_MS, () => void this.poll());
  }

  noteRejected(bytes: number): void {
    this.rejectedBytes = bytes;
    this.watched?.checkpointNow();
  }

  stop(): void {
    this.watched = undefined;
    this.timer?.cancel();
  }

  /** Whether the log may take this many bytes, so that the memtables still fit into the state. */
  canSpare(bytes: number): boolean {
    if (this.free === undefined) return true;
    return this.free + this.settings.state.space().ahead - this.checkpointer.unwrittenBytes > bytes;
  }

  /** Whether the disk has space for the memtables, another segment and the reserve. Works before `start`. */
  async hasAmpleSpace(): Promise<boolean> {
    const { disk, log } = this.settings;
    if (disk === undefined) return true;
    const needed = this.checkpointer.unwrittenBytes + log.segmentBytes;
    // If the disk cannot be queried, the first poll will log that.
    const space = await disk.space().catch(() => undefined);
    return space !== undefined && space.free > needed + Math.max(disk.keptBytes, defaultReserve(space.total));
  }

  /**
   * Sets the limits from the latest check, less what the state has taken since. Call it when a checkpoint releases its
   * memtable: the old limits would offer the same space again.
   */
  update(): void {
    const { checked, settings, watched } = this;
    if (checked === undefined || settings.disk === undefined || watched === undefined) return;
    const state = settings.state.space();
    // A compaction's copy counts for the state only in the end, long after it has taken its space.
    const taken = settings.compaction?.isRunning ? 0 : Math.max(0, allocatedBytes(state) - checked.stateBytes);
    const disk = { ...checked.disk, free: Math.max(0, checked.disk.free - taken) };
    const { unwrittenBytes } = this.checkpointer;
    this.decide(settings.disk, { disk, state, log: watched.logSpace, unwrittenBytes }, watched);
  }

  private decide({ name, keptBytes }: DiskOptions, space: SpaceFigures, watched: WatchedStore): void {
    const { disk, state } = space;
    this.free = disk.free;
    this.total = disk.total;
    const { contents, settings } = this;
    const reserve = keptBytes === 0 ? defaultReserve(disk.total) : keptBytes;
    // Hysteresis: a full disk needs extra space before writes resume, or each checkpoint would flip the result.
    const wanted = this.isFull ? reserve * RESUME_FACTOR : reserve;
    const { added, logged, addedLater, spare } = spaceBudget(space, wanted);
    const isFull = addedLater < this.rejectedBytes;
    if (!isFull) this.rejectedBytes = 0;
    // The spares go only when removals have not helped: any sooner, the state would take their space for good.
    else if (state.reusable >= state.bytes / 4 && spare >= this.rejectedBytes) watched.dropSpareSegments();
    const leaving = (bytes: number): number => contents.storedBytes + spaceBudget(space, bytes).added;
    // A large reserve may be more than was ever free. That must not block the changes that free space.
    const least = Math.min(reserve, defaultReserve(disk.total));
    const free = spaceBudget(space, 0).spare;
    this.reserveFound = free >= reserve ? undefined : Math.max(least, free, this.reserveFound ?? 0);
    const leftByMoves = wanted + defaultReserve(disk.total);
    this.bytesForMoves = Math.max(0, Math.floor(spaceBudget(space, leftByMoves).spare));
    this.storedBytesMax = {
      moving: leaving(leftByMoves),
      growing: contents.storedBytes + added,
      catchUp: leaving((this.reserveFound ?? reserve) / 2),
      replacing: leaving(least / 4),
      copying: leaving(least / 8),
      shrinking: leaving(least / 16),
    };
    this.bytesMax = Math.min(settings.limits.memtableBytesMax, contents.bytes + logged);
    if (isFull || added < space.unwrittenBytes) watched.checkpointNow();
    if (isFull === this.isFull) return;
    this.isFull = isFull;
    const fields = { folder: name, freeBytes: disk.free, keptBytes: reserve };
    if (isFull)
      settings.logger.error(fields, `no space left on ${name}: writes are refused, reads and deletes continue`);
    else settings.logger.info(fields, `there is space on ${name} again: writes continue`);
  }
}

export interface WatchedStore {
  readonly logSpace: LogSpace;
  /** Called when space is short: changes must reach the state before the disk fills, and removals free space. */
  checkpointNow(): void;
  dropSpareSegments(): void;
}

const allocatedBytes = ({ bytes, ahead }: StateSpace): number => bytes + ahead;

const POLL_MS = 1000;
const RESUME_FACTOR = 1.25;
const NO_LIMITS = {
  moving: Infinity,
  growing: Infinity,
  catchUp: Infinity,
  replacing: Infinity,
  copying: Infinity,
  shrinking: Infinity,
};

export interface SpaceFigures {
  readonly disk: DiskSpace;
  readonly state: StateSpace;
  readonly log: LogSpace;
  readonly unwrittenBytes: number;
}

export interface LogSpace {
  /** How much can be appended before another segment is needed. */
  readonly ready: number;
  /** How much disk space the next checkpoint frees. */
  readonly reclaimable: number;
  readonly segmentBytes: number;
}

/** How many bytes the store may accept until the next check. */
export interface SpaceBudget {
  /** For changes that add data. */
  readonly added: number;
  /** For all changes. */
  readonly logged: number;
  /** For changes that add data, once the state has all of the memtables. */
  readonly addedLater: number;
  /** The same over many checkpoints, which can use all free pages of the state. */
  readonly spare: number;
}

/**
 * 1. Every change in the memtables has space in the log, and in the state even if none of the state's free pages can be
 *    used.
 * 2. Once the state has them all, `reserve` bytes are free, on the disk or within the state.
 * 3. Part of that is free on the disk itself, since a large value may not fit between the used pages. The fuller the
 *    state, the larger that part: so removals free space again, however much of the state large values have taken.
 *    Most of it is waived once about twice the reserve is free within the state. Replaced pages of collections make the
 *    file grow into the reserve, and it does not shrink when they are swept.
 * 4. Until twice the reserve is free within the state, changes leave as much on the disk as they take, up to `reserve`.
 *    If a value made the file take the last space, then by (1) no removal could make room for another of its size.
 * 5. Removals only need space in the log: the state reserves some for them.
 */
export function spaceBudget({ disk, state, log, unwrittenBytes }: SpaceFigures, reserve: number): SpaceBudget {
  const outside =
    Math.max(reserve / 16, reserve / 2 - state.reusable / 4) * Math.max(0, 1 - (2 * state.reusable) / state.bytes);
  const free = disk.free + state.ahead;
  const isCrowded = state.reusable - unwrittenBytes < 2 * reserve;
  const usable = (bytes: number): number => bytes - Math.max(outside, isCrowded ? Math.min(reserve, bytes / 2) : 0);
  const left = usable(free - unwrittenBytes);
  const spare = free - unwrittenBytes + log.reclaimable + state.reusable - reserve;
  // Changes beyond the current segments take twice the disk space: in a new segment, then in the state.
  const fits = Math.min(left, Math.max(log.ready, (left + log.ready - log.segmentBytes) / 2));
  return {
    added: Math.min(fits, spare),
    logged: Math.max(fits, log.ready),
    // By then the content of the memtables may have gone to free pages of the state.
    addedLater: Math.min(usable(free + log.reclaimable), spare),
    spare,
  };
}

export function defaultReserve(total: number): number {
  return Math.min(RESERVE_MAX, total * RESERVE_SHARE);
}

const RESERVE_MAX = 512 << 20;
const RESERVE_SHARE = 0.05;
