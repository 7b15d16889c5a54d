import { ByteWriter } from '../../../core/bytes.ts';
import type { Clock } from '../../../platform/contracts/ports.ts';
import { type Change, writeChange, writeTime } from './change-format.ts';
import type { Block } from './poll.ts';

const BLOCK_BYTES = 1 << 20;
/** What a block costs beside its changes. */
const BLOCK_OVERHEAD_BYTES = 500;

const bytesOf = ({ changes, metadata }: Block): number =>
  BLOCK_OVERHEAD_BYTES + changes.length + (metadata?.length ?? 0);

/** The changes that the follower has not saved yet, with their times. */
export class Backlog {
  private closedBytes: number;
  private readonly open = new ByteWriter();
  private fromMs: number;
  private stampedMs = 0;
  private metadata: Uint8Array | undefined;

  /** `saved`: the position before the first of `blocks`. */
  constructor(
    private readonly clock: Pick<Clock, 'monotonicMs'>,
    private readonly names: { readonly run: string; readonly newPosition: () => string },
    public saved: string,
    readonly blocks: Block[] = [],
  ) {
    this.fromMs = clock.monotonicMs();
    this.closedBytes = blocks.reduce((sum, block) => sum + bytesOf(block), 0);
  }

  get bytes(): number {
    return this.closedBytes + this.open.length;
  }

  get hasOpenChanges(): boolean {
    return this.open.length > 0;
  }

  /** All get the same time, so that no moment lies between them. */
  add(changes: readonly Change[]): void {
    if (this.open.length >= BLOCK_BYTES) this.cut();
    const ms = Math.round(this.clock.monotonicMs() - this.fromMs);
    if (ms !== this.stampedMs) writeTime(this.open, ms);
    this.stampedMs = ms;
    for (const change of changes) writeChange(this.open, change);
  }

  /** Closes the open block. `metadata` is for the next one. */
  cut(metadata?: Uint8Array): void {
    const { run, newPosition } = this.names;
    const times = { fromMs: this.fromMs, toMs: this.clock.monotonicMs() };
    const contents = { changes: this.open.copy(), ...(this.metadata && { metadata: this.metadata }) };
    const block = { position: newPosition(), run, ...times, ...contents };
    this.blocks.push(block);
    this.closedBytes += bytesOf(block);
    this.open.reset();
    [this.fromMs, this.stampedMs, this.metadata] = [times.toMs, 0, metadata];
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
