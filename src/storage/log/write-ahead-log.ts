import type { Durability, Sequence, Timer } from '../../platform/contracts/ports.ts';
import type { StoreChange } from '../../platform/contracts/store-change.ts';
import type { LogSpace } from '../space-monitor.ts';
import type { StoreSettings } from '../store-options.ts';
import { FlushTimes } from './flush-times.ts';
import { GroupBuffer } from './log-format.ts';
import type { SegmentRing } from './segment-ring.ts';

/**
 * The write-ahead log, with group commit: changes that arrive during one step share the next.
 *
 * A step writes everything pending, and flushes it if anyone waits for a flush. At most one step is in progress. If
 * nobody waits, as in a cluster that acknowledges writes once the operating system has them, the flush comes
 * {@link LAZY_SYNC_MS} later. An idle log may probe its disk with a step that has no changes.
 */
export class WriteAheadLog {
  flushes = 0;
  readonly times: FlushTimes;
  private readonly os: Watermark;
  private readonly flush: Watermark;
  private pending: GroupBuffer[] = [];
  private readonly idleBuffers: GroupBuffer[] = [];
  private stepping = false;
  private probeTimer: Timer | undefined;
  private isClosed = false;
  private lazySync: Timer | undefined;
  private isClosing = false;
  private endGroupWait = (): void => {};
  /** With the change of this sequence, the group is large enough. */
  private groupFullAt = Number.POSITIVE_INFINITY;
  private broken = false;

  /** `last`: the latest sequence before the log was opened. `failed` is called if a write or a flush fails. */
  constructor(
    private readonly settings: StoreSettings,
    private readonly segments: SegmentRing,
    private last: Sequence,
    private readonly failed: (error: unknown) => void,
  ) {
    this.os = new Watermark(last);
    this.flush = new Watermark(last);
    this.times = new FlushTimes(settings.clock);
    if (settings.probesDisk === true) this.probeLater();
  }

  get lastSequence(): Sequence {
    return this.last;
  }

  /** Every change up to here survives a power cut. */
  get flushedThrough(): Sequence {
    return this.flush.through;
  }

  get bytes(): number {
    return this.segments.written;
  }

  get space(): LogSpace {
    const { ready, ...space } = this.segments.space;
    return { ...space, ready: this.pending.reduce((left, group) => left - group.length, ready) };
  }

  /** The records go into one group, so a crash leaves all or none of them. Each takes a sequence. */
  append(records: readonly StoreChange[]): Sequence {
    const group = this.group();
    for (const record of records) group.add(record);
    this.last += records.length;
    if (this.last >= this.groupFullAt) this.endGroupWait();
    this.step();
    return this.last;
  }

  durable(sequence: Sequence, level: Durability): Promise<void> {
    if (level === 'os') return this.os.wait(sequence);
    const flushed = this.flush.wait(sequence);
    if (this.flush.isAwaited) this.step();
    return flushed;
  }

  /** The state table has every change up to `through`. */
  recycle(through: Sequence): Promise<void> {
    return this.segments.recycle(through);
  }

  dropSpares(): Promise<void> {
    return this.segments.dropSpares();
  }

  beginClose(): void {
    this.isClosing = true;
    this.probeTimer?.cancel();
    this.segments.beginClose();
    this.endGroupWait();
  }

  fail(error: Error): void {
    this.broken = true;
    this.beginClose();
    this.lazySync?.cancel();
    this.times.stop();
    this.os.fail(error);
    this.flush.fail(error);
  }

  async close(): Promise<void> {
    this.lazySync?.cancel();
    this.isClosed = true;
    this.times.stop();
    await this.segments.close();
  }

  private group(): GroupBuffer {
    const open = this.pending.at(-1);
    if (open !== undefined && open.length < GROUP_BYTES) return open;
    const group = (this.idleBuffers.pop() ?? new GroupBuffer()).restart(this.last + 1);
    this.pending.push(group);
    return group;
  }

  /** Starts a step at the end of the event-loop tick, so that the writes of one tick are one group. */
  private step(): void {
    if (this.stepping || this.broken) return;
    this.stepping = true;
    queueMicrotask(() => void this.steps());
  }

  private async steps(): Promise<void> {
    try {
      while (!this.broken && (this.pending.length > 0 || this.flush.isAwaited)) {
        const before = this.os.through;
        const isFlush = this.flush.isAwaited;
        this.times.begin();
        await this.commitPending();
        this.times.end(isFlush);
        const changes = this.os.through - before;
        if (changes >= BUSY_CHANGES && !this.isClosing) await this.awaitGroup(changes);
      }
    } catch (error) {
      this.failed(error);
    } finally {
      this.stepping = false;
    }
  }

