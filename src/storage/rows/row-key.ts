import type { Partition } from '../../core/ids.ts';
import { type Fingerprint, fingerprintAt, mix32 } from '../../core/key-fingerprint.ts';

const INITIAL_BYTES = 256;

/** The key that is being looked up or written, as UTF-8 with its hash. It is reused, so a lookup allocates nothing. */
export class RowKey {
  /** Undefined for a meta record. */
  partition: Partition | undefined = undefined;
  /** The text is in the first `length` bytes. Three more may be read. */
  view = new DataView(new ArrayBuffer(INITIAL_BYTES));
  length = 0;
  /** A signed 32-bit integer. Two partitions never give one text the same hash, so only texts need comparing. */
  hash = 0;
  private bytes = Buffer.from(this.view.buffer);
  private text = '';
  private textHash: number;

  /** A `seed` that clients do not know keeps them from choosing keys that collide. */
  constructor(private readonly seed = 0) {
    this.textHash = seed | 0;
  }

  of(partition: Partition | undefined, text: string): this {
    if (text !== this.text) this.encode(text);
    this.partition = partition;
    this.hash = mix32(this.textHash + (partition ?? 0)) | 0;
    return this;
  }

  get fingerprint(): Fingerprint {
    return fingerprintAt(this.bytes, 0, this.length);
  }

  private encode(text: string): void {
    if (3 * text.length + 3 > this.bytes.length) {
      this.view = new DataView(new ArrayBuffer(6 * text.length));
      this.bytes = Buffer.from(this.view.buffer);
    }
    const { bytes, view } = this;
    const length = this.writeAscii(text) ? text.length : bytes.write(text);
    view.setUint16(length, 0);
    bytes[length + 2] = 0;
    let hash = this.seed ^ length;
    for (let at = 0; at < length; at += 4) {
      hash = Math.imul(hash ^ view.getInt32(at, true), 0x9e3779b1);
      hash = Math.imul(hash ^ (hash >>> 15), 0x5f356495);
      hash ^= hash >>> 13;
    }
    this.text = text;
    this.length = length;
    this.textHash = hash;
  }

  /** False if the text is not ASCII, or so long that Node's encoder is faster. */
  private writeAscii(text: string): boolean {
    const { bytes } = this;
    const { length } = text;
    if (length > SHORT_CHARS) return false;
    let units = 0;
    for (let at = 0; at < length; at++) {
      const unit = text.charCodeAt(at);
      units |= unit;
      bytes[at] = unit;
    }
    return units < 0x80;
  }
}

const SHORT_CHARS = 48;
