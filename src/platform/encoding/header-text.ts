import { isUtf8 } from 'node:buffer';

/** Decodes a header, which has one character per byte: as UTF-8 if that is valid, otherwise as Latin-1. */
export function headerText(header: string): string {
  const bytes = Buffer.from(header, 'latin1');
  return isUtf8(bytes) ? bytes.toString('utf8') : header;
}

/** Encodes text as UTF-8, with one character for each byte, since fetch accepts nothing else. */
export function headerBytes(text: string): string {
  return Buffer.from(text, 'utf8').toString('latin1');
}
