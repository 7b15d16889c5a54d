import type { BucketsView, DeletionView, EffectiveProperties } from '../admin/api.ts';
import type { BucketProperties } from '../core/cluster/bucket-properties.ts';
import type { UsageOfBucket } from '../replication/coordinator/api.ts';
import { checkOptions, namesOf, rejectUnknown, type SignalOption } from './call-options.ts';
import type { ClientCalls } from './client-calls.ts';
import { badOption } from './client-error.ts';
import { definedFields } from './defined-fields.ts';
import { documentOf } from './requests/response.ts';

/** Null resets a property to the cluster's. Missing properties stay as they are. */
export type BucketChanges = {
  readonly [Name in keyof BucketProperties]?:
    | BucketProperties[Name]
    | (Name extends 'conflict' ? 'linearizable' : never)
    | null
    | undefined;
};

export interface ConfigureOptions extends SignalOption {
  /** Called if some members are not known to have the change. One that is cut off applies the old properties meanwhile. */
  readonly onUnconfirmed?: ((members: readonly string[]) => void) | undefined;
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

  /** The numbers of keys and bytes, and how exact they are. No key is read for them. */
  async usage(options: SignalOption = {}): Promise<UsageOfBucket> {
    return this.calls.view<UsageOfBucket>(`/v1/buckets/${this.name}/usage`, options, ['keys', 'bytes', 'accuracy']);
  }

  /** Changes properties: `{ ttl: '12h', r: null }`. Concurrent changes may undo each other. */
  async configure(changes: BucketChanges, options: ConfigureOptions = {}): Promise<void> {
    rejectUnknown(changes, PROPERTIES, []);
    checkOptions(options, 'signal', ['onUnconfirmed']);
    const { signal, onUnconfirmed = () => {} } = options;
    if (typeof onUnconfirmed !== 'function')
      throw badOption(`onUnconfirmed: expected a function, not ${String(onUnconfirmed)}`);
    const { buckets } = await this.calls.view<BucketsView>('/v1/buckets', { signal }, ['buckets']);
    const own = buckets.find(({ bucket }) => bucket === this.name)?.properties;
    const named = Object.entries(changes).filter(([, value]) => value !== undefined);
    const properties = definedFields({ ...own, ...Object.fromEntries(named) });
    // Without `conflict`, a linearizable bucket would stay so, and the node would report success.
    if (changes.conflict === null && own?.conflict === 'refuse') properties.conflict = 'siblings';
    const { headers } = await this.calls.change('PUT', `/v1/buckets/${this.name}`, { signal }, properties);
    const unconfirmed = headers.get('quorate-unconfirmed');
    if (unconfirmed) onUnconfirmed(unconfirmed.split(/, */));
  }

  /**
   * Deletes the bucket with all keys and properties. If the result has `deleting`, the nodes go on by themselves, and
   * {@link properties} shows when they are done. Errors: `not-found` if it has neither keys nor properties.
   */
  async delete(options: SignalOption = {}): Promise<DeletionView> {
    const response = await this.calls.request('DELETE', `/v1/buckets/${this.name}`, options);
    return response.status === 204 ? {} : documentOf<DeletionView>(response, 'deleting', 'waitsFor');
  }
}
