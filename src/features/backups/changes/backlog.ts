import { ByteWriter } from '../../../core/bytes.ts';
import { NO_TIMESTAMP } from '../../../core/causality/timestamp.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import type { CutClock } from '../../../replication/replica/cut-clock.ts';
import { type Change, writeChange, writeTime, writeTimestamp } from './change-format.ts';
import type { Block } from './poll.ts';

const BLOCK_BYTES = 1 << 20;
/** What a block costs beside its changes. */
const BLOCK_OVERHEAD_BYTES = 500;

const bytesOf = ({ changes, metadata, metadataChange }: Block): number =>
  BLOCK_OVERHEAD_BYTES + changes.length + ((metadata ?? metadataChange)?.length ?? 0);

export interface BacklogDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly cutClock: Pick<CutClock, 'next'>;
  readonly run: () => string;
  readonly newPosition: () => string;
}

export type BlockMetadata = Pick<Block, 'metadata' | 'metadataChange'>;

/** The changes that a backup has not saved yet, with their times. */
export class Backlog {
  private closedBytes: number;
  private readonly open = new ByteWriter();
  private fromMs: number;
  /** Of the latest change in the open block. */
  private latest = { ms: 0, timestamp: NO_TIMESTAMP };
  private metadata: BlockMetadata = {};

  /** `saved`: the position before the first of `blocks`. `isStamped`: whether the open block gets timestamps. */
  constructor(
    private readonly deps: BacklogDeps,
    public saved: string,
    public isStamped: boolean,
    readonly blocks: Block[] = [],
  ) {
    this.fromMs = deps.clock.monotonicMs();
    this.closedBytes = blocks.reduce((sum, block) => sum + bytesOf(block), 0);
  }

  get bytes(): number {
    return this.closedBytes + this.open.length;
  }

  /** All get the same time and timestamp, so that no moment lies between them. */
  add(changes: readonly Change[]): void {
    const { open, deps } = this;
    if (open.length >= BLOCK_BYTES) this.closeBlock();
    const { latest } = this;
    const ms = Math.round(deps.clock.monotonicMs() - this.fromMs);
    if (ms !== latest.ms) writeTime(open, ms);
    latest.ms = ms;
    if (this.isStamped) {
      const timestamp = deps.cutClock.next();
      writeTimestamp(open, timestamp, latest.timestamp);
      latest.timestamp = timestamp;
    }
    for (const change of changes) writeChange(open, change);
  }

  /** The arguments are for the next block. */
  closeBlock(metadata: BlockMetadata = {}, isStamped = this.isStamped): void {
    const { clock, cutClock, run, newPosition } = this.deps;
    const times = { fromMs: this.fromMs, toMs: clock.monotonicMs() };
    const contents = { changes: this.open.copy(), ...this.metadata };
    const end = this.isStamped && { timestamp: cutClock.next() };
    const block = { position: newPosition(), run: run(), ...times, ...contents, ...end };
    this.blocks.push(block);
    this.closedBytes += bytesOf(block);
    this.open.reset();
    this.latest = { ms: 0, timestamp: NO_TIMESTAMP };
    [this.fromMs, this.metadata, this.isStamped] = [times.toMs, metadata, isStamped];
  }

  /** Forgets the blocks up to the position. False if it is unknown. */
  release(position: string): boolean {
    const count = this.blocks.findIndex((block) => block.position === position) + 1;
    if (count === 0) return position === this.saved;
    for (const block of this.blocks.splice(0, count)) this.closedBytes -= bytesOf(block);
    this.saved = position;
    return true;
  }

  /** The first blocks, up to the one that reaches `bytesMax`. */
  first(bytesMax: number): Block[] {
    let bytes = 0;
    return this.blocks.filter((block) => {
      bytes += bytesOf(block);
      return bytes - bytesOf(block) < bytesMax;
    });
  }
}
