/** Numbers as byte strings of a fixed length, in the same order. */
export const NUMBER_KEY_BYTES = 8;

const view = new DataView(new ArrayBuffer(NUMBER_KEY_BYTES));
const SIGN = 0x8000_0000;

/** `value` must not be NaN. Both zeros have the same key. */
export function numberKey(value: number): string {
  view.setFloat64(0, value + 0);
  const high = value < 0 ? ~view.getUint32(0) : view.getUint32(0) ^ SIGN;
  const low = value < 0 ? ~view.getUint32(4) : view.getUint32(4);
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 255,
    (high >>> 8) & 255,
    high & 255,
    low >>> 24,
    (low >>> 16) & 255,
    (low >>> 8) & 255,
    low & 255,
  );
}

/** The number at the beginning of the key. */
export function numberInKey(key: string): number {
  const [high, low] = [uint32At(key, 0), uint32At(key, 4)];
  const isNegative = high < SIGN;
  view.setUint32(0, isNegative ? ~high : high ^ SIGN);
  view.setUint32(4, isNegative ? ~low : low);
  return view.getFloat64(0);
}

/** A key above all that begin with this number, and not above any that begins with a larger one. */
export function keyAfterNumber(value: number): string {
  const key = numberKey(value);
  let last = NUMBER_KEY_BYTES - 1;
  while (key.charCodeAt(last) === 255) last--;
  return key.slice(0, last) + String.fromCharCode(key.charCodeAt(last) + 1);
}

export const uint32Key = (value: number): string =>
  String.fromCharCode(value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255);

export const uint32At = (key: string, at: number): number =>
  ((key.charCodeAt(at) << 24) |
    (key.charCodeAt(at + 1) << 16) |
    (key.charCodeAt(at + 2) << 8) |
    key.charCodeAt(at + 3)) >>>
  0;
