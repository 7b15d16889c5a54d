import * as zlib from 'node:zlib';

/**
 * Framing of messages on a byte stream: `[u32 LE length][u32 LE crc32 of the payload][payload]`, any number of them per
 * chunk, split anywhere.
 *
 * A payload is one message, or several, each as `[u32 LE length][message]`: then the frame has the complement of the
 * checksum. So everything that a node sends to another in one event-loop tick has one checksum. For short messages, the
 * two calls of the checksum cost more than everything else about their frames.
 *
 * Laws, for every list of messages and every way of cutting the stream into chunks:
 * 1. {@link FrameReader} returns the messages of {@link FrameQueue}, in the same order.
 * 2. A payload byte is copied at most once when writing and at most once when reading (only frames split by the end of
 *    a chunk).
 * 3. A damaged payload is not returned, and stops the reader. TCP's own checksum misses one damaged segment in many
 *    thousands, and a value damaged in transit would be stored, checksummed and replicated as if it were the client's.
 * 4. A length above the limit stops the reader before it allocates any memory.
 */

export const FRAME_HEADER_BYTES = 8;
const LENGTH_BYTES = 4;
const CHECKSUM_AT = LENGTH_BYTES;

export class FrameReader {
  private isClosed = false;
  private isBad = false;
  private readonly header: Buffer = Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES);
  private headerBytes = 0;
  /** A payload that was split by the end of a chunk, how much of it has arrived, and its checksum. */
  private partial: Buffer | undefined;
  private partialBytes = 0;
  private partialChecksum = 0;

  /** `onMessage` gets a view into the chunk or into the frame's own buffer. Neither is written to afterwards. */
  constructor(
    private bytesMax: number,
    private readonly onMessage: (message: Buffer) => void,
  ) {}

  /** Takes effect with the next frame. Peers may send larger ones after the handshake. */
  setLimit(bytesMax: number): void {
    this.bytesMax = bytesMax;
  }

  /** Stops the reader: no further message is returned, not even from the current frame. */
  close(): void {
    this.isClosed = true;
    this.partial = undefined;
  }

  /** Returns false if a frame is too large or damaged: the rest of the stream is useless, and the reader is closed. */
  push(chunk: Buffer): boolean {
    let at = this.fill(chunk, 0);
    while (!this.isClosed && at < chunk.length) {
      if (this.headerBytes > 0 || chunk.length - at < FRAME_HEADER_BYTES) {
        at = this.fillHeader(chunk, at);
        continue;
      }
      const length = chunk.readUInt32LE(at);
      const checksum = chunk.readUInt32LE(at + CHECKSUM_AT);
      const start = at + FRAME_HEADER_BYTES;
      if (length > this.bytesMax || start + length > chunk.length) {
        at = this.begin(length, checksum, chunk, start);
      } else {
        at = start + length;
        this.deliver(chunk.subarray(start, at), checksum);
      }
    }
    return !this.isBad;
  }

  private deliver(payload: Buffer, checksum: number): void {
    const found = crc32(payload);
    if (found === checksum) this.onMessage(payload);
    else if (complement(found) === checksum) this.deliverEach(payload);
    else this.fail();
  }

  private deliverEach(payload: Buffer): void {
    for (let at = 0; at < payload.length && !this.isClosed; ) {
      const start = at + LENGTH_BYTES;
      at = start <= payload.length ? start + payload.readUInt32LE(at) : start;
      if (at > payload.length) this.fail();
      else this.onMessage(payload.subarray(start, at));
    }
  }

  private fail(): void {
    this.isBad = true;
    this.close();
  }

  // Each of these reads the chunk from `start` on, and returns where it has stopped.

  private fillHeader(chunk: Buffer, start: number): number {
    const end = start + chunk.copy(this.header, this.headerBytes, start);
    this.headerBytes += end - start;
    if (this.headerBytes < FRAME_HEADER_BYTES) return end;
    this.headerBytes = 0;
    return this.begin(this.header.readUInt32LE(0), this.header.readUInt32LE(CHECKSUM_AT), chunk, end);
  }

  private begin(length: number, checksum: number, chunk: Buffer, start: number): number {
    if (length > this.bytesMax) {
      this.fail();
      return start;
    }
    this.partial = Buffer.allocUnsafeSlow(length);
    this.partialBytes = 0;
    this.partialChecksum = checksum;
    return this.fill(chunk, start);
  }

  private fill(chunk: Buffer, start: number): number {
    const payload = this.partial;
    if (payload === undefined) return start;
    const end = start + chunk.copy(payload, this.partialBytes, start);
    this.partialBytes += end - start;
    if (this.partialBytes === payload.length) {
      this.partial = undefined;
      this.deliver(payload, this.partialChecksum);
    }
    return end;
  }
}

