import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { rejectArchive, revealsArchive } from './archives.ts';

const GZIP_MAGIC = Buffer.of(0x1f, 0x8b);
/** Bounds the memory that a highly compressed file takes. */
const CHUNK_BYTES = 1024 * 1024;

type Chunks = AsyncGenerator<Buffer, void>;

/**
 * The content of a file, which may be gzip. Errors: FatalError (2) for an archive or another compression; an Error if
 * its gzip data is invalid; those of `file`.
 */
export async function* decompressed(file: Chunks): Chunks {
  const magic = await beginningOf(file, ({ length }) => length >= GZIP_MAGIC.length);
  const chunks = prepended(magic, file);
  const content = GZIP_MAGIC.equals(magic.subarray(0, GZIP_MAGIC.length)) ? gunzipped(chunks) : chunks;
  try {
    const beginning = await beginningOf(content, revealsArchive);
    rejectArchive(beginning);
    yield* prepended(beginning, content);
  } finally {
    await content.return();
  }
}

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
