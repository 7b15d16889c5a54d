import { randomUUID } from 'node:crypto';
import type { BatchOptions } from '../../client/calls/call-options.ts';
import { isOfLinearizable } from '../../client/calls/conditions.ts';
import { ClientError, hasCode } from '../../client/client-error.ts';
import type { BatchItem } from '../../client/many-keys/batch.ts';
import { BULK_TIMEOUT_MS, BulkRetries, bulkWriteR, TRANSIENT } from '../../client/many-keys/bulk-retries.ts';
import { checkComplete } from '../../client/many-keys/listing.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import type { Content, ReadResult } from '../../client/values/results.ts';
import { CRDT_RULES } from '../../core/crdt/crdt-rules.ts';
import { messageOf } from '../../platform/contracts/errors.ts';
import { type Hashes, loadHashes } from '../../platform/system/hash.ts';
import {
  type DumpedCrdt,
  type DumpedKey,
  type DumpedPiece,
  type DumpedVersion,
  dumpedKeyOf,
} from '../load/dump-line.ts';
import { hasExpired, withoutExpired } from '../load/expired-values.ts';
import type { ClusterClock } from './cluster-clock.ts';
import { KeyCount } from './key-count.ts';
import { KeyCreator, withOwnExpiry } from './key-creator.ts';
import { KeyErrors, mayBeApplied, reportDelay } from './key-errors.ts';
import { PieceWrites, piecesOfLine } from './piece-writes.ts';

export interface KeyToWrite extends DumpedKey {
  readonly name: string;
  readonly bytes: number;
}

interface WriterOptions extends BatchOptions {
  readonly ifAbsent?: boolean | undefined;
  readonly clock: Pick<ClusterClock, 'nowMs'>;
}

/** Limits of the writes in flight: the number of keys, and their bytes. */
const KEYS_MAX = 1800;
const BYTES_MAX = 8 * 1024 * 1024;
/** Writes start when this share is free, so that they form one batch. Larger batches are no cheaper per key. */
const BATCH_SHARE = 1 / 3;

type Writes = () => readonly Promise<unknown>[];

/**
 * Writes many keys idempotently: afterwards each has exactly the given values, however often this is repeated. A single
 * value replaces the existing ones, and siblings replace those from before, but not each other. A CRDT is set in one
 * operation. Only a value of another type is deleted first, and it is written back if the new one is rejected. Only a
 * large collection takes several steps, one for each piece.
 *
 * So writes can be retried even if they may have been applied, which the client never does by itself.
 *
 * Expired values are skipped. Writing one would delete its key, which a client may have renewed since the dump.
 *
 * With `ifAbsent`, it only writes keys that have no value, and deletes none. Of the lines of one key, the first wins.
 */
export class KeyWriter {
  readonly errors = new KeyErrors();
  private readonly retries = new BulkRetries(reportDelay);
  private readonly done: KeyCount;
  private readonly present: KeyCount;
  private readonly outlived: KeyCount;
  private readonly open = new Set<string>();
  private openBytes = 0;
  /** The values of keys that must be deleted before they are written, to put back if the write fails. */
  private readonly earlier = new Map<string, DumpedKey>();
  private isClosed = false;
  private ended = (): void => {};
  private keepsSiblings = false;
  private readonly options: BatchOptions;
  private readonly r: BatchOptions['r'];
  private readonly clock: WriterOptions['clock'];
  private readonly pieces: PieceWrites;
  /** Only with `ifAbsent`. */
  private readonly creator: KeyCreator | undefined;

