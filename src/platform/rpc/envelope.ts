/**
 * The envelope that `Calls` puts around the body of a message.
 *
 * ```
 * notice   [hlc][0][method][body]
 * request  [hlc][1][u32 nonce][id][method][remainingMs][body]
 * reply    [hlc][2][u32 nonce][id][body]
 * failure  [hlc][3][u32 nonce][id][code][message], and [subcode] if it has one
 * due      [hlc][4][deadlineMs], then a notice or request without its hlc
 * led      [hlc][5][lead], then any of the above without its hlc
 * marked   [hlc][format - 1], then any of the above without its hlc
 * ```
 * `hlc` is the sender's hybrid logical clock timestamp, and `lead` how far its cut clock is ahead of that.
 * `nonce` belongs to one run of the caller's process, `id` to one call of that run. A request carries the time that
 * remains, rounded down, since clocks differ. `deadlineMs` is on the receiver's monotonic clock, for messages that must
 * not take effect late. `marked` wraps every message of a node, and announces the format of its data folder.
 */

import type { ByteReader, ByteWriter } from '../../core/bytes.ts';
import { ERROR_CODES, type PeerError, SUBCODES } from '../contracts/errors.ts';

export const ENVELOPE = { notice: 0, request: 1, reply: 2, failure: 3, due: 4, led: 5 } as const;

const MARKED_FORMATS = { least: 9, latest: 11 } as const;

/** Announces the format of the sender's data folder, if it has one. */
export function writeFormatMark(writer: ByteWriter, format: number): ByteWriter {
  return format < MARKED_FORMATS.least ? writer : writer.u8(format - 1);
}

/** The folder format that this first byte of an envelope announces. Undefined if it is no such mark. */
export function markedFormat(byte: number): number | undefined {
  const format = byte + 1;
  return format >= MARKED_FORMATS.least && format <= MARKED_FORMATS.latest ? format : undefined;
}

const FIRST_WITH_LEADS = 11;

/** `format`: that of the sender's data folder. */
export function writeLead(writer: ByteWriter, lead: number, format: number): ByteWriter {
  return lead > 0 && format >= FIRST_WITH_LEADS ? writer.u8(ENVELOPE.led).varint(lead) : writer;
}

const MESSAGE_CHARS_MAX = 256;

export function writeDeadline(writer: ByteWriter, deadlineMs: number): ByteWriter {
  return writer.u8(ENVELOPE.due).varint(deadlineMs);
}

export function writeNotice(writer: ByteWriter, method: number, body: Uint8Array): ByteWriter {
  return writer.u8(ENVELOPE.notice).u8(method).raw(body);
}

export function writeRequest(
  writer: ByteWriter,
  nonce: number,
  id: number,
  method: number,
  remainingMs: number,
  body: Uint8Array,
): ByteWriter {
  return writer.u8(ENVELOPE.request).u32(nonce).varint(id).u8(method).varint(remainingMs).raw(body);
}

export function writeReply(writer: ByteWriter, nonce: number, id: number, body: Uint8Array): ByteWriter {
  return writer.u8(ENVELOPE.reply).u32(nonce).varint(id).raw(body);
}

export function writeFailure(writer: ByteWriter, nonce: number, id: number, error: PeerError): ByteWriter {
  return writeError(writer.u8(ENVELOPE.failure).u32(nonce).varint(id), error);
}

export function writeError(writer: ByteWriter, { code, message, subcode }: PeerError): ByteWriter {
  writer.string(code).string(message.slice(0, MESSAGE_CHARS_MAX));
  return subcode === undefined ? writer : writer.string(subcode);
}

/** Of a later version, an unknown code counts as `internal`, and an unknown subcode as none. */
export function readError(reader: ByteReader): PeerError {
  const code = among(ERROR_CODES, reader.string()) ?? 'internal';
  const message = reader.string();
  const subcode = reader.remaining > 0 ? among(SUBCODES, reader.string()) : undefined;
  reader.end();
  return { code, message, subcode };
}

const among = <Code>(known: readonly Code[], text: string): Code | undefined => known.find((code) => code === text);
