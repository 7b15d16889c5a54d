import type { Publication } from '../pubsub/messages.ts';

/**
 * A reply before it is encoded in the connection's protocol version. Strings are *byte strings* everywhere in this
 * folder: each character stands for one byte. So nothing needs decoding, and `<` compares as Redis does.
 */
export type Reply =
  /** A byte string. */
  | string
  | number
  | bigint
  | boolean
  | null
  | readonly Reply[]
  | Status
  | Failure
  | Double
  | BigNumber
  | Verbatim
  | Pairs
  | Members
  | Rows
  | Push
  | Publishing
  | Encoded
  | LongReply
  | typeof NULL_ARRAY;

/** Receives the reply to a command. */
export type Done = (reply: Reply) => void;

/** A simple string, such as `OK`. */
export class Status {
  constructor(readonly text: string) {}
}

export const OK = new Status('OK');

export class Failure {
  constructor(readonly text: string) {}

  /** The error code of RESP: the first word, by which clients choose their exception. */
  get code(): string {
    return this.text.split(' ', 1)[0] ?? '';
  }
}

export const isWrongType = (reply: Reply): boolean => reply instanceof Failure && reply.code === 'WRONGTYPE';

export class Double {
  constructor(readonly value: number) {}
}

export class BigNumber {
  constructor(readonly digits: string) {}
}

/** A string with a format of three characters, such as `txt`. */
export class Verbatim {
  constructor(
    readonly format: string,
    readonly text: string,
  ) {}
}

/** A map, as alternating keys and values. */
export class Pairs {
  constructor(readonly flat: readonly Reply[]) {}
}

/** A set: a list without order or duplicates. */
export class Members {
  constructor(readonly all: readonly Reply[]) {}
}

/** Lists of one kind, such as members with their scores. RESP2 flattens them into one list. */
export class Rows {
  constructor(readonly all: readonly (readonly Reply[])[]) {}
}

/** Data that no command has asked for. RESP2 cannot tell it from a list. */
export class Push {
  constructor(readonly all: readonly Reply[]) {}
}

/** A reply that is due once these messages are published. Without `reply`: the number of receivers of the one message. */
export class Publishing {
  constructor(
    readonly publications: readonly Publication[],
    readonly reply?: Reply,
  ) {}
}

/** A reply that is RESP already, in the protocol version of its connection. */
export class Encoded {
  constructor(readonly text: string) {}
}

/** A list, map or set that is too long to compute in one step. Its parts are replies of that type. */
export class LongReply {
  constructor(
    /** The number of members of the collection that it shows. */
    readonly count: number,
    /** An estimate of its size. */
    readonly bytes: number,
    /** Errors: MissingPages. */
    readonly part: (from: number, to: number) => Reply,
  ) {}
}

/** Errors: MissingPages. */
export const inOnePiece = (reply: Reply): Reply => (reply instanceof LongReply ? reply.part(0, reply.count) : reply);

/** A null array, where {@link Reply} null is a null string. Only RESP2 tells them apart, and its clients do. */
export const NULL_ARRAY = Symbol('no list');

export type RespVersion = 2 | 3;

export function encodeReply(reply: Reply, version: RespVersion): string {
  if (typeof reply === 'string') return `$${reply.length}\r\n${reply}\r\n`;
  if (typeof reply === 'number' || typeof reply === 'bigint') return `:${reply}\r\n`;
  if (reply === null) return version === 2 ? '$-1\r\n' : '_\r\n';
  if (reply === NULL_ARRAY) return version === 2 ? '*-1\r\n' : '_\r\n';
  if (reply instanceof Encoded) return reply.text;
  if (reply instanceof LongReply) return encodeReply(inOnePiece(reply), version);
  if (reply instanceof Status) return `+${reply.text}\r\n`;
  // A line break from an argument would begin another reply.
  if (reply instanceof Failure) return `-${reply.text.replace(/[\r\n]+/g, ' ')}\r\n`;
  if (reply instanceof Double) {
    const text = formatDouble(reply.value);
    return version === 2 ? `$${text.length}\r\n${text}\r\n` : `,${text}\r\n`;
  }
  if (reply instanceof Pairs)
    return version === 2 ? encodeList('*', reply.flat, version) : encodeList('%', reply.flat, version, 2);
  if (reply instanceof Members) return encodeList(version === 2 ? '*' : '~', reply.all, version);
  if (reply instanceof Rows) return encodeList('*', version === 2 ? reply.all.flat() : reply.all, version);
  if (reply instanceof Push) return encodeList(version === 2 ? '*' : '>', reply.all, version);
  if (reply instanceof Publishing) return encodeReply(reply.reply ?? null, version);
  if (typeof reply === 'boolean') return version === 2 ? `:${Number(reply)}\r\n` : `#${reply ? 't' : 'f'}\r\n`;
  if (reply instanceof BigNumber) return version === 2 ? encodeReply(reply.digits, 2) : `(${reply.digits}\r\n`;
  if (reply instanceof Verbatim)
    return version === 2
      ? encodeReply(reply.text, 2)
      : `=${reply.text.length + 4}\r\n${reply.format}:${reply.text}\r\n`;
  return encodeList('*', reply, version);
}

function encodeList(mark: string, items: readonly Reply[], version: RespVersion, each = 1): string {
  let text = `${mark}${items.length / each}\r\n`;
  for (const item of items) text += encodeReply(item, version);
  return text;
}

export function formatDouble(value: number): string {
  if (Number.isFinite(value)) return String(value);
  if (Number.isNaN(value)) return 'nan';
  return value > 0 ? 'inf' : '-inf';
}
