import { type Sequence, sleep } from '../../platform/contracts/ports.ts';
import type { LogDevice, LogSegment } from '../devices.ts';
import { isNoSpace, NO_SPACE_MS } from '../disk.ts';
import type { LogSpace, SpaceMonitor } from '../space-monitor.ts';
import type { StoreSettings } from '../store-options.ts';

interface FullSegment {
  readonly segment: LogSegment;
  /** It has no change after this one. */
  readonly last: Sequence;
}

/**
 * The log's segments, which are recycled: one is being written, full ones wait for a checkpoint, spare ones wait to be
 * reused.
 *
 * 1. Numbers ascend in the order in which segments are written: a segment gets a new, higher one when its use begins.
 * 2. A segment is flushed before the next one begins, so only the current one can hold unflushed changes.
 * 3. A spare keeps its old number until then, and holds nothing but changes that are in the state: replay skips them.
 */
export class SegmentRing {
  written = 0;
  private readonly device: LogDevice;
  private current: LogSegment;
  private offset = 0;
  private last: Sequence = 0;
  private nextNumber: number;
  private making: Promise<void> | undefined;
  /** Never rejects. */
  private dropping: Promise<void> | undefined;
  private isClosing = false;

  private constructor(
    private readonly settings: StoreSettings,
    private readonly spaceMonitor: SpaceMonitor,
    private readonly spares: LogSegment[],
    private full: FullSegment[],
    first: LogSegment,
  ) {
    this.device = settings.log;
    this.current = first;
    this.nextNumber = Math.max(first.number, ...spares.map((spare) => spare.number)) + 1;
    this.prepareSpare();
  }

  /**
   * Adopts the segments of the last process. The state has all their changes, except those in the `full` ones. The
   * others get new numbers immediately: after a torn end there may be complete groups that were never flushed, which
   * the next start must not find among new changes.
   *
   * With `resumeAt`, the log continues at that offset of the last full segment, which must have no group behind it.
   */
  static async adopt(
    settings: StoreSettings,
    spaceMonitor: SpaceMonitor,
    all: readonly LogSegment[],
    full: FullSegment[],
    resumeAt?: number,
  ): Promise<SegmentRing> {
    const { log: device, limits } = settings;
    let number = Math.max(0, ...all.map((segment) => segment.number));
    const old = all.filter((one) => !full.some(({ segment }) => segment === one));
    const kept: LogSegment[] = [];
    for (const segment of old) {
      if (segment.bytes !== device.segmentBytes || kept.length > limits.spareSegments) continue;
      await segment.renumber(++number);
      kept.push(segment);
    }
    const [last, ...others] = old.filter((segment) => !kept.includes(segment));
    for (const segment of others) await segment.remove();
    const resumed = resumeAt === undefined ? undefined : full.pop();
    const first = resumed?.segment ?? kept.shift() ?? (await device.create(++number, device.segmentBytes));
    // Removed last, since a log that was ever used always has a segment: that reveals its loss.
    await last?.remove();
    const ring = new SegmentRing(settings, spaceMonitor, kept, full, first);
    ring.offset = resumeAt ?? 0;
    ring.last = resumed?.last ?? 0;
    return ring;
  }

  /** The segment for the next `bytes`: another one begins if they do not fit. */
  async segmentFor(bytes: number): Promise<LogSegment> {
    if (this.offset + bytes > this.current.bytes) await this.roll(bytes);
    return this.current;
  }

  /** Writes a group to the segment from {@link segmentFor}. Waits on a full disk if that allocates blocks. */
  async append(group: Uint8Array, last: Sequence): Promise<void> {
    while (!(await this.tryWrite(() => this.current.write(this.offset, group)))) await this.dropSpares();
    this.offset += group.length;
    this.written += group.length;
    this.last = last;
  }

  sync(): Promise<void> {
    return this.current.sync();
  }