  private constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    { r, ifAbsent = false, clock, ...options }: WriterOptions,
    { hash64 }: Hashes,
  ) {
    this.clock = clock;
    this.r = bulkWriteR({ r, w: options.w });
    this.options = { ...options, timeoutMs: BULK_TIMEOUT_MS };
    this.pieces = new PieceWrites(client, bucket, this.options, ifAbsent);
    this.creator = ifAbsent ? new KeyCreator(client, bucket, this.options, this.r, this.retries) : undefined;
    this.done = new KeyCount(hash64);
    this.present = new KeyCount(hash64);
    this.outlived = new KeyCount(hash64);
  }

  /** `client`: one with the option `batch`; otherwise each key takes a request of its own. */
  static async of(client: QuorateClient, bucket: string, options: WriterOptions): Promise<KeyWriter> {
    return new KeyWriter(client, bucket, options, await loadHashes());
  }

  get written(): number {
    return this.done.size;
  }

  /** The keys that `ifAbsent` has not written, because they have a value. */
  get leftAlone(): number {
    return this.present.size;
  }

  /** The keys with a line that was skipped, because all its values have expired. */
  get expired(): number {
    return this.outlived.size;
  }

  /** Starts the writes, and resolves once there is capacity for more. Errors: FatalError after many errors. */
  async write(keys: Iterable<KeyToWrite>): Promise<void> {
    for (const key of keys) {
      if (this.open.has(key.key)) await this.until(() => !this.open.has(key.key));
      if (this.capacity <= 0) await this.until(() => this.capacity >= BATCH_SHARE);
      void this.writeKey(key);
    }
  }

  async end(): Promise<void> {
    await this.until(() => this.open.size === 0);
    for (const key of this.pieces.unfinished)
      this.errors.report(JSON.stringify(key), `its last piece is missing${this.incomplete}`);
  }

  /** Waits until each deleted key has its new or its old value. Call it before exiting, even after an error. */
  async close(): Promise<void> {
    this.isClosed = true;
    while (this.earlier.size > 0) {
      await new Promise<void>((resolve) => {
        this.ended = resolve;
      });
    }
  }

  private get incomplete(): string {
    return `. The collection may be incomplete now: ${this.creator ? 'delete it, and ' : ''}load it again`;
  }

  private get capacity(): number {
    return 1 - Math.max(this.open.size / KEYS_MAX, this.openBytes / BYTES_MAX);
  }

  private async until(condition: () => boolean): Promise<void> {
    const isDone = (): boolean => condition() || this.errors.isAtLimit;
    if (!isDone()) {
      await new Promise<void>((resolve) => {
        this.ended = () => {
          if (isDone()) resolve();
        };
      });
    }
    this.errors.checkLimit();
  }

  /** Never rejects. */
  private async writeKey(key: KeyToWrite): Promise<void> {
    this.open.add(key.key);
    this.openBytes += key.bytes;
    try {
      await this.writeLine(key);
    } catch (error) {
      this.errors.report(key.name, await this.writeBack(key.key, error));
    }
    this.open.delete(key.key);
    this.earlier.delete(key.key);
    this.openBytes -= key.bytes;
    this.ended();
  }

  private async writeLine(line: KeyToWrite): Promise<void> {
    // A read could miss the key's earlier line, if the quorums are small.
    if (this.creator !== undefined && (this.done.has(line.key) || this.present.has(line.key))) return;
    const live = withoutExpired(line, this.clock.nowMs());
    if (live === undefined) this.skipExpired(line);
    else if (live.piece !== undefined) await this.writePieces(live, [live.piece]);
    else if (this.creator !== undefined) await this.writeIfAbsent(live, this.creator);
    else await this.writeWhole(live);
  }

  private skipExpired({ key, piece }: KeyToWrite): void {
    this.outlived.add(key);
    if (piece === undefined) return;
    const isCutOff = piece.number === 1 && this.pieces.isUnfinished(key);
    this.pieces.skip(key);
    if (isCutOff) throw new Error(`the earlier pieces of ${JSON.stringify(key)} lack their last one${this.incomplete}`);
  }

  private async writeWhole(key: KeyToWrite): Promise<void> {
    this.pieces.forget(key.key);
    try {
      await this.writeValues(key, { deletesFirst: false });
    } catch (error) {
      const pieces = hasCode(error, 'value-too-large') ? piecesOfLine(key) : [];
      if (pieces.length > 0) return this.writePieces(key, pieces);
      if (!mustDeleteFirst(key, error)) throw error;
      await this.recreate(key);
    }
    this.done.add(key.key);
  }

  private async writeIfAbsent(key: KeyToWrite, creator: KeyCreator): Promise<void> {
    if (this.pieces.hasBegun(key.key)) return;
    try {
      const isCreated = await this.fitting(key, (one) => creator.create(one));
      if (isCreated && key.versions.length > 1 && !this.keepsSiblings)
        await this.retries.run(key.name, () => this.requireSiblings(key));
      (isCreated ? this.done : this.present).add(key.key);
    } catch (error) {
      const pieces = hasCode(error, 'value-too-large') ? piecesOfLine(key) : [];
      if (pieces.length === 0) throw error;
      await this.writePieces(key, pieces);
    }
  }

  private writeValues(key: KeyToWrite, { deletesFirst }: { readonly deletesFirst: boolean }): Promise<unknown> {
    let operation: Writes | undefined;
    return this.retries.run(key.name, async () => {
      if (key.merged === undefined) return this.replace(key, deletesFirst);
      // Retries must repeat the operation: nodes reject a different one with the same idempotency key.
      operation ??= await this.operationOf(key.key, key.merged, await this.find(key), deletesFirst);
      return allOf(operation());
    });
  }

  /** Deletes the key, and writes it. */
  private async recreate(key: KeyToWrite): Promise<void> {
    await this.fitting(key, (one) => this.writeValues(one, { deletesFirst: true }).then(() => true));
  }

  /**
   * Each entry that an operation adds stores the expiry, so a full set or map that got its expiry last fits only if it
   * does so again. `write` resolves to false if it has left the key alone.
   */
  private async fitting(key: KeyToWrite, write: (key: KeyToWrite) => Promise<boolean>): Promise<boolean> {
    try {
      return await write(key);
    } catch (error) {
      const { merged } = key;
      if (merged?.expires === undefined || merged.expires === 'never' || merged.type === 'counter') throw error;
      if (!hasCode(error, 'value-too-large')) throw error;
      if (!(await write({ ...key, merged: { ...merged, expires: 'never' } }))) return false;
      // Removing what is not there changes only the expiry.
      const value = this.client.merged(merged.type, this.bucket, key.key);
      const options = { ...this.options, expires: merged.expires };
      await this.retries.run(key.name, () => value.operate({ remove: [randomUUID()] }, options));
      return true;
    }
  }

  private async writePieces({ key, name }: KeyToWrite, pieces: readonly DumpedPiece[]): Promise<void> {
    for (const piece of pieces) {
      try {
        const write = this.pieces.writeOf(key, piece);
        if (write === undefined) return;
        if (!(await this.retries.run(name, write))) return void this.present.add(key);
      } catch (cause) {
        const isRejected = cause instanceof ClientError && !TRANSIENT.has(cause.code);
        throw piece.number === 1 && isRejected ? cause : new Error(`${messageOf(cause)}${this.incomplete}`, { cause });
      }
      if (piece.isLast) this.done.add(key);
    }
  }

  /** Saves the key's values before it is deleted. Only a listing has the operation that recreates a CRDT. */
  private async remember(key: string): Promise<void> {
    if (this.earlier.has(key)) return;
    const options = { prefix: key, limit: 1, values: true, r: 'quorum', timeoutMs: BULK_TIMEOUT_MS } as const;
    const page = await this.client.list(this.bucket, options);
    const [first] = page.entries;
    if (first?.key !== key) checkComplete(page);
    if (this.isClosed) throw new Error('not written, because the command has stopped');
    this.earlier.set(key, first?.key === key ? dumpedKeyOf(first) : { key, versions: [] });
  }

  /** Undoes the deletion, if any, of a key whose new value has failed with `error`. Returns the error to report. */
  private async writeBack(key: string, error: unknown): Promise<unknown> {
    const earlier = this.earlier.get(key);
    if (earlier === undefined) return error;
    const { merged, versions } = earlier;
    try {
      const found = await this.find(earlier);
      if (found.kind !== 'missing') return error;
      if (merged !== undefined) await allOf((await this.operationOf(key, merged, found))());
      else await allOf(versions.map((version) => this.put(key, version, found.context)));
      return error;
    } catch (cause) {
      const message = `${messageOf(error)}. The earlier value may have been deleted: ${messageOf(cause)}`;
      return new AggregateError([error, cause], message);
    }
  }

  private replace(key: KeyToWrite, deletesFirst: boolean): Promise<unknown> {
    const [only, another] = key.versions;
    if (only !== undefined && another === undefined && !deletesFirst) return this.put(key.key, only);
    return this.replaceSeen(key, deletesFirst);
  }

  /** Replaces the existing values by writes that do not replace each other. */
  private async replaceSeen(key: KeyToWrite, deletesFirst: boolean): Promise<void> {
    const context = causalContextOf(await this.find(key));
    if (deletesFirst) await this.remember(key.key);
    const removed = deletesFirst ? [this.remove(key.key, context)] : [];
    await allOf([...removed, ...key.versions.map((version) => this.put(key.key, version, context))]);
    if (key.versions.length > 1 && !this.keepsSiblings) await this.requireSiblings(key);
  }

  /** Reads the key back, because only a token with admin rights could ask for the bucket's `conflict`. */
  private async requireSiblings(key: KeyToWrite): Promise<void> {
    const found = await this.find(key);
    // With small quorums, that read may have missed a write.
    const confirmed = found.kind === 'value' ? await this.find(key, 'all').catch(() => found) : found;
    this.keepsSiblings ||= confirmed.kind === 'siblings';
    if (confirmed.kind !== 'value' || key.versions.some((one) => hasExpired(one, this.clock.nowMs()))) return;
    const advice = 'merge them into one value, or use a bucket with `conflict: siblings`';
    throw new Error(`only 1 of ${key.versions.length} siblings was stored: ${advice}`);
  }

  private async operationOf(key: string, merged: DumpedCrdt, found: ReadResult, deletesFirst = false): Promise<Writes> {
    const context = causalContextOf(found);
    const isRecreated = deletesFirst || found.kind === 'siblings';
    const current = found.kind === 'value' ? jsonOf(found) : undefined;
    const operation = isRecreated
      ? merged.operation
      : CRDT_RULES[merged.type].replace({ ...merged.operation }, current);
    const { ttl, expires } = withOwnExpiry(merged, found);
    const fields = { ttl, expires, context, idempotencyKey: randomUUID() };
    const operate = () =>
      this.client.merged(merged.type, this.bucket, key).operate(operation, { ...this.options, ...fields });
    // Reads of a linearizable bucket have no causal context. It rejects sets and maps, so its value must not be deleted.
    if (!isRecreated || !context) return () => [operate()];
    await this.remember(key);
    const update = { op: 'update', key, type: merged.type, operation, ...fields } as const;
    return () => [this.inOneBatch([{ op: 'delete', key, context, writeR: this.r }, update])];
  }

  /** A batch is sent as MessagePack, in which an operation fits even if its JSON is larger than a request. */
  private async inOneBatch(items: readonly BatchItem[]): Promise<void> {
    for (const result of await this.client.batch(this.bucket, items, this.options))
      if (result.kind === 'failed') throw result.error;
  }

  private find({ key }: DumpedKey, r = this.r): Promise<ReadResult> {
    return this.client.get(this.bucket, key, { r, timeoutMs: BULK_TIMEOUT_MS });
  }

  private remove(key: string, context?: string): Promise<unknown> {
    const { w, pw, sloppy, timeoutMs } = this.options;
    return this.client.delete(this.bucket, key, { writeR: this.r, w, pw, sloppy, timeoutMs, context });
  }

  private put(key: string, version: DumpedVersion, context?: string): Promise<unknown> {
    const { value, contentType, meta, ttl, expires } = version;
    // Without a spread, which would take a tenth of the time of a load.
    const { w, pw, sloppy, timeoutMs } = this.options;
    const options = { writeR: this.r, w, pw, sloppy, timeoutMs, context, contentType, meta, ttl, expires };
    return this.client.put(this.bucket, key, value, options);
  }
}

/** A load replaces whatever a key has, so its writes to a linearizable bucket have no condition. */
const causalContextOf = ({ context }: ReadResult): string | undefined =>
  isOfLinearizable(context) ? undefined : context;

/** Waits for all writes even if one fails, because the key must not be written again while any is in flight. */
async function allOf(writes: readonly Promise<unknown>[]): Promise<void> {
  const errors = (await Promise.allSettled(writes)).flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
  if (errors.length > 0) throw errors.find(mayBeApplied) ?? errors[0];
}

function jsonOf(content: Content): unknown {
  try {
    return content.json();
  } catch {
    return undefined;
  }
}

/** A plain value cannot replace a CRDT, nor vice versa, and one operation that replaces all may be too large. */
function mustDeleteFirst({ merged }: KeyToWrite, error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  return error.code === 'wrong-type' || (merged !== undefined && /^(bad-body|value-too-large)$/.test(error.code));
}
