/**
 * The format in which the interpreter exchanges replies and arguments: a type byte, a length or count of four bytes,
 * then the content. It is written as byte strings, as everywhere in this folder.
 */
import {
  BigNumber,
  Double,
  Failure,
  formatDouble,
  inOnePiece,
  LongReply,
  Members,
  NULL_ARRAY,
  Pairs,
  type Reply,
  Rows,
  Status,
  Verbatim,
} from '../protocol/reply.ts';

const KIND = {
  null: 0,
  integer: 1,
  string: 2,
  list: 3,
  status: 4,
  error: 5,
  /** An error that has ended the script, preceded by its line number. */
  ended: 6,
  double: 8,
  pairs: 9,
  members: 10,
} as const;

const scratch = Buffer.alloc(8);

function wordOf(value: number): string {
  scratch.writeUInt32LE(value);
  return scratch.toString('latin1', 0, 4);
}

export function encodeArgs(args: readonly string[]): Buffer {
  let text = wordOf(args.length);
  for (const arg of args) text += wordOf(arg.length) + arg;
  return Buffer.from(text, 'latin1');
}

export function decodeArgs(bytes: Buffer): readonly string[] {
  const args: string[] = [];
  for (let at = 4; at < bytes.length; ) {
    const start = at + 4;
    at = start + bytes.readUInt32LE(at);
    args.push(bytes.toString('latin1', start, at));
  }
  return args;
}

const part = (kind: number, length: number, content = ''): string =>
  String.fromCharCode(kind) + wordOf(length) + content;
const text = (kind: number, content: string): string => part(kind, content.length, content);

export function encodeForLua(reply: Reply, version: number): string {
  if (typeof reply === 'string') return text(KIND.string, reply);
  if (typeof reply === 'number' || typeof reply === 'bigint') {
    scratch.writeBigInt64LE(BigInt(reply));
    return text(KIND.integer, scratch.toString('latin1', 0, 8));
  }
  if (reply === null || reply === NULL_ARRAY) return part(KIND.null, 0);
  if (reply instanceof LongReply) return encodeForLua(inOnePiece(reply), version);
  if (reply instanceof Status) return text(KIND.status, reply.text);
  if (reply instanceof Failure) return text(KIND.error, reply.text);
  if (reply instanceof Double) {
    if (version === 2) return text(KIND.string, formatDouble(reply.value));
    scratch.writeDoubleLE(reply.value);
    return text(KIND.double, scratch.toString('latin1', 0, 8));
  }
  const all = (items: readonly Reply[]): string => items.map((item) => encodeForLua(item, version)).join('');
  if (reply instanceof Pairs)
    return version === 2
      ? part(KIND.list, reply.flat.length, all(reply.flat))
      : part(KIND.pairs, reply.flat.length / 2, all(reply.flat));
  if (reply instanceof Members) return part(version === 2 ? KIND.list : KIND.members, reply.all.length, all(reply.all));
  if (reply instanceof Rows) return encodeForLua(version === 2 ? reply.all.flat() : reply.all, version);
  if (!Array.isArray(reply)) throw new Error('no command on a key has such a reply');
  return part(KIND.list, reply.length, all(reply));
}

export class ScriptError {
  constructor(
    readonly text: string,
    /** Empty if it is not known. */
    readonly line: string,
  ) {}
}

/** Maximum nesting of lists, which clients parse by recursion, as this node does. */
export const DEPTH_MAX = 100;

/** Decodes the result of `run_script` in lua/redis-api.lua. */
export function decodeFromLua(bytes: Buffer): Reply | ScriptError {
  if (bytes[0] === KIND.list) return new FlatReply(bytes).whole();
  const start = bytes[0] === KIND.ended ? 9 : 5;
  return new ScriptError(`ERR ${bytes.toString('latin1', start).replace(/^ERR /, '')}`, '');
}

const oneLine = (line: string): string => line.replace(/[\r\n]/g, ' ');

/**
 * A reply as one list in prefix notation. Strings and integers stand for themselves. Every other value begins with a
 * status that has its type character in RESP3, and the number of its items. `!` begins an error that ended the script.
 */
class FlatReply {
  private at = 5;

  constructor(private readonly bytes: Buffer) {}

  whole(): Reply | ScriptError {
    const start = this.at;
    if (this.bytes[start] === KIND.status && this.text() === '!')
      return new ScriptError(oneLine(this.text()), this.text());
    this.at = start;
    return this.next();
  }

  private next(): Reply {
    const kind = this.bytes[this.at];
    if (kind === KIND.string) return this.text();
    if (kind === KIND.status) return this.marked(this.text());
    const value = this.bytes.readBigInt64LE(this.at + 5);
    this.at += 13;
    return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  }

  private marked(marker: string): Reply {
    const items = (each: number) => Array.from({ length: each * Number(marker.slice(1)) }, () => this.next());
    switch (marker[0]) {
      case '*':
        return items(1);
      case '%':
        return new Pairs(items(2));
      case '~':
        return new Members(items(1));
      case '+':
        return new Status(oneLine(this.text()));
      case '-':
        return new Failure(oneLine(this.text()));
      case ',':
        return new Double(Number(this.text().replace('inf', 'Infinity')));
      case '(':
        return new BigNumber(oneLine(this.text()));
      case '=':
        return new Verbatim(this.text().slice(0, 3).padEnd(3), this.text());
      default:
        return marker === '_' ? null : marker === 't';
    }
  }

  private text(): string {
    const start = this.at + 5;
    this.at = start + this.bytes.readUInt32LE(this.at + 1);
    return this.bytes.toString('latin1', start, this.at);
  }
}
