import { Packr, unpack } from 'msgpackr';
import type { z } from 'zod';
import type { ByteReader } from '../core/bytes.ts';

/** Replaces `pack` of msgpackr, which throws for objects with more than 65,535 fields. */
const packr = new Packr({ useRecords: false, variableMapSize: true });

export const packDocument = (document: object): Buffer => packr.pack(document);

/** Parses msgpack from another node. Undefined if it does not match the schema. */
export function unpackAs<T>(schema: z.ZodType<T>, body: ByteReader): T | undefined {
  try {
    return schema.safeParse(unpack(body.rest())).data;
  } catch {
    return undefined;
  }
}
