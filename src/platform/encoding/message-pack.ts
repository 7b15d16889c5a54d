/**
 * The only module that imports msgpackr. That library returns views: of one shared buffer, of up to four times the
 * largest value so far, or of the message that it decodes. A small view that is kept, like an entry of the Raft log,
 * would hold all of that memory. So the results here own their bytes.
 */
import { Packr, RESET_BUFFER_MODE, Unpackr } from 'msgpackr';
import type { z } from 'zod';
import { type ByteReader, bufferOf, copyInto } from '../../core/bytes.ts';

const messages = new Packr({ useRecords: false });
/** Without this option, msgpackr throws for objects with more than 65,535 fields. */
const documents = new Packr({ useRecords: false, variableMapSize: true });
const unpackr = new Unpackr({ useRecords: false, copyBuffers: true });

/** Encodes a message between nodes, or a stored record. */
export const pack = (value: unknown): Buffer => packWith(messages, value);

/** Encodes the body of an HTTP request or response, which may hold any JSON of a client. */
export function packDocument(document: object): Buffer {
  try {
    return packWith(documents, document);
  } catch {
    // In an object with a field `constructor`, msgpackr calls a field `toJSON`. A client's JSON may have both.
    return packWith(documents, withMaps(document));
  }
}

/** Since the result is copied, the next call may overwrite it. */
const packWith = (packr: Packr, value: unknown): Buffer => copyInto(undefined, packr.pack(value, RESET_BUFFER_MODE));

/** Decodes what a node has packed. The caller vouches for the type. Errors: any, for other bytes. */
export const unpack = <T = unknown>(bytes: Uint8Array): T => unpackr.unpack(bytes);

/** The field of a value, as `jsonValue` gives it for JSON. */
export const binaryValue = (value: Uint8Array): object => ({ value: bufferOf(value) });

/** Replaces objects by maps, which have the same encoding. */
function withMaps(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if (Array.isArray(value)) return value.map(withMaps);
  if ('toJSON' in value && typeof value.toJSON === 'function') return withMaps(value.toJSON());
  return new Map(Object.entries(value).map(([name, field]) => [name, withMaps(field)]));
}

/** Parses msgpack from another node. Undefined if it does not match the schema. */
export function unpackAs<T>(schema: z.ZodType<T>, body: ByteReader): T | undefined {
  try {
    return schema.safeParse(unpack(body.rest())).data;
  } catch {
    return undefined;
  }
}
