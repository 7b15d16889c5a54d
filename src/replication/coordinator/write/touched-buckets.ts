import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Membership } from '../../membership/membership.ts';

/**
 * Marks a bucket in the cluster state before its first touch (rule latest-touch-wins). Only in such buckets must
 * replicas keep expired values as tombstones, until they are sure to have missed no touch.
 *
 * A replica drops a value at once only if a read of the metadata, begun after the value's expiry, has shown no mark. A
 * touch that follows the mark then comes after the expiry too, and fails.
 */
export class TouchedBuckets {
  private readonly marking = new Map<string, Promise<void>>();

  constructor(private readonly membership: Pick<Membership, 'view' | 'proposals'>) {}

  /** Errors: no-leader, conflict; nothing was touched. */
  async ensureMarked(bucket: string, timeoutMs: number): Promise<void> {
    const isMarked = () => this.membership.view?.state.buckets.get(bucket)?.touchedSince !== undefined;
    if (!isMarked()) await (this.marking.get(bucket) ?? this.mark(bucket, timeoutMs));
    if (isMarked()) return;
    throw new StoreError('conflict', `${bucket} has changed meanwhile`, { outcome: 'not_applied', retryable: true });
  }

  private mark(bucket: string, timeoutMs: number): Promise<void> {
    const marked = this.membership.proposals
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
