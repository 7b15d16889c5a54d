/**
 * A dump carries its bucket's own properties in the field `bucket` of its lines.
 *
 * 1. Every line has `conflict` and `ttl`, which decide what becomes of values. So any selection of lines has them.
 * 2. Only the first line has the others. Operators tune those, and two dumps must not then differ in every line.
 * 3. A dump without keys has one line with only that field.
 */
import { bufferOf } from '../../core/bytes.ts';
import type { BucketProperties, BucketRecord } from '../../core/cluster/bucket-properties.ts';

/**
 * Returns a function that adds the properties to the lines of one dump. Pass it all lines in order, any number of whole
 * ones at a time. The bytes depend on neither the order of the record's fields nor its internal ones.
 */
export function propertiesAdder(record: BucketRecord): (lines: Uint8Array) => Uint8Array {
  const all = dumpedProperties(record);
  const end = lineEndWith({ conflict: all.conflict, ttl: all.ttl });
  let nextEnd = lineEndWith(all);
  return (lines) => {
    if (nextEnd === LINE_END) return lines;
    const text = bufferOf(lines)
      .toString('latin1')
      .replaceAll(LINE_END, () => {
        const thisEnd = nextEnd;
        nextEnd = end;
        return thisEnd;
      });
    return Buffer.from(text, 'latin1');
  };
}

/** The line of a dump without keys. Empty if there are no properties either. */
export function propertiesLine(record: BucketRecord): string {
  const json = JSON.stringify(dumpedProperties(record));
  return json === '{}' ? '' : `{"bucket":${json}${LINE_END}`;
}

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

export const LINE_END = '}\n';

function lineEndWith(properties: object): string {
  const json = JSON.stringify(properties);
  return json === '{}' ? LINE_END : `,"bucket":${json}${LINE_END}`;
}