const BLOCK_BYTES = 64 * 1024;
const SPARE_BLOCKS_MAX = 4;

/**
 * Buffers messages until they are written together. Small ones share blocks, which are reused after
 * {@link FrameQueue.recycle}. A larger one gets memory of its own, so that no growing buffer is copied.
 */
export class FrameQueue {
  /** Bytes in the queue, as if each message had a frame of its own. */
  bytes = 0;
  private full: Buffer[] = [];
  /** Begins with space for the header, which is written when the block is full or taken. */
  private block: Buffer = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  private position = FRAME_HEADER_BYTES;
  private messages = 0;
  private readonly spare: Buffer[] = [];

  append(message: Uint8Array): void {
    const size = LENGTH_BYTES + message.length;
    this.bytes += FRAME_HEADER_BYTES + message.length;
    if (this.position + size > BLOCK_BYTES) this.seal();
    if (this.position + size > BLOCK_BYTES) {
      this.full.push(encodeFrame(message));
      return;
    }
    this.block.writeUInt32LE(message.length, this.position);
    this.block.set(message, this.position + LENGTH_BYTES);
    this.position += size;
    this.messages++;
  }

  /** Returns all frames, in order. The queue is empty then, and does not touch these blocks until they are recycled. */
  take(): readonly Buffer[] {
    this.seal();
    const blocks = this.full;
    this.full = [];
    this.bytes = 0;
    return blocks;
  }

  /** Reuses blocks from {@link FrameQueue.take} that the operating system no longer reads. */
  recycle(blocks: readonly Buffer[]): void {
    for (const block of blocks) {
      if (this.spare.length === SPARE_BLOCKS_MAX) return;
      if (block.buffer.byteLength === BLOCK_BYTES) this.spare.push(block);
    }
  }

  private seal(): void {
    if (this.messages === 0) return;
    // A single message needs no length of its own: the header ends where the message begins.
    const isAlone = this.messages === 1;
    const frame = this.block.subarray(isAlone ? LENGTH_BYTES : 0, this.position);
    const payload = frame.subarray(FRAME_HEADER_BYTES);
    const checksum = crc32(payload);
    writeHeader(frame, payload.length, isAlone ? checksum : complement(checksum));
    this.full.push(frame);
    this.messages = 0;
    const spare = this.spare.pop();
    this.block = spare === undefined ? Buffer.allocUnsafeSlow(BLOCK_BYTES) : Buffer.from(spare.buffer, 0, BLOCK_BYTES);
    this.position = FRAME_HEADER_BYTES;
  }
}

export function encodeFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafeSlow(FRAME_HEADER_BYTES + message.length);
  writeHeader(frame, message.length, crc32(message));
  frame.set(message, FRAME_HEADER_BYTES);
  return frame;
}

function writeHeader(frame: Buffer, length: number, checksum: number): void {
  frame.writeUInt32LE(length, 0);
  frame.writeUInt32LE(checksum, CHECKSUM_AT);
}

const complement = (checksum: number): number => ~checksum >>> 0;

/** CRC-32 as in gzip and PNG (ISO 3309). Node.js has it from 20.15 on. */
export const crc32: (bytes: Uint8Array) => number = zlib.crc32 ?? crc32ByTable;

const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let value = byte;
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ 0xedb8_8320 : value >>> 1;
  return value;
});

/** @internal */
export function crc32ByTable(bytes: Uint8Array): number {
  let value = 0xffff_ffff;
  for (const byte of bytes) value = (TABLE[(value ^ byte) & 0xff] ?? 0) ^ (value >>> 8);
  return (value ^ 0xffff_ffff) >>> 0;
}
