/** Backpressure: reading stops above this many reads, or bytes. One read (64 KiB) may overshoot. */
const READS_MAX = 64;
const BYTES_MAX = 64 * 1024;

export interface Read {
  bytes: Buffer;
  /** When it was read, on the monotonic clock. */
  readonly readMs: number;
  /** The earliest time at which the client may have sent it. */
  readonly sentMs: number;
}

/** What was read from a connection and waits for its turn: pipelined requests, or a body that has no reader yet. */
export class UnparsedInput {
  bytes = 0;
  /** The part of them that counts against the node's memory for bodies. */
  heldBytes = 0;
  private readonly reads: Read[] = [];

  get first(): Read | undefined {
    return this.reads[0];
  }

  get isFull(): boolean {
    return this.reads.length > READS_MAX || this.bytes > BYTES_MAX;
  }

  add(read: Read): void {
    this.reads.push(read);
    this.bytes += read.bytes.length;
  }

  /** Removes bytes of the first read. */
  consume(count: number): void {
    const { first } = this;
    if (first === undefined) return;
    this.bytes -= count;
    if (count === first.bytes.length) this.reads.shift();
    else first.bytes = first.bytes.subarray(count);
  }

  clear(): void {
    this.reads.length = 0;
    this.bytes = 0;
  }
}
