/** The weight of one patch in the moving share. */
const WEIGHT = 1 / 8;
/** From this share on, large values take most of the time of a bucket's patches. */
const LARGE_SHARE = 1 / 5;
const BUCKETS_MAX = 1000;

/**
 * The buckets in which this node's recent patches have met large values. Only a patch's proposer sees the value, so
 * admission predicts its size from these (rule bounded-patches).
 */
export class LargePatches {
  /** By bucket, the one that was noted last at the end. */
  private readonly shares = new Map<string, number>();

  note(bucket: string, isLarge: boolean): void {
    const before = this.shares.get(bucket) ?? LARGE_SHARE;
    const share = before + WEIGHT * (Number(isLarge) - before);
    this.shares.delete(bucket);
    this.shares.set(bucket, share);
    if (this.shares.size <= BUCKETS_MAX) return;
    const [oldest = bucket] = this.shares.keys();
    this.shares.delete(oldest);
  }

  /** Undefined before the first reply. */
  areUsualIn(bucket: string): boolean | undefined {
    const share = this.shares.get(bucket);
    return share === undefined ? undefined : share >= LARGE_SHARE;
  }
}
