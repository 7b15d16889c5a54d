import { isByZone } from '../../core/quorum/quorum-spec.ts';
import type { DeleteOptions, DeletePrefixOptions, ScanOptions } from '../calls/call-options.ts';
import { ClientError, withOutcome } from '../client-error.ts';
import { BULK_TIMEOUT_MS, BulkRetries, bulkWriteR } from './bulk-retries.ts';
import { checkComplete, type ListPage } from './listing.ts';

/** The calls on one bucket. */
interface DeletionCalls {
  scan(options: ScanOptions): AsyncIterable<ListPage>;
  /** It should batch concurrent calls. */
  delete(key: string, options: DeleteOptions): Promise<unknown>;
}

interface DeletionObserver {
  onProgress?(deleted: number): void;
  onDelay?(key: string, error: ClientError): void;
  /** The deletion continues unless this throws. By default, the first key that fails ends it. */
  onFailure?(key: string, error: unknown): void;
}

/** The next page begins once fewer deletes than this are in flight. */
const KEYS_IN_FLIGHT = 1000;

/** Deletes the keys with a prefix, for `deletePrefix` and `quorate delete --prefix`. */
export class PrefixDeletion {
  constructor(
    private readonly calls: DeletionCalls,
    private readonly prefix: string,
    private readonly options: DeletePrefixOptions,
  ) {}

  /** Errors: {@link ClientError}, such as `incomplete`. */
  async count(): Promise<number> {
    let total = 0;
    for await (const keys of this.pages()) total += keys.length;
    return total;
  }

  /** Returns the number of deleted keys. Even after an error, it ends only when no delete is in flight. */
  async run({ onProgress, onDelay, onFailure = rethrow }: DeletionObserver = {}): Promise<number> {
    const { w, pw, sloppy, signal } = this.options;
    const options = { writeR: bulkWriteR(this.options), w, pw, sloppy, signal, timeoutMs: BULK_TIMEOUT_MS };
    const retries = new BulkRetries(onDelay);
    const errors: unknown[] = [];
    const inFlight = new Set<Promise<unknown>>();
    let [begun, ended, deleted] = [0, 0, 0];
    const remove = async (key: string): Promise<void> => {
      try {
        await retries.run(key, () => this.calls.delete(key, options));
        deleted++;
      } catch (error) {
        onFailure(key, error);
      }
    };
    try {
      for await (const keys of this.pages()) {
        begun += keys.length;
        const page = Promise.all(keys.map((key) => remove(key).catch((error) => errors.push(error)))).then(() => {
          ended += keys.length;
          inFlight.delete(page);
          onProgress?.(deleted);
        });
        inFlight.add(page);
        while (begun - ended >= KEYS_IN_FLIGHT) await Promise.race(inFlight);
        if (errors.length > 0) break;
      }
    } catch (error) {
      errors.push(error);
    }
    await Promise.all(inFlight);
    if (errors.length === 0) return deleted;
    const [first] = errors;
    throw first instanceof ClientError ? withOutcome(first, begun > 0 ? 'unknown' : 'not_applied') : first;
  }

  private async *pages(): AsyncGenerator<readonly string[], void> {
    const { r } = this.options;
    // An owner that has just come back may not have all keys yet. Listings accept no level by zone.
    const listedR = r === undefined || isByZone(r) ? 'quorum' : r;
    for await (const page of this.calls.scan({ prefix: this.prefix, r: listedR, timeoutMs: BULK_TIMEOUT_MS })) {
      checkComplete(page);
      yield page.keys;
    }
  }
}

function rethrow(_key: string, error: unknown): never {
  throw error;
}
