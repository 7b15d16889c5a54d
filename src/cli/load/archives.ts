/** Recognises archives and compressed files, whose headers would otherwise be stored as a part of a table. */
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';

const TAR_HEADER_BYTES = 512;
const TAR_CHECKSUM = { start: 148, end: 156 } as const;

/** By their first bytes. */
const SIGNATURES: Readonly<Record<string, string>> = {
  'a zip archive, or a workbook': 'PK\x03\x04',
  'a 7z archive': '7z\xbc\xaf\x27\x1c',
  'a rar archive': 'Rar!\x1a\x07',
  'xz data': '\xfd7zXZ\x00',
  'zstd data': '\x28\xb5\x2f\xfd',
  'lz4 data': '\x04\x22\x4d\x18',
  'gzip data within gzip data': '\x1f\x8b',
};
const BZIP2 = /^BZh[1-9]1AY&SY/;

/** Whether {@link rejectArchive} needs no more. A line is enough, because a pipe may be slow to bring the next one. */
export const revealsArchive = (beginning: Buffer): boolean =>
  beginning.length >= TAR_HEADER_BYTES || beginning.includes('\n');

/** Errors: {@link FatalError} (2). */
export function rejectArchive(beginning: Buffer): void {
  const found = formatOf(beginning.subarray(0, TAR_HEADER_BYTES));
  if (found === undefined) return;
  const advice = 'extract the data as CSV or JSON, and load that';
  throw new FatalError(`expected a dump, a table or JSON, but found ${found}: ${advice}`, EXIT.usage);
}

function formatOf(header: Buffer): string | undefined {
  if (isTar(header)) return 'a tar archive';
  const text = header.toString('latin1');
  if (BZIP2.test(text)) return 'bzip2 data';
  return Object.entries(SIGNATURES).find(([, signature]) => text.startsWith(signature))?.[0];
}

/** Goes by the checksum. The oldest format lacks the mark `ustar`, and a table may have "mustard" in its place. */
function isTar(header: Buffer): boolean {
  if (header.length < TAR_HEADER_BYTES || !header.includes(0)) return false;
  const { start, end } = TAR_CHECKSUM;
  const summed = Buffer.from(header).fill(' ', start, end);
  return Number.parseInt(header.toString('latin1', start, end), 8) === summed.reduce((sum, byte) => sum + byte, 0);
}
