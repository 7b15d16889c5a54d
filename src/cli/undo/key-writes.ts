import { createHash, randomUUID } from 'node:crypto';
import { hasCode } from '../../client/client-error.ts';
import { BULK_TIMEOUT_MS, type BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { fieldsOf } from '../../client/requests/response.ts';
import { parseExact, stringifyExact } from '../../core/text/exact-json.ts';
import type { BackedUpKey } from '../../features/backups/backed-up-keys.ts';
import { idempotencyKeyOfUndo, UNDO_ID_DIGITS } from '../../features/backups/changes/marks.ts';
import { entryOf, piecesOf } from '../data/dump-from-backup.ts';
import { KeyCreator } from '../data/key-creator.ts';
import { PieceWrites } from '../data/piece-writes.ts';
import { type DumpedKey, dumpedKeyIn } from '../load/dump-line.ts';
import type { BegunKeys } from './begun-keys.ts';
import { operationsBetween } from './crdt-difference.ts';
import { type LiveKey, readLiveCrdt } from './live-key.ts';

/** How a key gets from its bad value to its old one. */
export interface Way {
  readonly wanted: BackedUpKey;
  /** A plain value cannot replace a counter, set or map, nor vice versa. Nor does every difference fit an increment. */
  readonly deletesFirst: boolean;
  /** Empty, unless `wanted` is a counter, set or map. */
  readonly operations: readonly object[];
  /** How many of the operations an earlier run has applied. */
  readonly applied: number;
}

export function wayBetween(bad: BackedUpKey | undefined, wanted: BackedUpKey): Way {
  const type = wanted.siblings[0]?.merged?.type;
  const changesType = bad?.siblings.some(({ merged }) => merged?.type !== type) === true;
  if (type === undefined) return { wanted, deletesFirst: changesType, operations: [], applied: 0 };
  const from = (present: BackedUpKey | undefined) => operationsBetween(type, creationOf(present), creationOf(wanted));
  const direct = changesType ? undefined : from(bad);
  return { wanted, deletesFirst: direct === undefined, operations: direct ?? from(undefined) ?? [], applied: 0 };
}

/** The operation that creates a counter, set or map. */
const creationOf = (found: BackedUpKey | undefined): object =>
  fieldsOf(parseExact(found?.siblings[0]?.merged?.operation ?? '{}'));

/** The same for each repetition of an undo. */
export const undoIdOf = (sinceMs: number, untilMs: number): string =>
  createHash('sha256').update(`${sinceMs} ${untilMs}`).digest('hex').slice(0, UNDO_ID_DIGITS);

const WRITES = { w: 'quorum', timeoutMs: BULK_TIMEOUT_MS } as const;

/**
 * The writes of an undo. Each has the context of the read `live`, and resolves to false if a client has written the key
 * since. Errors of all methods: ClientError, and others.
 */
export class KeyWrites {
  private readonly creator: KeyCreator;
  private readonly newIdempotencyKey = (): string => idempotencyKeyOfUndo(this.undo, randomUUID());

  /** `undo`: the id by which the nodes mark these writes. */
  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly begun: BegunKeys,
    private readonly retries: BulkRetries,
    private readonly undo: string,
  ) {
    this.creator = new KeyCreator(client, bucket, WRITES, 'quorum', retries, this.newIdempotencyKey);
  }

  async putBack(key: string, way: Way, live: LiveKey): Promise<boolean> {
    const { wanted, deletesFirst, operations } = way;
    if (wanted.pages !== undefined) return this.begun.during(key, () => this.putPieces(key, wanted, live));
    // Errors: an Error, for a counter, set or map beside other values.
    const line = { ...dumpedKeyIn({ ...entryOf(wanted) }), name: key };
    const write = async () => (!deletesFirst || (await this.remove(key, live))) && this.putLine(line, way, live);
    const takesSeveral = deletesFirst || line.versions.length > 1 || operations.length > 1;
    return takesSeveral || this.begun.has(key) ? this.begun.during(key, write) : write();
  }

  async remove(key: string, { context }: LiveKey): Promise<boolean> {
    const options = { ...WRITES, context, idempotencyKey: this.newIdempotencyKey() };
    try {
      await this.retries.run(key, () => this.client.delete(this.bucket, key, options));
      return true;
    } catch (error) {
      if (hasCode(error, 'precondition-failed')) return false;
      throw error;
    }
  }

  /** The rest of the way to a counter, set or map, if the key has a value that lies on that way. */
  async restOfOperations(key: string, way: Way): Promise<Way | undefined> {
    const present = await this.retries.run(key, () => readLiveCrdt(this.client, this.bucket, key));
    if (present === undefined || present.type !== way.wanted.siblings[0]?.merged?.type) return undefined;
    const rest = operationsBetween(present.type, present.operation, creationOf(way.wanted));
    if (rest === undefined || stringifyExact(rest) !== stringifyExact(way.operations.slice(-rest.length)))
      return undefined;
    const applied = way.operations.length - rest.length;
    return applied === 0 ? undefined : { ...way, deletesFirst: false, applied };
  }

  private async putLine(line: DumpedKey & { readonly name: string }, way: Way, { context }: LiveKey): Promise<boolean> {
    const { merged, name } = line;
    if (merged === undefined) return this.creator.write(line, context);
    for (const [index, operation] of [...way.operations.entries()].slice(way.applied)) {
      const idempotencyKey = idempotencyKeyOfUndo(this.undo, this.begun.idOf(`${name}\0${index}`));
      if (!(await this.creator.write({ ...line, merged: { ...merged, operation } }, context, idempotencyKey)))
        return false;
    }
    return true;
  }

  private async putPieces(key: string, wanted: BackedUpKey, { etag }: LiveKey): Promise<boolean> {
    const writes = new PieceWrites(this.client, this.bucket, WRITES, true, this.newIdempotencyKey);
    if (etag !== undefined) writes.expect(key, etag);
    const pieces = piecesOf(wanted);
    for (let [piece, number] = [pieces.next().value, 1]; piece !== undefined; number++) {
      const next = pieces.next().value;
      const place = { number, isLast: next === undefined };
      const write = writes.writeOf(key, { ...piece, ...place, ttl: undefined, expires: piece.expires ?? 'never' });
      if (write === undefined || !(await this.retries.run(key, write))) return false;
      piece = next;
    }
    return true;
  }
}
