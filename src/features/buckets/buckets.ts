import { NO_TIMESTAMP, timestampAt } from '../../core/causality/timestamp.ts';
import {
  type BucketProperties,
  consistencyOf,
  defaultLevel,
  lwwUntil,
  type PropertyChanges,
  propertiesIn,
  staysLinearizable,
} from '../../core/cluster/bucket-properties.ts';
import { quorumDefaults } from '../../core/cluster/cluster-state.ts';
import { decodedObjectKey, keyOf, type NodeId, objectKey } from '../../core/ids.ts';
import { StoreError } from '../../platform/contracts/errors.ts';
import { sleep } from '../../platform/contracts/ports.ts';
import { countdown } from '../../platform/scheduling/countdown.ts';
import { requireView } from '../../replication/coordinator/coordinator-deps.ts';
import { requireClientView } from '../../replication/coordinator/outdated-view.ts';
import { SKEW_MS_MAX } from '../../replication/membership/failure-detection/peer-clocks.ts';
import type { Membership } from '../../replication/membership/membership.ts';
import type { BucketChange } from '../../replication/membership/proposals.ts';
import { checkNotDeleting, mayBeDeleted } from '../../replication/replica/deleted-buckets.ts';
import type { ListingDeps } from '../listings/key-search.ts';
import { deleteBucket, deletionWaitsFor } from './delete-bucket.ts';
import { type FirstKeyReply, firstKeys } from './first-keys.ts';

const POLL_MS = 10;

/** Bucket management: shows properties as this node's view has them, changes them, and deletes buckets. */
export class Buckets {
  /** The buckets that this node is making linearizable. */
  private readonly converting = new Set<string>();

  constructor(
    private readonly deps: ListingDeps,
    private readonly membership: Membership,
  ) {}

  /** The buckets with properties of their own, ascending. */
  configured(): readonly { readonly bucket: string; readonly properties: BucketProperties }[] {
    return [...requireView(this.deps).state.buckets]
      .map(([bucket, record]) => ({ bucket, properties: propertiesIn(record) }))
      .filter(({ properties }) => Object.keys(properties).length > 0)
      .sort((a, b) => (a.bucket < b.bucket ? -1 : 1));
  }

  ownProperties(bucket: string): BucketProperties {
    return propertiesIn(requireView(this.deps).state.buckets.get(bucket));
  }

  /** Whether a write that is made now can be discarded as not the last. That ends shortly after a change from `lww`. */
  lastWriteWins(bucket: string): boolean {
    const until = lwwUntil(requireView(this.deps).state, objectKey(bucket, ''));
    return until !== NO_TIMESTAMP && until >= timestampAt(this.membership.peerClocks.nowMs() - SKEW_MS_MAX);
  }

  deleting(): readonly string[] {
    return (requireView(this.deps).state.deletions?.running ?? []).map(({ bucket }) => bucket).sort();
  }

  /** The buckets whose conversion has begun at any node, and has not ended. */
  unconverted(): readonly string[] {
    const { state } = requireView(this.deps);
    return [...state.buckets.keys()].filter((bucket) => consistencyOf(state, bucket) === 'converting').sort();
  }

  /** The bucket's own properties, with those of the cluster and this node as defaults. */
  effectiveProperties(bucket: string) {
    const { state } = requireClientView(this.deps);
    const ofNode = { conflict: 'siblings', valueBytes: this.deps.valueBytes } as const;
    // Every PUT comes here. With a spread instead, this function takes ten times as long.
    const defaults = Object.assign(quorumDefaults(state.settings), ofNode);
    const own = propertiesIn(state.buckets.get(bucket));
    const waitsFor = deletionWaitsFor(state, bucket);
    const deletion = waitsFor && ({ deleting: true, waitsFor } as const);
    return { ...defaults, ...own, r: defaultLevel(state, bucket, 'r'), ...deletion };
  }

  /** Replaces all properties. Returns the members that are not known to have the change. */
  async put(bucket: string, properties: BucketProperties, timeoutMs: number): Promise<readonly NodeId[]> {
    if (properties.conflict === 'refuse' || this.isLinearizable(bucket))
      return this.changeLinearizable(bucket, { properties }, timeoutMs);
    return this.membership.proposals.changeBucket(bucket, { properties }, timeoutMs);
  }

  /** Changes the named properties. Every node merges them when it applies the command, so no other change is lost. */
  async change(bucket: string, changes: PropertyChanges, timeoutMs: number): Promise<readonly NodeId[]> {
    const change = { properties: changes, merges: true } as const;
    if (changes.conflict === 'refuse') return this.changeLinearizable(bucket, change, timeoutMs);
    return this.membership.proposals.changeBucket(bucket, change, timeoutMs);
  }

  delete(bucket: string, timeoutMs: number): Promise<readonly NodeId[]> {
    return deleteBucket(this.deps, this.membership, bucket, timeoutMs);
  }

