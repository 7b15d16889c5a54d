import { isUtf8 } from 'node:buffer';

/** Decodes a header. Node and fetch return one character for each byte. Valid UTF-8 is decoded as such; anything else as Latin-1. */
export function headerText(header: string): string {
  const bytes = Buffer.from(header, 'latin1');
  return isUtf8(bytes) ? bytes.toString('utf8') : header;
}

/** Encodes text as UTF-8, with one character for each byte, since fetch accepts nothing else. */
export function headerBytes(text: string): string {
  return Buffer.from(text, 'utf8').toString('latin1');
}
