/**
 * A DER encoder for ASN.1 (X.690), limited to what certificates need. It parses nothing. The library
 * `@peculiar/x509` would bring nine dependencies.
 */

const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectIdentifier: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

export const sequence = (...parts: readonly Uint8Array[]): Buffer => tagged(TAG.sequence, ...parts);
export const set = (...parts: readonly Uint8Array[]): Buffer => tagged(TAG.set, ...parts);
export const octetString = (content: Uint8Array): Buffer => tagged(TAG.octetString, content);
export const utf8String = (text: string): Buffer => tagged(TAG.utf8String, Buffer.from(text, 'utf8'));
export const TRUE = tagged(TAG.boolean, Buffer.of(0xff));

/** The field `[number]` of a SEQUENCE. An explicit tag wraps the value; an implicit one replaces its own. */
export const explicit = (number: number, value: Uint8Array): Buffer => tagged(0xa0 | number, value);
export const implicit = (number: number, content: Uint8Array): Buffer => tagged(0x80 | number, content);

export function integer(bytes: Uint8Array): Buffer {
  const first = bytes.findIndex((byte) => byte !== 0);
  const digits = first < 0 ? Buffer.of(0) : bytes.subarray(first);
  // The highest bit is the sign, so a zero byte is prepended.
  return (digits[0] ?? 0) < 0x80 ? tagged(TAG.integer, digits) : tagged(TAG.integer, Buffer.of(0), digits);
}

export function bitString(bytes: Uint8Array, unused = 0): Buffer {
  return tagged(TAG.bitString, Buffer.of(unused), bytes);
}

/** `1.2.840.10045.2.1`: the first two numbers share a byte, and the others are in base 128. */
export function objectIdentifier(dotted: string): Buffer {
  const [first = 0, second = 0, ...others] = dotted.split('.').map(Number);
  return tagged(TAG.objectIdentifier, Buffer.from([40 * first + second, ...others.flatMap(sevenBits)]));
}

/** With a precision of one second. Years before 2050 have two digits (RFC 5280, 4.1.2.5). */
export function time(ms: number): Buffer {
  const digits = `${new Date(ms).toISOString().replace(/\..*|\D/g, '')}Z`;
  const isShort = Number(digits.slice(0, 4)) < 2050;
  return tagged(isShort ? TAG.utcTime : TAG.generalizedTime, Buffer.from(isShort ? digits.slice(2) : digits, 'latin1'));
}

function tagged(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  return Buffer.concat([Buffer.from([tag, ...lengthOf(content)]), content]);
}

function lengthOf({ length }: Uint8Array): readonly number[] {
  if (length < 0x80) return [length];
  const bytes = length < 0x100 ? [length] : [length >> 8, length & 0xff];
  if (length > 0xffff) throw new RangeError('certificates have no parts over 64 KiB');
  return [0x80 | bytes.length, ...bytes];
}

function sevenBits(number: number): readonly number[] {
  const bytes = [number % 0x80];
  for (let rest = Math.floor(number / 0x80); rest > 0; rest = Math.floor(rest / 0x80))
    bytes.unshift(0x80 | (rest % 0x80));
  return bytes;
}