  private probeLater(): void {
    this.probeTimer = this.settings.clock.after(PROBE_SLOW_MS, () => {
      const idleMs = this.times.recentMs < FAST_MS ? PROBE_MS : PROBE_SLOW_MS / 2;
      if (!this.stepping && this.times.sinceFlushMs >= idleMs) void this.probe();
      this.probeLater();
    });
  }

  private async probe(): Promise<void> {
    this.stepping = true;
    this.times.begin();
    try {
      await this.segments.probe();
      this.times.end(true);
    } catch (error) {
      // Closing does not wait for a probe.
      if (!this.isClosed) this.failed(error);
    }
    await this.steps();
  }

  /**
   * With many writers, a short delay makes the next group larger: a flush takes about 80 us of processor time, whatever
   * its size. The delay ends early once most of the writers are back: those of the last step, which had `changes`, and
   * those that came during it.
   */
  private awaitGroup(changes: number): Promise<void> {
    const written = this.os.through;
    const writers = changes + this.last - written;
    const enough = written + Math.ceil(writers * RETURNED_SHARE);
    if (this.last >= enough) return DONE;
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel();
        this.groupFullAt = Number.POSITIVE_INFINITY;
        resolve();
      };
      const timer = this.settings.clock.after(GROUP_WAIT_MS, end);
      this.groupFullAt = enough;
      this.endGroupWait = end;
    });
  }

  private async commitPending(): Promise<void> {
    const groups = this.pending;
    this.pending = [];
    const flushing = this.flush.isAwaited;
    this.os.begin(this.last);
    if (flushing) this.flush.begin(this.last);
    for (const group of groups) await this.write(group);
    if (this.broken) return;
    this.os.finish();
    if (!flushing) return this.syncLater();
    await this.segments.sync();
    if (this.broken) return;
    this.flushes++;
    this.flush.finish();
  }

  private async write(group: GroupBuffer): Promise<void> {
    const segment = await this.segments.segmentFor(group.length);
    const bytes = group.seal(segment.number, this.flush.through, this.settings.checksum32);
    await this.segments.append(bytes, group.last);
    if (this.idleBuffers.length < IDLE_BUFFERS && group.length <= 2 * GROUP_BYTES) this.idleBuffers.push(group);
  }

  private syncLater(): void {
    this.lazySync ??= this.settings.clock.after(LAZY_SYNC_MS, () => {
      this.lazySync = undefined;
      // `failed` reports a failure.
      this.durable(this.last, 'flush').catch(() => {});
    });
  }
}

/** The size at which a group accepts no more records, so that a burst does not become one huge write. */
const GROUP_BYTES = 1 << 20;
const IDLE_BUFFERS = 3;
const LAZY_SYNC_MS = 1000;
/** An idle disk is probed this often, and at the shorter interval unless it was fast the last time. */
const PROBE_MS = 4500;
const PROBE_SLOW_MS = 1000;
const FAST_MS = 25;
/** With this many changes in one step there are several writers. */
const BUSY_CHANGES = 4;
const GROUP_WAIT_MS = 1;
/** The wait for a larger group ends when this share of the writers has written again. */
const RETURNED_SHARE = 0.75;

/**
 * How far the log is durable at one level, and the promises of those who wait for more. Everyone who waits for one step
 * shares one promise.
 *
 * A step covers every change that exists when it begins. So it serves everyone who waited before, and only later
 * changes wait for the next one.
 */
class Watermark {
  /** The last change that the current step covers, or otherwise the latest step. */
  private target: Sequence;
  private current: Deferred | undefined;
  private next: Deferred | undefined;
  private failure: Error | undefined;

  constructor(
    /** Every change up to here is durable. */
    public through: Sequence,
  ) {
    this.target = through;
  }

  get isAwaited(): boolean {
    return this.next !== undefined;
  }

  wait(sequence: Sequence): Promise<void> {
    if (sequence <= this.through) return DONE;
    if (this.failure !== undefined) return Promise.reject(this.failure);
    if (sequence <= this.target) {
      this.current ??= deferred();
      return this.current.promise;
    }
    this.next ??= deferred();
    return this.next.promise;
  }

  begin(target: Sequence): void {
    this.target = target;
    this.current = this.next;
    this.next = undefined;
  }

  finish(): void {
    this.through = this.target;
    this.current?.resolve();
    this.current = undefined;
  }

  fail(error: Error): void {
    this.failure = error;
    this.current?.reject(error);
    this.next?.reject(error);
    this.current = undefined;
    this.next = undefined;
  }
}

type Deferred = ReturnType<typeof deferred>;

const DONE: Promise<void> = Promise.resolve();

function deferred() {
  let resolve = (): void => {};
  let reject = (_error: Error): void => {};
  const promise = new Promise<void>((yes, no) => {
    resolve = yes;
    reject = no;
  });
  return { promise, resolve, reject };
}