  /**
   * Writes a zero behind the end of the log and flushes it: with nothing to write, a flush may not reach the disk.
   * Where that write would allocate a block, a full disk could fail the flush, and with it the store.
   */
  async probe(): Promise<void> {
    const isInPlace = this.offset < this.current.bytes && this.settings.disk?.copiesOnWrite !== true;
    if (isInPlace) await this.tryWrite(() => this.current.write(this.offset, new Uint8Array(1)));
    await this.current.sync();
  }

  get space(): LogSpace {
    const { segmentBytes } = this.device;
    const fullBytes = this.full.reduce((sum, { segment }) => sum + segment.bytes, 0);
    const kept = segmentBytes * (this.settings.limits.spareSegments - this.spares.length);
    return {
      ready: (this.spares.length - METADATA_SHARE) * segmentBytes + this.current.bytes - this.offset,
      segmentBytes,
      reclaimable: Math.max(0, fullBytes - kept),
    };
  }

  /** Frees full segments without changes after `through`: the state has all up to there. */
  async recycle(through: Sequence): Promise<void> {
    const free = this.full.filter((segment) => segment.last <= through);
    this.full = this.full.filter((segment) => segment.last > through);
    for (const { segment } of free) {
      const isWanted = this.spares.length < this.settings.limits.spareSegments;
      if (isWanted && segment.bytes === this.device.segmentBytes) this.spares.push(segment);
      else await segment.remove();
    }
  }

  /** Frees disk space: deletes all spares but one, and that too if writing to it would allocate blocks. */
  async dropSpares(): Promise<void> {
    const kept = this.settings.disk?.copiesOnWrite ? 0 : 1;
    const removals = this.spares.splice(kept).map((spare) => spare.remove());
    if (removals.length > 0) this.dropping = Promise.allSettled([this.dropping, ...removals]).then(() => {});
    await Promise.all(removals);
  }

  /** Turns a full disk into an error, because the store closes. */
  beginClose(): void {
    this.isClosing = true;
  }

  async close(): Promise<void> {
    await this.making;
    await this.dropping;
    await this.device.close();
  }

  private async roll(bytes: number): Promise<void> {
    await this.current.sync();
    const next = await this.fresh(bytes);
    this.full.push({ segment: this.current, last: this.last });
    this.current = next;
    this.offset = 0;
    this.prepareSpare();
  }

  /** Takes a spare segment or creates one. On a full disk it waits for space, or for a recycled segment. */
  private async fresh(bytes: number): Promise<LogSegment> {
    for (;;) {
      await this.making;
      const spare = bytes > this.device.segmentBytes ? undefined : this.spares.shift();
      if (spare !== undefined) {
        await spare.renumber(this.nextNumber++);
        return spare;
      }
      let created: LogSegment | undefined;
      const create = async (): Promise<void> => {
        created = await this.device.create(this.nextNumber++, Math.max(bytes, this.device.segmentBytes));
      };
      if ((await this.tryWrite(create)) && created !== undefined) return created;
    }
  }

  /** Returns false, after a pause, if the disk was too full. Once the store closes, that is an error. */
  private async tryWrite(work: () => Promise<void>): Promise<boolean> {
    try {
      await work();
      return true;
    } catch (error) {
      if (!isNoSpace(error) || this.isClosing) throw error;
    }
    await sleep(this.settings.clock, NO_SPACE_MS);
    return false;
  }

  /** Creates a spare in advance, since that takes tens of milliseconds. A failure is retried when it is needed. */
  private prepareSpare(): void {
    const { segmentBytes } = this.device;
    const isWanted = this.spares.length === 0 && this.settings.limits.spareSegments > 0;
    if (!isWanted || this.making !== undefined || !this.spaceMonitor.canSpare(segmentBytes)) return;
    const made = this.device.create(this.nextNumber++, segmentBytes).then(
      (segment) => void this.spares.push(segment),
      () => {},
    );
    this.making = made.then(() => {
      this.making = undefined;
      void this.spaceMonitor.poll();
    });
  }
}

/** The fraction of a segment that is reserved for the metadata group, which is never rejected. */
const METADATA_SHARE = 0.25;
