import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';

const GZIP_MAGIC = Buffer.of(0x1f, 0x8b);
/** Bounds the memory that a highly compressed file takes. */
const CHUNK_BYTES = 1024 * 1024;

/** The content of a file, which may be gzip. Errors: an Error if its gzip data is invalid; those of `file`. */
export async function* decompressed(file: AsyncGenerator<Buffer, void>): AsyncGenerator<Buffer, void> {
  let beginning = Buffer.alloc(0);
  while (beginning.length < GZIP_MAGIC.length) {
    const next = await file.next();
    if (next.done) break;
    beginning = Buffer.concat([beginning, next.value]);
  }
  const chunks = prepended(beginning, file);
  yield* GZIP_MAGIC.equals(beginning.subarray(0, GZIP_MAGIC.length)) ? gunzipped(chunks) : chunks;
}

async function* prepended(first: Buffer, rest: AsyncGenerator<Buffer, void>): AsyncGenerator<Buffer, void> {
  try {
    yield first;
    yield* rest;
  } finally {
    await rest.return();
  }
}

async function* gunzipped(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer, void> {
  const gunzip = createGunzip({ chunkSize: CHUNK_BYTES });
  let readBytes = 0;
  async function* counted(): AsyncGenerator<Buffer, void> {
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
