/** The weight of one patch in the moving share. */
const WEIGHT = 1 / 8;
/** From this share on, large values take most of the time of a bucket's patches. One patch alone does not reach it. */
const LARGE_SHARE = 1 / 5;
const FORGOTTEN_SHARE = 1 / 16;
const BUCKETS_MAX = 1000;

/**
 * The buckets in which this node's recent patches have met large values. Only a patch's proposer sees the value, so
 * admission predicts its size from these (rule bounded-patches).
 */
export class LargePatches {
  /** By bucket, the one that was noted last at the end. */
  private readonly shares = new Map<string, number>();

  note(bucket: string, isLarge: boolean): void {
    const before = this.shares.get(bucket) ?? 0;
    const share = before + WEIGHT * (Number(isLarge) - before);
    this.shares.delete(bucket);
    if (share < FORGOTTEN_SHARE) return;
    this.shares.set(bucket, share);
    const [oldest = bucket] = this.shares.keys();
    if (this.shares.size > BUCKETS_MAX) this.shares.delete(oldest);
  }

  areUsualIn(bucket: string): boolean {
    return (this.shares.get(bucket) ?? 0) >= LARGE_SHARE;
  }
}
