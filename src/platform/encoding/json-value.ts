import { isUtf8 } from 'node:buffer';
import { bufferOf } from '../../core/bytes.ts';

/** Represents bytes in JSON: as a string if they are UTF-8, otherwise as base64. */
export function jsonValue(value: Uint8Array): object {
  const bytes = bufferOf(value);
  return isUtf8(bytes) ? { value: bytes.toString('utf8') } : { valueBase64: bytes.toString('base64') };
}

/** Undefined unless the text is padded base64. Node would ignore all other characters. */
export function decodeBase64(text: unknown): Buffer | undefined {
  const isBase64 = typeof text === 'string' && text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
  return isBase64 ? Buffer.from(text, 'base64') : undefined;
}
