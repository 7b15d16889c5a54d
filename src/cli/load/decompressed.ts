import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { FatalError } from '../../platform/contracts/errors.ts';
import { EXIT } from '../exit-codes.ts';

const GZIP_MAGIC = Buffer.of(0x1f, 0x8b);
/** Bounds the memory that a highly compressed file takes. */
const CHUNK_BYTES = 1024 * 1024;
const TAR_HEADER_BYTES = 512;
const TAR_NAME_BYTES = 100;
/** The media types of files that hold data in a form of their own. Others may be mistaken for text in UTF-16. */
const PACKED = /zip|tar$|archive|compress|xz|zstd|lz4|document|excel|sqlite|parquet/;
const NAMES: Readonly<Record<string, string>> = { sqlite: 'an SQLite database', parquet: 'a Parquet file' };

type Chunks = AsyncGenerator<Buffer, void>;

/**
 * The content of a file, which may be gzip. Errors: FatalError (2) for an archive, a database or another compression; an Error if
 * its gzip data is invalid; those of `file`.
 */
export async function* decompressed(file: Chunks): Chunks {
  const magic = await beginningOf(file, ({ length }) => length >= GZIP_MAGIC.length);
  const chunks = prepended(magic, file);
  const content = GZIP_MAGIC.equals(magic.subarray(0, GZIP_MAGIC.length)) ? gunzipped(chunks) : chunks;
  try {
    // A line is enough, because a pipe may be slow to bring the next one.
    const beginning = await beginningOf(content, (bytes) => bytes.length >= TAR_HEADER_BYTES || bytes.includes('\n'));
    await rejectArchive(beginning);
    yield* prepended(beginning, content);
  } finally {
    await content.return();
  }
}

/** Its header would otherwise be stored as a part of a table. */
async function rejectArchive(beginning: Buffer): Promise<void> {
  const header = beginning.subarray(0, TAR_HEADER_BYTES);
  // Several signatures are plain words, such as `MSCF` and `ustar`.
  if (!header.some(isBinary)) return;
  // An ES module, which Node.js before 20.19 cannot require: see `requirePackages` in the build.
  const { fileTypeFromBuffer } = await import('file-type');
  // A tar archive begins with the name of a file, which can look like the signature of another type.
  const unnamed = Buffer.concat([Buffer.alloc(TAR_NAME_BYTES, 'x'), header.subarray(TAR_NAME_BYTES)]);
  const types = await Promise.all([header, unnamed].map((bytes) => fileTypeFromBuffer(bytes)));
  const type = types.find((one) => one !== undefined && PACKED.test(one.mime));
  if (type === undefined) return;
  const found = NAMES[type.ext] ?? `a .${type.ext} file`;
  const advice = 'extract the data as CSV or JSON, and load that';
  throw new FatalError(`expected a dump, a table or JSON, but found ${found}: ${advice}`, EXIT.usage);
}

/** A control character that is no white space. */
const isBinary = (byte: number): boolean => byte < 0x09 || (byte > 0x0d && byte < 0x20);

async function beginningOf(file: Chunks, isEnough: (beginning: Buffer) => boolean): Promise<Buffer> {
  let beginning = Buffer.alloc(0);
  while (!isEnough(beginning)) {
    const next = await file.next();
    if (next.done) break;
    beginning = Buffer.concat([beginning, next.value]);
  }
  return beginning;
}

async function* prepended(first: Buffer, rest: Chunks): Chunks {
  try {
    yield first;
    yield* rest;
  } finally {
    await rest.return();
  }
}

async function* gunzipped(chunks: AsyncIterable<Buffer>): Chunks {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  let readBytes = 0;
  async function* counted(): Chunks {
    for await (const chunk of chunks) {
      readBytes += chunk.length;
      yield chunk;
    }
  }
  try {
    // The callback has nothing to do, because errors also end the iteration.
    yield* pipeline(counted, gunzip, () => undefined);
  } catch (error) {
    throw error instanceof Error && 'code' in error && String(error.code).startsWith('Z_')
      ? damaged(error.message)
      : error;
  }
  // Node.js silently ignores all that follows a zero byte between two parts.
  if (gunzip.bytesWritten < readBytes) throw damaged(`other data follows byte ${gunzip.bytesWritten}`);
}

const damaged = (reason: string): Error =>
  new Error(`its gzip data is damaged or incomplete (${reason}): load an intact copy`);
