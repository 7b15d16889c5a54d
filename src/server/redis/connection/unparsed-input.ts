import { Fifo } from '../../../core/fifo.ts';
import { SMALL_BYTES } from '../../serving/body-budget.ts';
import type { RequestDeadline } from '../../serving/request-deadline.ts';

/** The approximate memory of a chunk, without its bytes. */
const CHUNK_BYTES = 300;

/** What one read of the socket has returned, as far as it is not parsed. */
export interface Chunk {
  bytes: Buffer;
  readonly deadline: RequestDeadline;
}

/** What a connection has read ahead of its parser. */
export class UnparsedInput {
  private readonly chunks = new Fifo<Chunk>();
  private bytes = 0;

  get first(): Chunk | undefined {
    return this.chunks.first;
  }

  get isEmpty(): boolean {
    return this.chunks.size === 0;
  }

  /** The memory beyond one read, which every connection may have. */
  get aheadBytes(): number {
    return Math.max(0, this.bytes - CHUNK_BYTES - SMALL_BYTES);
  }

  add(chunk: Chunk): void {
    this.chunks.push(chunk);
    this.bytes += CHUNK_BYTES + chunk.bytes.length;
  }

  /** `rest`: what the parser has left of the first chunk. */
  consume(first: Chunk, rest: Buffer | undefined): void {
    this.bytes -= first.bytes.length - (rest?.length ?? -CHUNK_BYTES);
    if (rest === undefined) this.chunks.shift();
    else first.bytes = rest;
  }

  clear(): void {
    this.chunks.shiftMany(this.chunks.size);
    this.bytes = 0;
  }
}
