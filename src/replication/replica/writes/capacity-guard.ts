import { type Container, hasSibling, versionBytes } from '../../../core/causality/container.ts';
import { difference, LONG_LIST, type Siblings } from '../../../core/causality/sibling-list.ts';
import { valueBytesIn } from '../../../core/cluster/bucket-properties.ts';
import { visibleEntries } from '../../../core/crdt/crdt-kind.ts';
import { effectiveEntries } from '../../../core/crdt/deleted-expiry.ts';
import type { ObjectKey } from '../../../core/ids.ts';
import { bytesIn, weightOfSiblings } from '../../../core/reduction/weight.ts';
import { isCrdtEntry, isLocked, isRemoval, isTombstone } from '../../../core/versions/encoded-version.ts';
import { contentBytes, crdtBytes, statsOf, valuesIn } from '../../../core/versions/sibling-stats.ts';
import { contentBytesOf } from '../../../core/versions/version.ts';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { SpaceClaim, Store } from '../../../platform/contracts/ports.ts';
import type { MembershipView } from '../../membership/membership-view.ts';
import type { Quotas } from './quotas.ts';

/** Limits for everything that concurrent writers leave in one key. A single value is always within them. */
export interface ObjectLimits {
  readonly siblings: number;
  /** For all siblings together. */
  readonly objectBytes: number;
  /** For one value, plain or CRDT. */
  readonly valueBytes: number;
  /** For a value that spans several records. Default: as `valueBytes`. */
  readonly collectionBytes?: number;
}

/**
 * Rejects changes that exceed the limits of a key, the quota of its bucket, or the space on the disk. A change is
 * judged by its effect: a key that is above a limit may stay as large as it is, or shrink.
 */
export class CapacityGuard {
  /** Changes rejected because the disk was full, since the start. */
  rejected = 0;

  constructor(
    private readonly store: Pick<Store, 'hasSpaceFor'>,
    private readonly limits: ObjectLimits,
    private readonly currentView: () => Pick<MembershipView, 'state'> | undefined,
    private readonly nowMs: () => number,
    private readonly quotas?: Quotas,
  ) {}

  /** The size limit of the key's value: this node's, or that of its bucket. */
  valueBytesOf(key: ObjectKey): number {
    return Math.min(this.limits.valueBytes, this.bucketLimitOf(key));
  }

  /** The same for a value that spans several records. */
  collectionBytesOf(key: ObjectKey): number {
    return Math.min(this.limits.collectionBytes ?? this.limits.valueBytes, this.bucketLimitOf(key));
  }

  private bucketLimitOf(key: ObjectKey): number {
    const view = this.currentView();
    return view === undefined ? Infinity : valueBytesIn(view.state, key);
  }

  /**
   * Checks a client's write. Deletes always pass. Errors: sibling-limit, value-too-large, overloaded, quota-exceeded,
   * disk-full.
   */
  checkWrite(key: ObjectKey, before: Container, after: Container): void {
    const values = valuesIn(after.siblings);
    if (values.length > 1) this.checkSiblings(valuesIn(before.siblings), values);
    if (values !== after.siblings) this.checkCrdt(key, before, after);
    this.checkQuota(key, before.siblings, after.siblings);
    this.checkDisk(before, after);
  }

  /** Only for a client's write, at its coordinator. Errors: quota-exceeded, if it adds data. */
  checkQuota(key: ObjectKey, before: Siblings, after: Siblings): void {
    if (!this.quotas?.has(key) || contentBytes(after) <= contentBytes(before)) return;
    const addedBytes = bytesIn(weightOfSiblings(key, after)) - bytesIn(weightOfSiblings(key, before));
    this.quotas.check(key, Math.max(1, addedBytes));
  }

