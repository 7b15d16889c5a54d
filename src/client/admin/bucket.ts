import type { DeletionView, EffectiveProperties } from '../../admin/api.ts';
import type { BucketProperties } from '../../core/cluster/bucket-properties.ts';
import type { UsageOfBucket } from '../../replication/coordinator/api.ts';
import { checkOptions, namesOf, rejectUnknown, type SignalOption } from '../calls/call-options.ts';
import { type ClientCalls, queryString } from '../calls/client-calls.ts';
import { badOption, type ClientError } from '../client-error.ts';
import { badResponse, documentOf, jsonOf, problemOf } from '../requests/response.ts';
import { type BucketChanges, PropertyChange } from './property-change.ts';

export interface ConfigureOptions extends SignalOption {
  /**
   * Called with the members that may still apply the old properties. `noLeader`: the error that the call has ignored,
   * because nothing would change.
   */
  readonly onUnconfirmed?: ((members: readonly string[], noLeader?: ClientError) => void) | undefined;
}

const PROPERTIES = namesOf<BucketProperties>()(
  'r',
  'w',
  'writeR',
  'sloppy',
  'conflict',
  'ttl',
  'valueBytes',
  'quotaBytes',
);

/** One bucket as a whole: its properties, its counts, and its deletion. */
export class Bucket {
  constructor(
    private readonly name: string,
    private readonly calls: ClientCalls,
  ) {}

  /** The effective properties: the bucket's own, otherwise the cluster's. */
  async properties(options: SignalOption = {}): Promise<EffectiveProperties> {
    return this.calls.view<EffectiveProperties>(`/v1/buckets/${this.name}`, options, [
      'r',
      'w',
      'conflict',
      'valueBytes',
    ]);
  }

  /**
   * Only the properties that were set for this bucket. It needs just `read` on the bucket or on `prefix`.
   */
  async ownProperties(
    options: SignalOption & { readonly prefix?: string | undefined } = {},
  ): Promise<BucketProperties> {
    checkOptions(options, 'signal', ['prefix']);
    const { prefix, signal } = options;
    const path = `/v1/kv/${this.name}${queryString({ prefix, limit: 1 })}`;
    const response = await this.calls.send({ method: 'GET', path, use: { bucket: this.name }, signal });
    if (response.status !== 200) throw problemOf(response);
    const properties = jsonOf({ body: Buffer.from(response.headers.get('quorate-properties') ?? '') });
    if (properties === undefined) throw badResponse(response, 'a listing without the header Quorate-Properties');
    return properties as BucketProperties;
  }

  /** The numbers of keys and bytes, and how exact they are. No key is read for them. */
  async usage(options: SignalOption = {}): Promise<UsageOfBucket> {
    return this.calls.view<UsageOfBucket>(`/v1/buckets/${this.name}/usage`, options, ['keys', 'bytes', 'accuracy']);
  }

  /**
   * Changes the named properties: `{ ttl: '12h', r: null }`. To make a bucket linearizable, it waits for all members.
   * It repeats a change that is not confirmed in time, up to the client's `deadlineMs`. Errors: `no-leader`,
   * unless the bucket already has these properties.
   */
  async configure(changes: BucketChanges, options: ConfigureOptions = {}): Promise<void> {
    rejectUnknown(changes, PROPERTIES, []);
    // JSON would turn such a number into null, which resets the property.
    for (const [name, value] of Object.entries(changes))
      if (typeof value === 'number' && !Number.isFinite(value))
        throw badOption(`${name}: expected a finite number, not ${value}`);
    checkOptions(options, 'signal', ['onUnconfirmed']);
    const { signal, onUnconfirmed = () => {} } = options;
    if (typeof onUnconfirmed !== 'function')
      throw badOption(`onUnconfirmed: expected a function, not ${String(onUnconfirmed)}`);
    const { unconfirmed, noLeader } = await new PropertyChange(this.calls, this.name, { ...changes }, signal).run();
    if (noLeader !== undefined) onUnconfirmed(unconfirmed, noLeader);
    else if (unconfirmed.length > 0) onUnconfirmed(unconfirmed);
  }

  /**
   * Deletes the bucket with all keys and properties. If the result has `deleting`, poll {@link properties} for the end.
   * Errors: `not-found` if it has neither keys nor properties.
   */
  async delete(options: SignalOption = {}): Promise<DeletionView> {
    const response = await this.calls.request('DELETE', `/v1/buckets/${this.name}`, options);
    return response.status === 204 ? {} : documentOf<DeletionView>(response, 'deleting', 'waitsFor');
  }
}
