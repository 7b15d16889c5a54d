/** Varints and byte strings, as pages have them. */
import { bufferOf, DecodeError } from '../bytes.ts';

/** Builds one byte string, and converts it once: a page has hundreds of short strings, and each conversion is slow. */
export class ByteStringWriter {
  private all = '';

  number(value: number): this {
    let rest = value;
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.all += String.fromCharCode(128 + (rest % 128));
    this.all += String.fromCharCode(rest);
    return this;
  }

  text(text: string | undefined): this {
    this.number(text === undefined ? 0 : text.length + 1);
    if (text !== undefined) this.all += text;
    return this;
  }

  finish(): Uint8Array {
    return Buffer.from(this.all, 'latin1');
  }
}

/** Errors, in all methods: DecodeError. */
export class ByteStringReader {
  constructor(
    private readonly all: string,
    private at = 0,
  ) {}

  number(): number {
    for (let value = 0, unit = 1; this.at < this.all.length; unit *= 128) {
      const byte = this.all.charCodeAt(this.at++);
      value += (byte & 127) * unit;
      if (byte < 128) return value;
    }
    throw new DecodeError('a page ends within a number');
  }

  optionalText(): string | undefined {
    const length = this.number() - 1;
    if (length < 0) return undefined;
    const start = this.at;
    this.at += length;
    if (this.at > this.all.length) throw new DecodeError('a page ends within a string');
    return this.all.slice(start, this.at);
  }

  text(): string {
    const text = this.optionalText();
    if (text === undefined) throw new DecodeError('a page lacks a string');
    return text;
  }

  /** Passes the next string, and returns whether it is this one. */
  isText(text: string): boolean {
    const length = this.number() - 1;
    const { all, at } = this;
    this.at += length;
    return (
      length === text.length &&
      (length === 0 || all.charCodeAt(at) === text.charCodeAt(0)) &&
      all.slice(at, at + length) === text
    );
  }

  skipText(): void {
    const length = this.number() - 1;
    this.at += length;
  }

  list<T>(read: () => T): T[] {
    const items: T[] = [];
    for (let left = this.number(); left > 0; left--) items.push(read());
    return items;
  }
}

export const textOf = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');
