import { randomUUID } from 'node:crypto';
import type { BatchOptions } from '../../client/calls/call-options.ts';
import { hasCode } from '../../client/client-error.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { bufferOf } from '../../core/bytes.ts';
import { plainValue, typeOfPlain, valueInPlain } from '../../features/collections/types/json-form.ts';
import { keyExpiryOf, pieceAt } from '../../features/collections/types/pieces.ts';
import { sizeOf } from '../../features/collections/types/value.ts';
import type { DumpedKey, DumpedPiece } from '../load/dump-line.ts';

/**
 * Writes collections in pieces, and notices pieces that are missing. The first piece replaces the key's value, so an
 * interrupted load can be repeated.
 *
 * With `ifAbsent`, the first piece requires that the key has no value, and each further one that it is as the piece before
 * has left it. So no write of a client is changed.
 */
export class PieceWrites {
  /** The keys whose last piece is yet to come, with the number of the next one. 0: the rest is skipped. */
  private readonly next = new Map<string, number>();
  /** With `ifAbsent`: the versions of the incomplete collections that this has written. */
  private readonly etags = new Map<string, string>();

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly options: BatchOptions,
    private readonly ifAbsent: boolean,
    private readonly newIdempotencyKey: () => string = randomUUID,
  ) {}

  /**
   * Returns the write, which is applied once however often it is called, and resolves to false if it has left the key
   * alone. Undefined after that, and after an error of the key.
   */
  writeOf(key: string, piece: DumpedPiece): (() => Promise<boolean>) | undefined {
    const { number, isLast, ttl, expires } = piece;
    const expected = number === 1 ? 1 : (this.next.get(key) ?? 1);
    if (expected === 0) return undefined;
    this.next.set(key, 0);
    if (number !== expected) throw new Error(`expected piece ${expected} of ${JSON.stringify(key)}, not ${number}`);
    const collection = this.client.collection(this.bucket, key);
    const { w, timeoutMs } = this.options;
    const ifMatch = this.etags.get(key);
    const ifAbsent = this.ifAbsent && ifMatch === undefined;
    const condition = ifMatch === undefined ? { ifAbsent } : { ifMatch };
    const options = { w, timeoutMs, ttl, expires, ...condition, idempotencyKey: this.newIdempotencyKey() };
    return async () => {
      try {
        const { etag } = await (number === 1 ? collection.replace(piece, options) : collection.add(piece, options));
        // A piece that changes nothing makes no new version.
        const version = etag ?? ifMatch;
        if (ifAbsent && !isLast && version === undefined) throw new Error('the node has sent no ETag');
        if (version !== undefined && this.ifAbsent) this.etags.set(key, version);
      } catch (cause) {
        if (!hasCode(cause, 'precondition-failed')) throw cause;
        if (number === 1) return false;
        throw new Error(`${JSON.stringify(key)} was changed while its pieces were loaded`, { cause });
      }
      if (isLast) this.forget(key);
      else this.next.set(key, number + 1);
      return true;
    };
  }

  /** With `ifAbsent`: the first piece requires this version of the key instead. */
  expect(key: string, etag: string): void {
    this.etags.set(key, etag);
  }

  /** Whether `ifAbsent` has stored some pieces of the key, but not the last. */
  hasBegun(key: string): boolean {
    return this.etags.has(key);
  }

  /** Passes over the key's further pieces. */
  skip(key: string): void {
    this.next.set(key, 0);
  }

  /** A line with a whole value replaces the pieces before it. */
  forget(key: string): void {
    this.next.delete(key);
    this.etags.delete(key);
  }

  /** Whether the key's last piece is missing. */
  isUnfinished(key: string): boolean {
    return (this.next.get(key) ?? 0) > 0;
  }

  get unfinished(): readonly string[] {
    return [...this.next.keys()].filter((key) => this.isUnfinished(key));
  }
}

/**
 * Splits a collection that a dump has in one line. Its JSON may exceed `valueBytes`, which does not limit collections.
 * Empty for any other value.
 */
export function piecesOfLine({ versions: [only, another] }: DumpedKey): readonly DumpedPiece[] {
  if (only === undefined || another !== undefined || Object.keys(only.meta ?? {}).length > 0) return [];
  const { contentType = '', value: given, ttl } = only;
  if (typeOfPlain(contentType) === 'string') return [];
  const text = typeof given === 'object' && 'json' in given ? JSON.stringify(given.json) : given;
  if (typeof text !== 'string') return [];
  const value = valueInPlain({ contentType, value: Buffer.from(text) });
  if (value.type === 'string') return [];
  const hasOwnExpiry = value.type === 'hash' && value.keyExpiresMs !== undefined;
  const expiry = hasOwnExpiry ? { ttl: undefined, expires: timeOf(keyExpiryOf(value, undefined)) } : { ttl };
  const pieces: DumpedPiece[] = [];
  for (let position = 0; position < sizeOf(value); ) {
    const piece = pieceAt(value, position);
    position += sizeOf(piece);
    const members: unknown = JSON.parse(bufferOf(plainValue(piece).value).toString());
    const place = { number: pieces.length + 1, isLast: position === sizeOf(value) };
    pieces.push({ ...place, contentType, members, expires: only.expires, ...expiry });
  }
  return pieces;
}

const timeOf = (ms: number | undefined): string => (ms === undefined ? 'never' : new Date(ms).toISOString());
