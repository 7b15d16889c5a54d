/** A collection that is too large for a listing takes a line for each of its pieces in a dump. */
import { setTimeout } from 'node:timers/promises';
import { ClientError } from '../../client/client-error.ts';
import { TRANSIENT } from '../../client/many-keys/bulk-retries.ts';
import type { ReadPiece } from '../../client/values/collection.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import type { DumpedEntry, DumpSource } from './dump-source.ts';

const ATTEMPTS = 5;
const PAUSE_MS = 500;

/** The lines for the entries, in groups, with the pieces in place of each collection that they only describe. */
export async function* withPieces(
  source: DumpSource,
  entries: readonly DumpedEntry[],
): AsyncGenerator<readonly object[], void> {
  let done = 0;
  for (const [index, { key, siblings }] of entries.entries()) {
    if (siblings[0]?.tooLarge === undefined) continue;
    yield entries.slice(done, index);
    for await (const line of linesOfCollection(source, key)) yield [line];
    done = index + 1;
  }
  yield entries.slice(done);
}

/** After a failure it starts over with piece 1, which makes `load` start over too. Errors: ClientError, FatalError. */
async function* linesOfCollection(source: DumpSource, key: string): AsyncGenerator<object, void> {
  const lineOf = ({ contentType, members, expires = 'never' }: ReadPiece, piece: number, last?: true): object => ({
    key,
    piece,
    last,
    contentType,
    expires,
    json: members,
  });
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
