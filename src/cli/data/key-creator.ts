import { randomUUID } from 'node:crypto';
import type { BatchOptions } from '../../client/calls/call-options.ts';
import { isOfLinearizable } from '../../client/calls/conditions.ts';
import { hasCode } from '../../client/client-error.ts';
import type { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { fieldsOf } from '../../client/requests/response.ts';
import type { MissingResult, ReadResult } from '../../client/values/results.ts';
import { COUNTER_TYPE } from '../../features/linearizable/paxos/increment-update.ts';
import type { DumpedCrdt, DumpedKey, DumpedVersion } from '../load/dump-line.ts';

type NamedKey = DumpedKey & { readonly name: string };

/**
 * Writes keys that have no value. It reads a key, and writes it with the context of that read. So a write that comes in
 * between makes the condition fail in a linearizable bucket, and stays as a sibling where those are kept.
 *
 * A retry repeats the write with its idempotency key, and not the read. That could miss the first attempt, and a counter
 * would count twice; or it could find the first attempt, which may be on too few replicas.
 */
export class KeyCreator {
  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly options: BatchOptions,
    private readonly r: BatchOptions['r'],
    private readonly retries: BulkRetries,
    private readonly newIdempotencyKey: () => string = randomUUID,
  ) {}

  /** False if the key has a value, which stays as it is. Errors: ClientError. */
  async create(key: NamedKey): Promise<boolean> {
    const missing = await this.readIfMissing(key);
    if (missing === undefined) return false;
    try {
      const line = key.merged === undefined ? key : { ...key, merged: withOwnExpiry(key.merged, missing) };
      return await this.write(line, missing.context);
    } catch (error) {
      if (hasCode(error, 'wrong-type') && (await this.readIfMissing(key)) === undefined) return false;
      throw error;
    }
  }

  /**
   * Writes with the context of a read. False if that condition has failed. `operationKey`: the idempotency key, if the
   * write is an operation. Errors: ClientError.
   */
  async write(key: NamedKey, context: string, operationKey = this.newIdempotencyKey()): Promise<boolean> {
    try {
      if (key.merged === undefined) await this.putAll(key, key.versions, context);
      else await this.operate(key, key.merged, context, operationKey);
      return true;
    } catch (error) {
      if (hasCode(error, 'precondition-failed')) return false;
      throw error;
    }
  }

  private async readIfMissing({ key, name }: NamedKey): Promise<MissingResult | undefined> {
    // To a fallback, every key is missing.
    const options = { r: this.r, sloppy: false, timeoutMs: this.options.timeoutMs };
    try {
      const found = await this.retries.run(name, () => this.client.get(this.bucket, key, options));
      return found.kind === 'missing' ? found : undefined;
    } catch (error) {
      // It is a large collection.
      if (hasCode(error, 'value-too-large')) return undefined;
      throw error;
    }
  }

  private async putAll({ key, name }: NamedKey, versions: readonly DumpedVersion[], context: string): Promise<void> {
    // There, a second sibling would fail on the first, as if a client had written the key.
    const fitting = isOfLinearizable(context) ? versions.slice(0, 1) : versions;
    for (const { value, contentType, meta, ttl, expires } of fitting) {
      const options = {
        ...this.options,
        context,
        contentType,
        meta,
        ttl,
        expires,
        idempotencyKey: this.newIdempotencyKey(),
      };
      await this.retries.run(name, () => this.client.put(this.bucket, key, value, options));
    }
  }

  private async operate(named: NamedKey, merged: DumpedCrdt, context: string, idempotencyKey: string): Promise<void> {
    const { client, bucket, options } = this;
    const { key, name } = named;
    const { type, operation, ttl, expires } = merged;
    const isLinearizable = isOfLinearizable(context);
    if (isLinearizable && type === 'counter') {
      // An increment takes no condition, but such a counter is a plain integer.
      const value = String(fieldsOf(operation).increment);
      return this.putAll(named, [{ value, contentType: COUNTER_TYPE, meta: undefined, ttl, expires }], context);
    }
    const fields = { ttl, expires, context: isLinearizable ? undefined : context, idempotencyKey };
    try {
      await this.retries.run(name, () =>
        client.merged(type, bucket, key).operate(operation, { ...options, ...fields }),
      );
    } catch (error) {
      if (!hasCode(error, 'bad-body') && !hasCode(error, 'value-too-large')) throw error;
      // A batch is sent as MessagePack, in which an operation fits even if its JSON is larger than a request.
      await this.retries.run(name, async () => {
        const [result] = await client.batch(bucket, [{ op: 'update', key, type, operation, ...fields }], options);
        if (result?.kind === 'failed') throw result.error;
      });
    }
  }
}

/** A line without an expiry gets that of a new key, and not the one that the key has, or keeps while it is empty. */
export function withOwnExpiry(merged: DumpedCrdt, found: ReadResult): DumpedCrdt {
  const keepsExpiry = found.kind !== 'siblings' && found.expires !== undefined && found.facts.bucketTtl === undefined;
  return keepsExpiry && merged.ttl === undefined ? { ...merged, expires: merged.expires ?? 'never' } : merged;
}