  /**
   * The store writes all of a key anew, however little of it changes. Only deletes need no space. `growth` is the claim
   * of a change that adds data. Errors: disk-full.
   */
  checkDisk(before: Container, after: Container, growth: SpaceClaim = 'growing'): void {
    const { siblings } = after;
    const { added } = difference(before.siblings, siblings);
    let addsVersion = false;
    for (const { dot, version } of added)
      addsVersion ||= (!isTombstone(version) || isRemoval(version) || locksValue(version)) && !hasSibling(before, dot);
    const allBytes = siblings.length < LONG_LIST ? versionBytes(siblings) : statsOf(siblings).bytes;
    const bytes = allBytes + SIBLING_BYTES * siblings.length;
    if ((!addsVersion && bytes <= SMALL_RECORD_BYTES) || this.store.hasSpaceFor(bytes)) return;
    const claim = reducingClaim(before.siblings, after.siblings);
    // A delete must succeed on a full disk, even that of a counter, which adds a record of the removed sums.
    if ((claim !== undefined || !addsVersion) && contentBytes(after.siblings) === 0) return;
    // So must one with an old context, which leaves a part of the value, and may write its expiry again.
    const isDelete = added.some(({ version }) => isTombstone(version) && !isCrdtEntry(version));
    if (isDelete && claim !== undefined && bytes <= SMALL_RECORD_BYTES) return;
    this.requireSpace(bytes, claim ?? growth);
  }

  /** As `Store.hasSpaceFor`. Errors: disk-full. */
  requireSpace(bytes: number | readonly number[], claim: SpaceClaim): void {
    if (this.store.hasSpaceFor(bytes, claim)) return;
    this.rejected++;
    throw new StoreError('disk-full', 'no space left on the disk', { outcome: 'not_applied', retryable: true });
  }

  isOverHalfFull(values: Siblings): boolean {
    return 2 * valueCount(values) > this.limits.siblings || 2 * versionBytes(values) > this.limits.objectBytes;
  }

  /** Errors: sibling-limit. */
  checkSiblings(before: Siblings, siblings: Siblings): void {
    const { siblings: siblingsMax, objectBytes } = this.limits;
    const bytes = versionBytes(siblings);
    const count = valueCount(siblings);
    const areTooMany = count > Math.max(siblingsMax, valueCount(before));
    if (!areTooMany && (bytes <= objectBytes || !isGrowth(before, siblings))) return;
    throw new StoreError(
      'sibling-limit',
      `the key would have ${count} siblings of ${bytes} bytes together, the limits are ${siblingsMax} and ${objectBytes}: read it, merge, and write with the read's Causal-Context`,
      { outcome: 'not_applied', retryable: false },
    );
  }

  /** A change that makes the CRDT smaller always passes. */
  private checkCrdt(key: ObjectKey, before: Container, after: Container): void {
    const { objectBytes } = this.limits;
    const valueBytes = this.valueBytesOf(key);
    let bytes = crdtBytes(after.siblings);
    // Expired CRDT entries may still be stored.
    if (bytes > valueBytes) bytes = crdtBytes(visibleEntries(effectiveEntries(after.siblings), this.nowMs()));
    if (bytes > valueBytes && bytes > crdtBytes(before.siblings))
      throw new StoreError('value-too-large', `the value would take ${bytes} bytes, the limit is ${valueBytes}`, {
        outcome: 'not_applied',
        retryable: false,
      });
    const all = statsOf(after.siblings).bytes;
    if (all <= objectBytes || all <= statsOf(before.siblings).bytes) return;
    if (crdtBytes(after.siblings) < crdtBytes(before.siblings)) return;
    const detail = 'the key has reached its limit of remembered removals and operations with an Idempotency-Key';
    throw new StoreError('overloaded', detail, { outcome: 'not_applied', retryable: true, retryAfterS: 60 });
  }
}

const locksValue = (version: Uint8Array): boolean => isLocked(version) && contentBytesOf(version) > 0;

/** About what the dot and the length of a sibling take. */
const SIBLING_BYTES = 6;
/** Such a record shares a block with others, so rewriting it takes no more space than deleting it. */
const SMALL_RECORD_BYTES = 1024;

/** The siblings that count towards the limit. Tombstones do not, since no client could see and merge them. */
export const valueCount = (siblings: Siblings): number =>
  siblings.filter(({ version }) => !isTombstone(version)).length;

export const isGrowth = (before: Siblings, after: Siblings): boolean => reducingClaim(before, after) === undefined;

/** The claim of a change that adds no data. Undefined if it adds some, or creates a key: their number is unlimited. */
function reducingClaim(before: Siblings, after: Siblings): SpaceClaim | undefined {
  const [had, has] = [contentBytes(before), contentBytes(after)];
  if (had === 0 || has > had) return undefined;
  return has < had || statsOf(after).bytes <= statsOf(before).bytes ? 'shrinking' : 'replacing';
}
