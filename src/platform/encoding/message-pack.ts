import { Packr, unpack } from 'msgpackr';
import type { z } from 'zod';
import { type ByteReader, bufferOf } from '../../core/bytes.ts';

/** Replaces `pack` of msgpackr, which throws for objects with more than 65,535 fields. */
const packr = new Packr({ useRecords: false, variableMapSize: true });

export function packDocument(document: object): Buffer {
  try {
    return packr.pack(document);
  } catch {
    // In an object with a field `constructor`, msgpackr calls a field `toJSON`. A client's JSON may have both.
    return packr.pack(withMaps(document));
  }
}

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
