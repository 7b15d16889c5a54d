import type { Timestamp } from '../../core/causality/timestamp.ts';
import { StoreError } from '../../errors.ts';
import type { Membership } from '../../membership/membership.ts';

/**
 * Marks a bucket in the cluster state before its first touch (rule C16). Only in such buckets must replicas keep expired
 * values as tombstones, until they are sure to have missed no touch.
 */
export class TouchedBuckets {
  private readonly marking = new Map<string, Promise<void>>();

  constructor(private readonly membership: Pick<Membership, 'view' | 'markTouched'>) {}

  /** Returns the time from which all replicas expect touches. Errors: no-leader, conflict; nothing was touched. */
  async since(bucket: string, timeoutMs: number): Promise<Timestamp> {
    const known = () => this.membership.view?.state.buckets.get(bucket)?.touchedSince;
    if (known() === undefined) await (this.marking.get(bucket) ?? this.mark(bucket, timeoutMs));
    const since = known();
    if (since !== undefined) return since;
    throw new StoreError('conflict', `${bucket} has changed meanwhile`, { outcome: 'not_applied', retryable: true });
  }

  private mark(bucket: string, timeoutMs: number): Promise<void> {
    const marked = this.membership
      .markTouched(bucket, timeoutMs)
      .catch((error: unknown) => {
        if (!(error instanceof StoreError)) throw error;
        const detail = `the first touch in a bucket changes the cluster state: ${error.message}`;
        throw new StoreError(error.code, detail, { ...error.details, outcome: 'not_applied' }, { cause: error });
      })
      .finally(() => this.marking.delete(bucket));
    this.marking.set(bucket, marked);
    return marked;
  }
}
