/** A collection that is too large for a listing takes a line for each of its pieces in a dump. */
import { setTimeout } from 'node:timers/promises';
import { ClientError } from '../../client/client-error.ts';
import { TRANSIENT } from '../../client/many-keys/bulk-retries.ts';
import { NEWLINE } from '../../client/many-keys/listing.ts';
import { fieldsOf } from '../../client/requests/response.ts';
import type { ReadPiece } from '../../client/values/collection.ts';
import { bufferOf } from '../../core/bytes.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { DumpSource } from './dump-source.ts';

/** Finds candidate lines without parsing them. Values have escaped quotes, but the operation of a map may match too. */
const MARK = ',"tooLarge":{';
const ATTEMPTS = 5;
const PAUSE_MS = 500;

/** Passes on the lines of a listing, with the pieces in place of each collection that they only describe. */
export async function* withPieces(source: DumpSource, listed: Uint8Array): AsyncGenerator<Uint8Array, void> {
  const lines = bufferOf(listed);
  let done = 0;
  for (let at = lines.indexOf(MARK); at >= 0; ) {
    const [start, end] = [lines.lastIndexOf(NEWLINE, at) + 1, lines.indexOf(NEWLINE, at) + 1];
    const { key, siblings } = fieldsOf(JSON.parse(lines.toString('utf8', start, end)));
    if (Array.isArray(siblings) && fieldsOf(siblings[0]).tooLarge !== undefined) {
      yield lines.subarray(done, start);
      yield* linesOfCollection(source, String(key));
      done = end;
    }
    at = lines.indexOf(MARK, end);
  }
  yield lines.subarray(done);
}

/** After a failure it starts over with piece 1, which makes `load` start over too. Errors: ClientError, FatalError. */
async function* linesOfCollection(source: DumpSource, key: string): AsyncGenerator<Buffer, void> {
  const lineOf = ({ contentType, members, expires = 'never' }: ReadPiece, piece: number, last?: true): Buffer =>
    Buffer.from(`${JSON.stringify({ key, piece, last, contentType, expires, json: members })}\n`);
  let hasBegun = false;
  for (let attempt = 1; ; attempt++) {
    try {
      let held: ReadPiece | undefined;
      let count = 0;
      for await (const piece of source.pieces(key)) {
        if (held !== undefined) yield lineOf(held, ++count);
        hasBegun ||= count > 0;
        held = piece;
      }
      if (held !== undefined) yield lineOf(held, count + 1, true);
      else if (hasBegun) throw changedError(key);
      return;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.code === 'wrong-type') throw changedError(key);
      if (attempt === ATTEMPTS || !TRANSIENT.has(error.code)) throw error;
      await setTimeout(attempt * PAUSE_MS);
    }
  }
}

const changedError = (key: string): FatalError =>
  new FatalError(`the collection ${JSON.stringify(key)} was replaced or deleted while it was read: dump again`);