  /**
   * Sets the properties of a linearizable bucket (`conflict=refuse`), or makes a bucket linearizable in two steps:
   *
   * 1. The bucket is converting: members that have applied this reject all requests for its keys.
   * 2. It becomes linearizable once every member has confirmed this, and that it has no data of the bucket. Otherwise
   *    the first step is reverted.
   *
   * So eventual writes never mix with those chosen by Paxos: neither would keep its guarantees (rule
   * convert-when-empty). The leader rejects the second step if the bucket was opened in between. It tells conversions
   * apart by their member, so this node runs one at a time for each bucket.
   *
   * Errors: conflict, which is retryable if a member could not be asked or is catching up, or the bucket has changed;
   * and those of `Proposals.changeBucket`.
   */
  private async changeLinearizable(
    bucket: string,
    change: BucketChange,
    timeoutMs: number,
  ): Promise<readonly NodeId[]> {
    const { clock } = this.deps;
    const leftMs = countdown(clock, timeoutMs);
    for (; this.converting.has(bucket); await sleep(clock, POLL_MS))
      if (leftMs() <= POLL_MS) throw conflictError(`${bucket} is being converted by another request`, true);
    checkNotDeleting(requireView(this.deps).state, bucket);
    if (!this.isLinearizable(bucket)) {
      this.converting.add(bucket);
      try {
        return await this.convert(bucket, change, leftMs);
      } catch (error) {
        // Another node may have converted the bucket meanwhile, and its clients may have written the keys that were found.
        if (!isConflict(error) || !(await this.hasBecomeLinearizable(bucket, leftMs))) throw error;
      } finally {
        this.converting.delete(bucket);
      }
    }
    const { conflict = 'refuse' } = change.properties;
    if (conflict !== 'refuse') throw conflictError(staysLinearizable(bucket));
    const properties = { ...change.properties, conflict };
    return this.membership.proposals.changeBucket(bucket, { ...change, properties }, leftMs());
  }

  private isLinearizable(bucket: string): boolean {
    return consistencyOf(requireView(this.deps).state, bucket) === 'linearizable';
  }

  private async hasBecomeLinearizable(bucket: string, leftMs: () => number): Promise<boolean> {
    await this.membership.refresh(leftMs());
    return this.isLinearizable(bucket);
  }

  private async convert(bucket: string, change: BucketChange, leftMs: () => number): Promise<readonly NodeId[]> {
    const { state } = requireView(this.deps);
    // No deletion can end between the check and the step: it needs this node's report, which is proposed later.
    const step = (next: BucketChange): Promise<readonly NodeId[]> => {
      if (mayBeDeleted(requireView(this.deps), { epoch: state.epoch, key: objectKey(bucket, '') }))
        throw conflictError(`${bucket} was deleted meanwhile`, true);
      return this.membership.proposals.changeBucket(bucket, next, leftMs());
    };
    // Checked before the first step too, because that step makes a bucket in use reject its clients.
    const inUse = await this.whyNotEmpty(bucket, leftMs);
    if (inUse !== undefined) throw inUse;
    await step({ ...change, merges: true, stage: 'closed' });
    const found = await this.whyNotEmpty(bucket, leftMs);
    if (found === undefined)
      return step({ ...change, stage: 'opened' }).catch((error: unknown) => {
        throw isConflict(error) ? conflictError(`${bucket} was changed or deleted meanwhile`, true) : error;
      });
    // If another node has opened the bucket, a revert would only undo its properties.
    if (await this.hasBecomeLinearizable(bucket, leftMs)) throw found;
    await step({ properties: {}, merges: true, stage: 'reverted' }).catch((error: unknown) => {
      // The bucket is reverted, even if a member has not confirmed that in time.
      if (!(error instanceof StoreError) || error.code !== 'deadline-exceeded') throw error;
    });
    throw found;
  }

  /**
   * Returns an error if some member may have data of the bucket. It is final only if that member has caught up: an older
   * copy of a data folder may have keys that were deleted since. Such keys cannot be ignored, since they may be live.
   */
  private async whyNotEmpty(bucket: string, leftMs: () => number): Promise<StoreError | undefined> {
    await this.membership.refresh(leftMs());
    const caughtUp = requireView(this.deps)
      .state.members.map(({ id }) => id)
      .filter((id) => this.hasCaughtUp(id));
    const replies = await firstKeys(this.deps, bucket, leftMs() / 2);
    const used = replies.find((one) => 'reply' in one && one.reply.key !== undefined && caughtUp.includes(one.node));
    const why = (used === undefined ? replies : [used]).map(describeReply).find((text) => text !== undefined);
    if (why === undefined) return undefined;
    return conflictError(`${bucket} cannot become linearizable: ${why}`, used === undefined);
  }

  private hasCaughtUp(node: NodeId): boolean {
    const { self, detector, clock, servingState } = this.deps;
    if (node === self) return servingState.mayCoordinate;
    const { isCatchingUp, awaitsIncarnation } = detector.conditionOf(node);
    return detector.isUp(node, clock.monotonicMs()) && !isCatchingUp && !awaitsIncarnation;
  }
}

const conflictError = (detail: string, retryable = false): StoreError =>
  new StoreError('conflict', detail, { retryable });

const isConflict = (error: unknown): boolean => error instanceof StoreError && error.code === 'conflict';

function describeReply(result: FirstKeyReply): string | undefined {
  const { node } = result;
  if ('failure' in result)
    return result.failure.kind === 'unreadable'
      ? `${node} has sent a malformed answer`
      : `${node} cannot be asked whether it has keys of the bucket`;
  const { key } = result.reply;
  if (key === undefined) return undefined;
  return `it must never have been used, but ${node} has the key ${keyOf(decodedObjectKey(key))}, or remembers that it was deleted`;
}
