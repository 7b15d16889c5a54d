import { isUtf8 } from 'node:buffer';
import { JSON_LEVELS_MAX } from '../../../core/crdt/parse-operation.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import { tooManyValues } from './request-body.ts';

/** The nesting of a value in a map, which is in `items.0.operation.update.FIELD.assign`. */
const DEPTH_MAX = 6 + JSON_LEVELS_MAX;

/**
 * Parses MessagePack from a client. `unpack` of msgpackr trusts declared lengths: a few bytes could allocate gigabytes.
 * Binary values are views of `body`. Errors: `bad-body`; `value-too-large` beyond `valuesMax`.
 */
export function readMessagePack(body: Buffer, valuesMax = Number.POSITIVE_INFINITY): unknown {
  const reader = new Reader(body, valuesMax);
  const value = reader.value(0);
  if (reader.at < body.length) throw malformed('more than one value');
  return value;
}

class Reader {
  at = 0;
  private values = 0;

  constructor(
    private readonly body: Buffer,
    private readonly valuesMax: number,
  ) {}

  value(depth: number): unknown {
    const head = this.length(1);
    if (head < 0x80) return head;
    if (head < 0x90) return this.map(head & 0x0f, depth);
    if (head < 0xa0) return this.list(head & 0x0f, depth);
    if (head < 0xc0) return this.text(head & 0x1f);
    if (head >= 0xe0) return head - 0x100;
    switch (head) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.bytes(this.length(1 << (head - 0xc4)));
      case 0xca:
        return this.bytes(4).readFloatBE();
      case 0xcb:
        return this.bytes(8).readDoubleBE();
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.length(1 << (head - 0xcc));
      case 0xcf:
        return Number(this.bytes(8).readBigUInt64BE());
      case 0xd0:
      case 0xd1:
      case 0xd2: {
        const size = 1 << (head - 0xd0);
        return this.bytes(size).readIntBE(0, size);
      }
      case 0xd3:
        return Number(this.bytes(8).readBigInt64BE());
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.text(this.length(1 << (head - 0xd9)));
      case 0xdc:
      case 0xdd:
        return this.list(this.length(2 << (head - 0xdc)), depth);
      case 0xde:
      case 0xdf:
        return this.map(this.length(2 << (head - 0xde)), depth);
      default:
        throw malformed(`the type 0x${head.toString(16)} is not supported`);
    }
  }

  /** Moves past this many bytes, and returns where they begin. */
  private skip(length: number): number {
    this.at += length;
    if (this.at > this.body.length) throw malformed('it is truncated');
    return this.at - length;
  }

  private length(size: number): number {
    let number = 0;
    for (let at = this.skip(size); at < this.at; at++) number = number * 256 + (this.body[at] ?? 0);
    return number;
  }

  private bytes(length: number): Buffer {
    return this.body.subarray(this.skip(length), this.at);
  }

  private text(length: number): string {
    const start = this.skip(length);
    const text = this.body.toString('utf8', start, this.at);
    if (text.includes('\ufffd') && !isUtf8(this.body.subarray(start, this.at))) throw malformed('text is not UTF-8');
    return text;
  }

  private enter(length: number, depth: number): void {
    if (depth >= DEPTH_MAX) throw malformed('it is nested too deeply');
    if (length > this.body.length - this.at) throw malformed('it is truncated');
    this.values += length;
    if (this.values > this.valuesMax) throw tooManyValues('body', this.valuesMax);
  }

  private list(length: number, depth: number): unknown[] {
    this.enter(length, depth);
    const list: unknown[] = [];
    while (list.length < length) list.push(this.value(depth + 1));
    return list;
  }

  private map(length: number, depth: number): object {
    this.enter(length, depth);
    const map: Record<string, unknown> = {};
    for (let i = 0; i < length; i++) {
      const name = this.value(depth + 1);
      if (typeof name !== 'string') throw malformed('a name in a map is not text');
      if (Object.hasOwn(map, name)) throw malformed(`${name} is given twice`);
      const value = this.value(depth + 1);
      if (name === '__proto__') Object.defineProperty(map, name, { value, enumerable: true });
      else map[name] = value;
    }
    return map;
  }
}

function malformed(reason: string): StoreError {
  return new StoreError('bad-body', `the body is not a valid MessagePack batch: ${reason}`);
}
