/**
 * A dump carries its bucket's own properties in the field `bucket` of its lines.
 *
 * 1. Every line has `conflict` and `ttl`, which decide what becomes of values. So any selection of lines has them.
 * 2. Only the first line has the others. Operators tune those, and two dumps must not then differ in every line.
 * 3. A dump without keys has one line with only that field.
 */
import type { BucketProperties, BucketRecord } from '../../core/cluster/bucket-properties.ts';
import { stringifyExact } from '../../core/text/exact-json.ts';

/**
 * Returns a function that writes the lines of one dump, with the properties. Pass it all lines in order. The text depends
 * on neither the order of the record's fields nor its internal ones.
 */
export function lineWriter(record: BucketRecord): (line: object) => string {
  const all = dumpedProperties(record);
  const ofEach = unlessEmpty({ conflict: all.conflict, ttl: all.ttl });
  let bucket = unlessEmpty(all);
  return (line) => {
    const text = `${stringifyExact(bucket === undefined ? line : { ...line, bucket })}\n`;
    bucket = ofEach;
    return text;
  };
}

export const hasProperties = (record: BucketRecord): boolean => unlessEmpty(dumpedProperties(record)) !== undefined;

const unlessEmpty = (fields: object): object | undefined =>
  Object.values(fields).some((value) => value !== undefined) ? fields : undefined;

export function dumpedProperties(properties: BucketRecord | BucketProperties) {
  const { conflict, ttl, r, w, writeR, sloppy, valueBytes, quotaBytes } = properties;
  return {
    conflict: conflict === 'refuse' ? 'linearizable' : conflict,
    ttl,
    r,
    w,
    writeR,
    sloppy,
    valueBytes,
    quotaBytes,
  };
}
