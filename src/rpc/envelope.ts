/**
 * The envelope that `Calls` puts around the body of a message.
 *
 * ```
 * notice   [hlc][0][method][body]
 * request  [hlc][1][u32 nonce][id][method][remainingMs][body]
 * reply    [hlc][2][u32 nonce][id][body]
 * failure  [hlc][3][u32 nonce][id][code][message]
 * due      [hlc][4][deadlineMs], then a notice or request without its hlc
 * ```
 * `hlc` is the sender's hybrid logical clock timestamp.
 * `nonce` belongs to one run of the caller's process, `id` to one call of that run. A request carries the time that
 * remains, rounded down, since clocks differ. `deadlineMs` is on the receiver's monotonic clock, for messages that must
 * not take effect late.
 */

import { ERROR_CODES, type ErrorCode } from '../contracts/errors.ts';
import type { ByteReader, ByteWriter } from '../core/bytes.ts';

export const ENVELOPE = { notice: 0, request: 1, reply: 2, failure: 3, due: 4 } as const;

const MESSAGE_CHARS_MAX = 256;
const KNOWN_CODES: ReadonlySet<string> = new Set(ERROR_CODES);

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

export function writeFailure(
  writer: ByteWriter,
  nonce: number,
  id: number,
  code: ErrorCode,
  message: string,
): ByteWriter {
  return writeReason(writer.u8(ENVELOPE.failure).u32(nonce).varint(id), code, message);
}

export function writeReason(writer: ByteWriter, code: ErrorCode, message: string): ByteWriter {
  return writer.string(code).string(message.slice(0, MESSAGE_CHARS_MAX));
}

/** Reads what {@link writeReason} wrote. An unknown code of a later version counts as `internal`. */
export function readFailure(reader: ByteReader): { readonly code: ErrorCode; readonly message: string } {
  const code = reader.string();
  const message = reader.string();
  reader.end();
  return { code: isErrorCode(code) ? code : 'internal', message };
}

function isErrorCode(code: string): code is ErrorCode {
  return KNOWN_CODES.has(code);
}
