/**
 * The wire format of Protocol Buffers, as far as etcd's messages need it. Messages are written as Latin-1 text, which
 * is cheaper to join than buffers. Field numbers are below 16, so a tag is one byte.
 */

const [VARINT, BYTES] = [0, 2];
const { fromCharCode } = String;

const varint = (value: number): string =>
  value < 128 ? fromCharCode(value) : fromCharCode((value % 128) + 128) + varint(Math.floor(value / 128));

/** A field of bytes, or of a nested message. */
export const bytesField = (number: number, bytes: string): string =>
  fromCharCode(8 * number + BYTES) + varint(bytes.length) + bytes;

/** A field of an integer, a boolean or an enum. A buffer is an integer as {@link fieldsOf} has returned it. */
export const integerField = (number: number, value: number | Buffer): string =>
  fromCharCode(8 * number + VARINT) + (typeof value === 'number' ? varint(value) : value.toString('latin1'));

/**
 * Returns the first `limit` values of a field. Integers stay encoded: they can have 64 bits, and are only compared or
 * sent back. A field that is zero, false or empty is absent. Throws if the message is malformed.
 */
export function fieldsOf(message: Buffer, number: number, limit = Number.POSITIVE_INFINITY): readonly Buffer[] {
  const found: Buffer[] = [];
  let at = 0;
  const readVarint = (): number => {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = message.readUInt8(at++);
      value += (byte % 128) * scale;
      if (byte < 128) return value;
    }
  };
  while (at < message.length && found.length < limit) {
    const tag = readVarint();
    if (tag % 8 !== VARINT && tag % 8 !== BYTES) throw new Error(`a field has the unexpected wire type ${tag % 8}`);
    const length = tag % 8 === BYTES ? readVarint() : undefined;
    const start = at;
    if (length === undefined) readVarint();
    else at += length;
    if (at > message.length) throw new Error('a field is longer than its message');
    if (tag >>> 3 === number) found.push(message.subarray(start, at));
  }
  return found;
}

/** Follows field numbers through nested messages, and takes the first value of each. */
export const fieldAt = (message: Buffer, ...path: readonly number[]): Buffer | undefined =>
  path.reduce<Buffer | undefined>((outer, number) => outer && fieldsOf(outer, number, 1)[0], message);
