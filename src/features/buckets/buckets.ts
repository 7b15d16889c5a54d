import { type CoordinatorDeps, requireView } from '../../coordinator/coordinator-deps.ts';
import { type BucketProperties, consistencyOf, propertiesIn } from '../../core/cluster/bucket-properties.ts';
import type { NodeId } from '../../core/ids.ts';
import type { Membership } from '../../membership/membership.ts';
import { deleteBucket, deletionWaitsFor } from './delete-bucket.ts';
import { putLinearizableBucket } from './linearizable-bucket.ts';

/** Bucket management: shows properties as this node's view has them, changes them, and deletes buckets. */
export class Buckets {
  /** The buckets that this node is making linearizable. */
  private readonly converting = new Set<string>();

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly membership: Membership,
    private readonly valueBytes: number,
  ) {}

  /** The buckets with properties of their own, ascending. */
  configured(): readonly { readonly bucket: string; readonly properties: BucketProperties }[] {
    return [...requireView(this.deps).state.buckets]
      .map(([bucket, record]) => ({ bucket, properties: propertiesIn(record) }))
      .filter(({ properties }) => Object.keys(properties).length > 0)
      .sort((a, b) => (a.bucket < b.bucket ? -1 : 1));
  }

  deleting(): readonly string[] {
    return (requireView(this.deps).state.deletions?.running ?? []).map(({ bucket }) => bucket).sort();
  }

  /** The bucket's own properties, with those of the cluster and this node as defaults. */
  effectiveProperties(bucket: string) {
    const { state } = requireView(this.deps);
    const { r, w } = state.settings;
    const own = propertiesIn(state.buckets.get(bucket));
    const waitsFor = deletionWaitsFor(state, bucket);
    const deletion = waitsFor && ({ deleting: true, waitsFor } as const);
    return { r, w, conflict: 'siblings', valueBytes: this.valueBytes, ...own, ...deletion } as const;
  }

  put(bucket: string, properties: BucketProperties, timeoutMs: number): Promise<void> {
    if (properties.conflict === 'refuse' || consistencyOf(requireView(this.deps).state, bucket) === 'linearizable')
      return putLinearizableBucket(this.deps, this.membership, this.converting, bucket, properties, timeoutMs);
    return this.membership.putBucket(bucket, properties, timeoutMs);
  }

  delete(bucket: string, timeoutMs: number): Promise<readonly NodeId[]> {
    return deleteBucket(this.deps, this.membership, bucket, timeoutMs);
  }
}
