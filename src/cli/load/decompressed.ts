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
  try {
    // The callback has nothing to do, because errors also end the iteration.
    yield* pipeline(chunks, createGunzip({ chunkSize: CHUNK_BYTES }), () => undefined);
  } catch (cause) {
    if (!(cause instanceof Error && 'code' in cause && String(cause.code).startsWith('Z_'))) throw cause;
    throw new Error(`its gzip data is damaged or incomplete (${cause.message}): load an intact copy`, { cause });
  }
}
